// When an event loop waits for the log, and that a stalled disk holds it only once.
import Base
import SuiteTraits
import Synchronization
import Testing

@testable import Cluster
@testable import ServerRuntime

@Suite(.exclusive) struct ShortWriteWaitTests {
    private static let hour: UInt64 = 3_600_000_000_000

    @Test func onlyAWriteUnderWayOnAFastDiskIsWaitedFor() {
        let writes = ShortWriteWait(limit: 2000)
        func write(nanoseconds: UInt64, times: Int) {
            for _ in 0..<times {
                writes.noteSubmitted()
                writes.noteReported(after: nanoseconds)
            }
        }
        #expect(!writes.endsSoon)
        writes.noteSubmitted()
        write(nanoseconds: 300, times: 50)
        #expect(writes.endsSoon)
        write(nanoseconds: Self.hour, times: 1)
        #expect(writes.endsSoon, "one slow write says little")
        write(nanoseconds: 1500, times: 50)
        #expect(!writes.endsSoon)
        write(nanoseconds: 300, times: 10)
        #expect(writes.endsSoon)
    }

    @Test func aStalledWriteIsWaitedForOnce() {
        let writes = ShortWriteWait()
        let turns = Atomic(0)
        let inbox = HostInbox(
            diagnostics: Diagnostics(), writes: writes, wake: {}, takeTurn: { turns.add(1, ordering: .relaxed) })
        writes.noteSubmitted()
        for _ in 0..<3 {
            inbox.finishShortWrite(maySync: false) {}
            #expect(inbox.prepareToSleep())
        }
        let count = turns.load(ordering: .relaxed)
        #expect(count == 1 && !writes.endsSoon)
    }

    @Test func theWaiterRunsTheTurnThatFollowsTheWrite() {
        /// Reports its write only while somebody waits for it.
        final class Writer: WriteWait {
            let real = ShortWriteWait(limit: ShortWriteWaitTests.hour)
            let isAwaited = Occurrence()
            var endsSoon: Bool { real.endsSoon }

            func perform(after turn: () -> Void) -> Bool { real.perform(after: turn) }

            func wait() {
                isAwaited.happen()
                real.wait()
            }
        }
        let writes = Writer()
        let steps = Mutex<[String]>([])
        let inbox = HostInbox(
            diagnostics: Diagnostics(), writes: writes, wake: { steps.withLock { $0.append("wake") } },
            takeTurn: { steps.withLock { $0.append("turn") } })
        writes.real.noteSubmitted()
        let thread = WorkerThread(name: "test-log") {
            guard writes.isAwaited.wait(seconds: 600) else { return }
            inbox.deliver([.run { _ in }], lane: .control)
            steps.withLock { $0.append("written") }
            writes.real.noteReported(after: 1)
        }
        inbox.finishShortWrite(maySync: false) {}
        #expect(thread.join(seconds: 600))
        let taken = steps.withLock { $0 }
        #expect(taken == ["written", "turn"])
    }
}
