// Who runs the host's turns, and how maintenance rests.
import Base
import Glibc
import Storage
import SuiteTraits
import Synchronization
import Testing

@testable import Cluster
@testable import ServerRuntime

@Suite(.exclusive) struct HostRunnerTests {
    /// A host that counts its events, behind a real inbox. It has no timer unless a test sets one.
    private final class Rig: Sendable {
        struct Seen {
            var events = 0
            var thread: pthread_t?
            var overlaps = 0
            var timer: UInt64?
        }

        let runner = HostRunner()
        let inbox: HostInbox
        let seen = Mutex(Seen())
        let isInTurn = Atomic(false)
        private let thread = Mutex<WorkerThread?>(nil)

        init() {
            inbox = HostInbox(
                diagnostics: Diagnostics(), wake: { [runner] in runner.wake() },
                takeTurn: { [runner] in runner.takeTurn() })
            let worker = WorkerThread(name: "test-host") { [self] in
                runner.run(HostRunner.Host(turn: turn, prepareToSleep: inbox.prepareToSleep))
            }
            thread.withLock { $0 = worker }
        }

        private func turn() -> UInt64 {
            let overlaps = isInTurn.exchange(true, ordering: .sequentiallyConsistent)
            defer { isInTurn.store(false, ordering: .sequentiallyConsistent) }
            let (count, now) = (inbox.drain().bulk.count, MonotonicClock.now())
            return seen.withLock { seen in
                seen.events += count
                if count > 0 { seen.thread = pthread_self() }
                if overlaps { seen.overlaps += 1 }
                if seen.timer ?? .max <= now { seen.timer = nil }
                return seen.timer ?? now + 3_600_000_000_000
            }
        }

        func wait(until condition: (Seen) -> Bool) -> Bool {
            for _ in 0..<30_000 where !condition(seen.withLock { $0 }) { usleep(1000) }
            return condition(seen.withLock { $0 })
        }

        func stop() {
            runner.stop()
            thread.withLock { $0 }?.join()
        }
    }

    private static let event = HostEvent.run { _ in }

    @Test func theThreadThatDeliversRunsTheTurnOfAnIdleHost() {
        let rig = Rig()
        let ranHere = (1...1000).contains { count in
            rig.inbox.deliver([Self.event])
            return rig.wait { $0.events == count } && rig.seen.withLock { $0.thread } == pthread_self()
        }
        #expect(ranHere)
        let before = rig.seen.withLock { $0.events }
        rig.inbox.post(Self.event)
        #expect(rig.wait { $0.events == before + 1 })
        #expect(rig.seen.withLock { $0.thread } != pthread_self())
        rig.stop()
        rig.inbox.deliver([Self.event])
        #expect(rig.seen.withLock { $0.events } == before + 1)
    }

    @Test func turnsNeverOverlapAndNoEventIsLeft() {
        let rig = Rig()
        _ = WorkerThread.runAll(3, name: "test-guest") { guest in
            for _ in 0..<5000 {
                switch guest {
                case 0: rig.inbox.post(Self.event)
                case 1: rig.inbox.deliver([Self.event])
                default:
                    let isHeld = rig.inbox.holdTurn()
                    rig.inbox.post(Self.event)
                    if isHeld { rig.inbox.releaseTurn() }
                }
            }
        }
        #expect(rig.wait { $0.events == 15_000 })
        #expect(rig.seen.withLock { $0.overlaps } == 0)
        rig.stop()
    }

    @Test func aTimerThatAGuestSetsFires() {
        let rig = Rig()
        rig.seen.withLock { $0.timer = MonotonicClock.now() + 5_000_000 }
        rig.inbox.deliver([Self.event])
        #expect(rig.wait { $0.timer == nil })
        rig.stop()
    }

    @Test func maintenanceRestsWhileWritesComeAndTheStoreHasSlack() {
        func rest(worked: UInt64, slack: Double, writes: UInt64 = .max) -> UInt64 {
            var rest = MaintenanceRest(afterStepFrom: 0, to: worked, applied: 0)
            var (now, index) = (worked, UInt64(1))
            while let time = rest.next(now: now, slack: slack, applied: min(index, writes)) {
                (now, index) = (now + time, index + 1)
            }
            return (now - worked) / 1_000_000
        }
        #expect([1, 0.5, 0].map { rest(worked: 20_000_000, slack: $0) } == [140, 70, 0])
        #expect(rest(worked: 1_000_000_000, slack: 1) == 500)
        #expect([0, 2].map { rest(worked: 20_000_000, slack: 1, writes: $0) } == [0, 20])
    }

    @Test func replicasGetMemtablesOfDifferentSizes() {
        let sizes = [0, 1 << 20, UInt64.max].map { seed in
            var options = LSMOptions()
            options.seed = seed
            options.yieldToTheLog()
            return options.memtableBytes
        }
        #expect(Set(sizes).count == 3 && sizes.allSatisfy { (56 << 20...64 << 20).contains($0) })
    }
}
