// Three hosts with little memory. What they hold for replication must not grow with the number of groups, must let
// small writes pass, and must return to the budget.
import Raft
import SuiteTraits
import Synchronization
import Testing

@testable import Cluster

/// The first host leads every group.
private final class Trio {
    static let partitions: [GroupID] = (16..<36).map { GroupID(rawValue: $0) }
    static let batch: [UInt8] = [UInt8](repeating: 1, count: 40_000)

    let nodes: [LoneHost]
    /// The hosts that get no batches, and those that get no bulk batches.
    var away: Set<Int> = []
    var deaf: Set<Int> = []
    /// The bytes that each host has got on its bulk lane.
    private(set) var bulkBytes: [Int] = [0, 0, 0]

    var leader: LoneHost { nodes[0] }
    var memory: MemoryBudget { leader.inbox.memory }
    var windowBytes: Int { memory.shareBytes(of: .peers) / 2 }

    init() throws {
        nodes = try (0..<3).map { try LoneHost(size: 3, place: $0, memory: MemoryBudget(totalBytes: 4 << 20)) }
        for (from, node) in nodes.enumerated() {
            for id in [.keyValue] + Self.partitions { try node.add(id, ScriptedMachine()) }
            node.network = { [unowned self] in carry($0, $1, from: from, to: $2) }
        }
        for group in leader.host.groups.all { group.step(.campaign) }
        run(turns: 12)
        try #require(leader.host.groups.all.allSatisfy { $0.core.hasCommittedInTerm })
    }

    private func carry(_ batch: PeerBatch, _ lane: PeerLane, from: Int, to peer: NodeID) {
        guard let to = leader.members.firstIndex(where: { $0.id == peer }), !away.contains(to), !away.contains(from),
            lane == .control || !deaf.contains(to)
        else { return }
        if lane == .bulk { bulkBytes[to] += batch.byteCount }
        nodes[to].inbox.post(.received(from: leader.members[from].id, messages: batch.joined), lane: lane)
    }

    func run(turns: Int, each: () -> Void = {}) {
        for _ in 0..<turns {
            for (place, node) in nodes.enumerated() where !away.contains(place) { node.run(turns: 1) }
            each()
        }
    }

    /// Writes one batch to each partition, and returns whether all were committed.
    func fill() -> Bool {
        stride(from: 0, to: Self.partitions.count, by: 4).allSatisfy { first in
            let answers = Self.partitions[first..<first + 4].map { leader.propose(Self.batch, to: $0) }
            run(turns: 8)
            return answers.allSatisfy(\.isDone)
        }
    }

    func hasEverything(_ place: Int) -> Bool {
        leader.host.groups.all.allSatisfy { nodes[place].host.groups[$0.id]?.applier.applied == $0.core.lastIndex }
    }

    var heldBytes: Int {
        nodes.map(\.inbox.memory).reduce(0) { $0 + $1.usedBytes(of: .log) + $1.usedBytes(of: .writes) }
    }
}

extension Answer {
    fileprivate var isDone: Bool { result != nil && error == nil }
}

@Suite(.shared) struct ReplicationMemoryTests {
    @Test func aFollowerCatchesUpWithinTheWindowAndLeavesNothingBehind() throws {
        let trio = try Trio()
        trio.away = [2]
        #expect(trio.fill() && trio.fill())
        trio.away = []
        var peak = 0
        trio.run(turns: 150) { peak = trio.nodes.reduce(peak) { max($0, $1.inbox.memory.usedBytes(of: .log)) } }
        #expect(trio.hasEverything(2) && peak <= trio.memory.ceilingBytes(of: .log))
        #expect(trio.bulkBytes[2] < 44 * Trio.batch.count, "no batch is sent twice")
        #expect(trio.leader.fetches.count <= 40, "nothing is read that is not sent")
        trio.run(turns: 220)
        #expect(trio.heldBytes == 0 && trio.nodes.allSatisfy { $0.inbox.memory.usedBytes(of: .peers) == 0 })
    }

    @Test func aFollowerWithASlowDiskGetsOneWindow() throws {
        let trio = try Trio()
        trio.nodes[2].holdsStorage = true
        #expect(trio.fill())
        #expect(trio.nodes[2].inbox.received.value <= trio.windowBytes + Trio.batch.count + 1000)
        trio.nodes[2].holdsStorage = false
        trio.nodes[2].releaseStorage()
        trio.run(turns: 100)
        #expect(trio.hasEverything(2) && trio.nodes[2].inbox.received.value == 0)
    }

    @Test func keysAndSmallWritesPassAFullWindow() throws {
        let trio = try Trio()
        for node in trio.nodes[1...] { node.holdsStorage = true }
        for id in Trio.partitions.prefix(6) { _ = trio.leader.propose(Trio.batch, to: id) }
        trio.run(turns: 3)
        _ = trio.leader.propose(Trio.batch, to: .keyValue)
        _ = trio.leader.propose([1], to: Trio.partitions[9])
        trio.run(turns: 3)
        let arrived = [Trio.partitions[5], .keyValue, Trio.partitions[9]].map { id in
            trio.nodes[1].host.groups[id]?.core.lastIndex == trio.leader.host.groups[id]?.core.lastIndex
        }
        #expect(arrived == [false, true, true])
    }

    @Test func aGroupThatAFollowerDropsLeavesTheWindowToOthers() throws {
        let trio = try Trio()
        let dropped = try #require(trio.nodes[1].host.groups[Trio.partitions[0]])
        trio.nodes[1].host.groups.remove(dropped, refusal: .unavailable("gone"), unknown: "gone")
        for _ in 0..<4 { _ = trio.leader.propose(Trio.batch, to: dropped.id) }
        trio.run(turns: 10)
        _ = trio.leader.propose(Trio.batch, to: Trio.partitions[1])
        trio.run(turns: 220)
        #expect(trio.nodes[1].host.groups[Trio.partitions[1]]?.applier.applied == 2)
    }

    @Test func entriesThatAreLostFromAFullWindowAreSentAgain() throws {
        let trio = try Trio()
        trio.deaf = [2]
        #expect(trio.fill())
        trio.run(turns: 220)
        trio.deaf = []
        trio.run(turns: 100)
        #expect(trio.hasEverything(2))
    }

    @Test func writesThatWaitForNoQuorumStayWithinTheMemory() throws {
        let trio = try Trio()
        for node in trio.nodes[1...] { node.holdsStorage = true }
        var answers: [Answer<UInt64>] = []
        for id in Trio.partitions {
            answers.append(trio.leader.propose(Trio.batch, to: id, wait: .appended))
            trio.run(turns: 1)
        }
        #expect(trio.memory.usedBytes(of: .log) <= trio.memory.ceilingBytes(of: .log) + 3 * Trio.batch.count)
        for node in trio.nodes[1...] {
            node.holdsStorage = false
            node.releaseStorage()
        }
        trio.run(turns: 100)
        #expect(answers.filter { !$0.isDone }.map(\.error) == [])
    }

    @Test func partitionsTakeTurnsWhileTheMemoryIsFull() throws {
        let trio = try Trio()
        let hoard = MemoryGrant(trio.memory.ceilingBytes(of: .log), for: .log, in: trio.memory)
        let writers = Trio.partitions.prefix(4)
        var answers = writers.map { trio.leader.propose(Trio.batch, to: $0) }
        var counts = writers.map { _ in 0 }
        trio.run(turns: 200) {
            for (place, id) in writers.enumerated() where answers[place].isDone {
                counts[place] += 1
                answers[place] = trio.leader.propose(Trio.batch, to: id)
            }
        }
        #expect(counts.allSatisfy { $0 > 2 && $0 >= counts[0] - 1 && $0 <= counts[0] + 1 }, "\(counts)")
        withExtendedLifetime(hoard) {}
    }

    @Test func largeProposalsLeaveSpaceForSmallOnes() {
        let memory = MemoryBudget(totalBytes: 4 << 20)
        let (counters, large) = (HostCounters(), memory.ceilingBytes(of: .writes))
        let account = WriteAccount(bytesMax: large, counters: counters, memory: memory)
        #expect(account.admit(large) && !account.admit(20_000))
        let small = (0..<100).count { _ in account.admit(1024) }
        #expect(small == memory.shareBytes(of: .writes) / 4 / 1024)
        for bytes in [large] + Array(repeating: 1024, count: small) { account.refund(bytes) }
        let counted = counters.clientBytes.load(ordering: .relaxed)
        #expect(memory.usedBytes(of: .writes) == 0 && counted == 0)
    }

    @Test func aTransportsQueueClosesTheWindow() throws {
        let trio = try Trio()
        var share: PeerBacklog.Share? = trio.leader.host.outbox.backlog(of: trio.leader.members[2].id).add(1 << 20)
        #expect(trio.fill() && trio.bulkBytes[2] < Trio.batch.count && trio.leader.fetches.isEmpty)
        #expect(exchange(&share, with: nil) != nil)
        trio.run(turns: 100)
        #expect(trio.hasEverything(2))
    }

    @Test func messagesCountUntilTheirTurn() throws {
        let node = try LoneHost(size: 3, memory: MemoryBudget(totalBytes: 1 << 20))
        node.inbox.post(.received(from: node.members[1].id, messages: [UInt8](repeating: 0, count: 100_000)))
        #expect(node.inbox.isBacklogged && node.inbox.memory.usedBytes(of: .peers) == 100_000)
        node.poll()
        #expect(!node.inbox.isBacklogged && node.inbox.memory.usedBytes(of: .peers) == 0)
    }

    @Test func aPoolOfChunksIsEmptiedOnceItsSlotsAreBack() {
        let memory = MemoryBudget(totalBytes: 64 << 20)
        let pool = ChunkPool(memory: memory)
        do {
            let slot = pool.take(4096)
            #expect(!pool.releaseIfUnused() && memory.usedBytes(of: .peers) > 0)
            pool.give(slot)
        }
        #expect(pool.releaseIfUnused() && memory.usedBytes(of: .peers) == 0)
    }
}
