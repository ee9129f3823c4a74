// The tasks and timers of the event loop that serves accepted connections.
import Base
import NIOCore
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@testable import FrontEndKit

extension SocketLoopGroup {
    static let ofTests = SocketLoopGroup(name: "test-loop", count: 2)
}

@Suite(.exclusive) struct SocketLoopTests {
    private final class Seen: Sendable {
        let numbers = Mutex<[Int]>([])

        var all: [Int] { numbers.withLock { $0 } }

        func add(_ number: Int) { numbers.withLock { $0.append(number) } }
    }

    private let loop = SocketLoopGroup.ofTests.next()
    private let seen = Seen()

    @Test func tasksOfAnotherThreadRunOnTheLoopInOrder() async throws {
        #expect(!loop.inEventLoop)
        for number in 0..<20_000 { loop.execute { seen.add(loop.inEventLoop ? number : -1) } }
        try await loop.submit {}.get()
        #expect(seen.all == Array(0..<20_000))
    }

    @Test func noTaskIsLeftWaitingWhileTheLoopFallsAsleep() async throws {
        for number in 0..<5000 { #expect(try await loop.submit { number }.get() == number) }
    }

    @Test func timersRunByDeadlineAndCancelledOnesNever() async throws {
        let last = try await loop.submit {
            let now = loop.now
            let timers = [3, 1, 4, 2].map { number in
                loop.scheduleTask(deadline: now + .milliseconds(Int64(number))) { seen.add(number) }
            }
            timers[3].cancel()
            return timers[2].futureResult
        }.get()
        try await last.get()
        #expect(seen.all == [1, 3, 4])
    }

    @Test func anEarlierTimerWakesALoopThatWaitsForALaterOne() async throws {
        let late = loop.scheduleTask(in: .hours(1)) { 1 }
        try await loop.submit {}.get()
        for deadline in [loop.now + .milliseconds(1), .distantPast] {
            let ran = try await loop.scheduleTask(deadline: deadline) { loop.now }.futureResult.get()
            #expect(ran >= deadline)
        }
        late.cancel()
        await #expect(throws: EventLoopError.cancelled) { try await late.futureResult.get() }
    }

    @Test func aTaskThatRepeatsItselfLetsTimersRun() async throws {
        @Sendable func spin() { if seen.all.isEmpty { loop.execute(spin) } }
        loop.execute(spin)
        try await loop.scheduleTask(in: .milliseconds(1)) { seen.add(1) }.futureResult.get()
        #expect(seen.all == [1])
    }

    @Test func aGroupPrefersTheCallersLoop() async throws {
        #expect(try await loop.submit { (0..<4).allSatisfy { _ in SocketLoopGroup.ofTests.any() === loop } }.get())
    }

    @Test(arguments: 1...5 as ClosedRange<UInt64>) func theTimersAgreeWithASortedList(seed: UInt64) {
        var (random, queue) = (SeededRandom(seed: seed), TimerQueue<Int>())
        var model: [(deadline: NIODeadline, task: Int, id: UInt64)] = []
        for task in 0..<3000 {
            let time = NIODeadline.uptimeNanoseconds(.random(in: 0..<500, using: &random))
            switch Int.random(in: 0..<10, using: &random) {
            case 0..<5:
                let place = model.firstIndex { $0.deadline > time } ?? model.count
                model.insert((time, task, queue.add(task, at: time)), at: place)
            case 5..<9 where !model.isEmpty:
                let gone = model.remove(at: .random(in: model.indices, using: &random))
                #expect(queue.remove(gone.id) == gone.task)
                #expect(queue.remove(gone.id) == nil)
            default:
                let due = model.first?.deadline ?? .distantFuture <= time ? model.removeFirst().task : nil
                #expect(queue.removeFirst(dueAt: time) == due)
            }
            #expect(queue.next == model.first?.deadline ?? .distantFuture)
        }
    }

    @Test func cancelledTimersTakeNoMemory() {
        var queue = TimerQueue<Int>()
        _ = queue.add(0, at: .uptimeNanoseconds(1))
        for task in 1...10_000 { _ = queue.remove(queue.add(task, at: .uptimeNanoseconds(2))) }
        #expect(queue.placeCount < 100)
    }
}
