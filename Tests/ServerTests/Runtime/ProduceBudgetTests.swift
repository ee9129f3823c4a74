// Admission of produced batches: it is bounded, keeps their order, and refuses an excess at once.
import Cluster
import SuiteTraits
import Synchronization
import Testing

@testable import Broker

@Suite(.shared) struct ProduceBudgetTests {
    private final class Seen: Sendable {
        let begun = Mutex<[Int]>([])
        let refused = Mutex<[Int]>([])
    }

    private func lane(_ client: UInt64 = 0) -> ProduceBudget.Lane { .init(client: client, group: .controller) }

    private func enter(_ number: Int, _ bytes: Int, _ budget: ProduceBudget, _ seen: Seen, from client: UInt64 = 0) {
        budget.enter(bytes: bytes, in: lane(client)) {
            seen.begun.withLock { $0.append(number) }
        } refuse: { _ in
            seen.refused.withLock { $0.append(number) }
        }
    }

    @Test func whatExceedsTheBudgetWaitsInOrder() {
        let (budget, seen) = (ProduceBudget { 0 }, Seen())
        let half = ProduceBudget.bytesMax / 2
        for number in 0..<5 { enter(number, half, budget, seen) }
        enter(5, 1, budget, seen)
        #expect(seen.begun.withLock { $0 } == [0, 1], "a small one must not pass those of its lane")
        for count in 3...5 {
            budget.leave(bytes: half)
            #expect(seen.begun.withLock { $0 } == Array(0..<count))
        }
        budget.leave(bytes: half)
        #expect(seen.begun.withLock { $0 } == Array(0..<6))
        budget.leave(bytes: half)
        budget.leave(bytes: 1)
        #expect(budget.usage == (0, 0))
    }

    @Test func aBatchLargerThanTheBudgetBeginsAlone() {
        let (budget, seen) = (ProduceBudget { 0 }, Seen())
        enter(0, 1 << 20, budget, seen)
        enter(1, ProduceBudget.bytesMax + 1, budget, seen)
        enter(2, 1, budget, seen, from: 7)
        #expect(seen.begun.withLock { $0 } == [0, 2])
        budget.leave(bytes: 1 << 20)
        #expect(seen.begun.withLock { $0 } == [0, 2, 1], "small batches of others can't keep it out")
    }

    @Test func aSmallBatchPassesTheLargeOnesOfOtherClients() {
        let (budget, seen) = (ProduceBudget { 0 }, Seen())
        for number in 0..<3 { enter(number, ProduceBudget.bytesMax, budget, seen) }
        enter(3, 100, budget, seen, from: 7)
        enter(4, 1 << 20, budget, seen, from: 7)
        enter(5, 100, budget, seen, from: 7)
        #expect(seen.begun.withLock { $0 } == [0, 3])
        for _ in 0..<3 { budget.leave(bytes: ProduceBudget.bytesMax) }
        #expect(seen.begun.withLock { $0 } == [0, 3, 1, 2, 4, 5])
    }

    @Test func aLargeBatchWaitsWhileOtherWritesFillTheBudget() {
        let memory = MemoryBudget(totalBytes: 128 << 20)
        let (budget, seen) = (ProduceBudget(memory: memory) { 0 }, Seen())
        let others = MemoryGrant(memory.ceilingBytes(of: .writes), for: .writes, in: memory)
        enter(0, 1 << 20, budget, seen)
        enter(1, 100, budget, seen, from: 7)
        #expect(seen.begun.withLock { $0 } == [1] && memory.usedBytes(of: .requests) == 1 << 20)
        others.resize(to: 0)
        budget.expire(now: 0)
        #expect(seen.begun.withLock { $0 } == [1, 0] && memory.usedBytes(of: .requests) == 0)
    }

    @Test func whatExceedsTheQueueIsRefusedAtOnceAndWhatWaitsTooLongLater() {
        let (budget, seen) = (ProduceBudget { 0 }, Seen())
        enter(0, ProduceBudget.bytesMax, budget, seen)
        enter(1, ProduceBudget.waitingBytesMax, budget, seen)
        enter(2, 1, budget, seen)
        #expect(seen.refused.withLock { $0 } == [2])
        budget.expire(now: ProduceBudget.waitMax - 1)
        #expect(seen.refused.withLock { $0 } == [2])
        budget.expire(now: ProduceBudget.waitMax)
        #expect(seen.refused.withLock { $0 } == [2, 1])
        #expect(budget.usage == (ProduceBudget.bytesMax, 0))
        enter(3, 1 << 20, budget, seen)
        for number in 1...ProduceBudget.waitingMax { enter(10 + number, 1, budget, seen) }
        #expect(seen.refused.withLock { $0.count } == 3, "small ones are counted, too")
    }

    /// On a stopping node each batch ends as soon as it begins. Admitting the next one must not recurse.
    @Test func tensOfThousandsThatEndAsTheyBeginNeedNoStack() {
        let (budget, seen) = (ProduceBudget { 0 }, Seen())
        enter(-1, ProduceBudget.bytesMax, budget, seen)
        enter(0, 1 << 20, budget, seen)
        for number in 1..<60_000 {
            budget.enter(bytes: 61, in: lane()) {
                seen.begun.withLock { $0.append(number) }
                budget.leave(bytes: 61)
            } refuse: { _ in
                seen.refused.withLock { $0.append(number) }
            }
        }
        budget.leave(bytes: ProduceBudget.bytesMax)
        #expect(seen.begun.withLock { $0 } == Array(-1..<60_000))
        budget.leave(bytes: 1 << 20)
        #expect(budget.usage == (0, 0))
    }

    /// A batch that arrives while others are being admitted does not overtake them.
    @Test func nobodyPassesThoseThatAreBeingLetIn() {
        let (budget, seen) = (ProduceBudget { 0 }, Seen())
        enter(0, ProduceBudget.bytesMax, budget, seen)
        budget.enter(bytes: 1 << 20, in: lane()) {
            enter(2, 1, budget, seen)
            seen.begun.withLock { $0.append(1) }
        } refuse: { _ in
        }
        budget.leave(bytes: ProduceBudget.bytesMax)
        #expect(seen.begun.withLock { $0 } == [0, 1, 2])
    }
}
