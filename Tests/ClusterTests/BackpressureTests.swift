// A full leader slows its followers' writes down, and no write runs behind one that has found no room.
import Raft
import SuiteTraits
import Synchronization
import Testing

@testable import Cluster

@Suite(.shared) final class BackpressureTests {
    private let nodes: [LoneHost]
    private let machine = ScriptedMachine()
    private let lane = WriteLane()
    private var count: UInt8 = 0

    private var leader: LoneHost { nodes[0] }
    private var follower: LoneHost { nodes[1] }
    private var applied: [UInt8] { machine.applied.compactMap(\.first) }

    /// The share for writes is 256 KiB, so each follower's window is 128 KiB.
    init() throws {
        nodes = try (0..<3).map { try LoneHost(size: 3, place: $0, memory: MemoryBudget(totalBytes: 4 << 20)) }
        for (from, node) in nodes.enumerated() {
            node.inbox.featureLevel.store(FeatureLevel.supported, ordering: .relaxed)
            try node.add(.keyValue, from == 0 ? machine : ScriptedMachine())
            node.network = { [unowned self] batch, lane, peer in
                let to = nodes[node.members.firstIndex { $0.id == peer } ?? 0]
                to.inbox.post(.received(from: node.members[from].id, messages: batch.joined), lane: lane)
            }
        }
        leader.host.groups[.keyValue]?.step(.campaign)
        run(turns: 12)
        try #require(leader.host.groups[.keyValue]?.core.hasCommittedInTerm == true)
    }

    /// Each turn takes 10 ms.
    private func run(turns: Int) { for _ in 0..<turns { for node in nodes { node.run(turns: 1) } } }

    private func write(bytes: Int, at node: LoneHost) -> Answer<UInt64> {
        let answer = Answer<UInt64>()
        count += 1
        var proposal = Proposal(payload: [UInt8](repeating: count, count: bytes), completion: answer.completion)
        proposal.place = WriteLane.Place(UInt64(count), in: lane)
        node.inbox.post(.propose(.keyValue, proposal))
        return answer
    }

    @Test func aFollowerForwardsOnlyAWindow() {
        machine.needsBackpressure = true
        let answers = (0..<12).map { _ in write(bytes: 50_000, at: follower) }
        run(turns: 20)
        #expect(leader.inbox.memory.usedBytes(of: .writes) / 50_000 == 2)
        machine.needsBackpressure = false
        run(turns: 60)
        #expect(applied == Array(1...12) && answers.allSatisfy { $0.result != nil && $0.error == nil })
        #expect(nodes.allSatisfy { $0.inbox.memory.usedBytes(of: .writes) == 0 })
    }

    @Test func aFullLeaderReturnsAWriteAndTheSmallOneBehindIt() throws {
        try #require(leader.inbox.forwardAccount.admit(1 << 20))
        let answers = [write(bytes: 50_000, at: follower), write(bytes: 10, at: follower)]
        run(turns: 50)
        #expect(applied.isEmpty && answers.allSatisfy { $0.result == nil })
        leader.inbox.forwardAccount.refund(1 << 20)
        run(turns: 20)
        #expect(applied == [1, 2] && answers.allSatisfy { $0.result != nil && $0.error == nil })
    }

    @Test func aLeaderThatStaysFullEndsInRefusals() throws {
        try #require(leader.inbox.forwardAccount.admit(1 << 20))
        let first = write(bytes: 50_000, at: follower)
        run(turns: 200)
        let second = write(bytes: 10, at: follower)
        run(turns: 200)
        #expect(first.error == .noRoom(.leaderIsBehind) && second.error == .noRoom(.behindRefusal) && applied.isEmpty)
    }

    @Test func aWriteThatExpiresInTheQueueTakesTheLaterOnesAlong() {
        machine.needsBackpressure = true
        let first = write(bytes: 10, at: leader)
        run(turns: 200)
        let second = write(bytes: 10, at: leader)
        run(turns: 220)
        machine.needsBackpressure = false
        let third = write(bytes: 10, at: leader)
        run(turns: 20)
        #expect(first.error == .noRoom(.storeIsBehind) && second.error == .noRoom(.behindRefusal))
        #expect(third.error?.isLackOfRoom == true && applied.isEmpty)
    }

    @Test func aRefusalSparesTheWritesBeforeIt() {
        let answers = [500_000, 500_000, 10].map { write(bytes: $0, at: leader) }
        run(turns: 40)
        #expect(applied == [1] && answers.map { $0.error?.isLackOfRoom } == [nil, true, true])
    }
}
