// Seeded crowds of clients with large requests: each request ends, and the node's memory stays within its bound.
import Base
import Cluster
import SuiteTraits
import Synchronization
import Testing

@testable import FrontEndKit

@Suite(.shared) struct InputShareTests {
    private final class Sleepers: Sendable {
        let ids = Mutex<Set<Int>>([])
    }

    @Test(arguments: [100_000, 1_000_000, 17_000_000], [UInt64(1), 2])
    func everyRequestEndsWithinTheBound(sizeMax: Int, seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let (budget, sleepers, chunk) = (MemoryBudget(totalBytes: 32 << 20), Sleepers(), 32 << 10)
        var shares = (0..<50).map { _ in InputShare(in: budget) }
        let sizes = (0..<50).map { _ in Int.random(in: sizeMax / 2...sizeMax, using: &random) }
        var (held, open, peak) = (sizes.map { _ in 0 }, Array(sizes.indices), 0)
        while !open.isEmpty {
            let asleep = sleepers.ids.withLock { $0 }
            let chosen = open.filter { !asleep.contains($0) }.randomElement(using: &random)
            let id = try #require(chosen, "all clients wait for each other")
            if held[id] >= sizes[id] {
                held[id] = 0
                open.removeAll { $0 == id }
            } else if held[id] == 0 {
                held[id] = chunk
            } else {
                let verdict = shares[id].ask {
                    sleepers.ids.withLock { _ = $0.remove(id) }
                }
                try #require(verdict != .close)
                if verdict == .read { held[id] += chunk } else { sleepers.ids.withLock { _ = $0.insert(id) } }
            }
            shares[id].hold(held[id], awaitsAnswer: false)
            peak = max(peak, budget.usedBytes(of: .intake))
        }
        #expect(peak <= budget.ceilingBytes(of: .requests) / 2 + sizes.count * chunk + sizeMax)
        #expect(budget.usedBytes(of: .intake) == 0 && budget.waitingCount(for: .intake) == 0)
    }

    @Test func aLongWaitForAnAnswerReleasesTheQuota() {
        let budget = MemoryBudget(totalBytes: 800_000)
        var (first, second) = (InputShare(in: budget), InputShare(in: budget))
        first.hold(60_000, awaitsAnswer: false)
        second.hold(60_000, awaitsAnswer: false)
        let verdicts = [first.ask {}, second.ask {}]
        #expect(verdicts == [.read, .wait])
        first.hold(60_000, awaitsAnswer: true)
        let (isBlamed, next) = (first.isBlockingOthers(), second.ask {})
        #expect(!isBlamed && next == .read)
    }

    @Test func onlyAClientThatIsInTheWayIsBlamed() {
        let budget = MemoryBudget(totalBytes: 800_000)
        var shares = (0..<3).map { _ in InputShare(in: budget) }
        for place in shares.indices { shares[place].hold(20_000, awaitsAnswer: false) }
        let verdicts = [shares[0].ask {}, shares[1].ask {}]
        #expect(verdicts == [.read, .wait])
        let blamed = shares.indices.map { shares[$0].isBlockingOthers() }
        #expect(blamed == [true, false, false])
    }

    @Test func aStalledUploadIsBlamedAlsoWithoutAQuota() {
        let budget = MemoryBudget(totalBytes: 800_000)
        var shares = (0..<3).map { _ in InputShare(in: budget) }
        for place in shares.indices { shares[place].hold(70_000, awaitsAnswer: false) }
        let verdicts = [shares[0].ask {}, shares[1].ask {}]
        let blamed = [shares[2].isBlockingOthers(), shares[2].isBlockingOthers()]
        #expect(verdicts == [.read, .wait] && blamed == [false, true])
    }

    @Test func turnsShrinkWhileOtherUsesBorrow() {
        let memory = MemoryBudget(totalBytes: 800_000)
        var (first, second) = (InputShare(in: memory), InputShare(in: memory))
        first.hold(20_000, awaitsAnswer: true, memoryBytes: 32_768)
        second.hold(20_000, awaitsAnswer: true)
        #expect(memory.usedBytes(of: .requests) == 52_768)
        let before = first.ask {}
        memory.change(.partitions, by: 800_000)
        let after = first.ask {}
        #expect(before == .read && after == .wait)
    }
}
