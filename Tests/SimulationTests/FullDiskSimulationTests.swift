// Nodes fill their disks with their own writes, and recover by deleting. No node may end, and no key may be lost or
// come back. Even seeds use the LSM store, and odd ones the hash log.
import Base
import Broker
import Cluster
import FileIO
import GroupService
import KeyCalls
import KeyValue
import Raft
import Records
import SimulatedIO
import Storage
import StrataNode
import SuiteTraits
import Testing

@testable import NodeSimulation

@Suite(.shared) struct FullDiskSimulationTests {
    private static let second: UInt64 = 1_000_000_000
    private static let diskBytes = 8 << 20
    private static let valueBytes = 8000

    private final class Run {
        let cluster: SimulatedCluster
        private(set) var live: [Int] = []
        /// Whether the first node's disk was full at some time. Trimming its log may give it a little room again.
        private(set) var wasFirstFull = false
        private var next = 0

        init(seed: UInt64, disks: [Int], history: Bool? = nil) throws {
            cluster = try SimulatedCluster(
                seed: seed, size: disks.count, runsKeyUpkeep: true, diskBytes: disks, history: history)
            for node in cluster.nodes { node.maintainSteadily() }
            cluster.world.run(for: 3 * second)
        }

        /// Scattered, so that all tables overlap.
        private func key(_ number: Int) -> [UInt8] { Array("key\(number * 7919 % 100_003)".utf8) }

        /// The node that takes the requests. The smallest disk is the first.
        var entry: Node { cluster.nodes.last!.node! }

        /// Writes until that many keys are stored or a write is refused for a full disk. Returns the number stored.
        @discardableResult func write(upTo count: Int = 10_000) throws -> Int {
            let before = live.count
            var isRefused = false
            while !isRefused, live.count - before < count {
                let value = [UInt8](repeating: 1, count: valueBytes)
                for answer in try cluster.answers(
                    to: 8, { entry.keyValue.put(key: key(next + $0), value: value, completion: $1) })
                {
                    switch answer {
                    case .success: live.append(next)
                    case .failure(let error):
                        try #require("\(error)".contains("nearly full"), "\(error) \(cluster.nodes.map(\.refusal))")
                        isRefused = true
                    }
                    next += 1
                }
                noteRoom()
            }
            return live.count - before
        }

        /// Writes until a pause frees no more space, or that many keys are stored.
        @discardableResult func fill(upTo count: Int = 10_000) throws -> Int {
            let before = live.count
            while try write(upTo: count - (live.count - before)) > 0 {
                cluster.world.run(for: 3 * second)
                noteRoom()
            }
            return live.count - before
        }

        private func noteRoom() { if cluster.nodes[0].node?.host.inbox.diskRoom == .full { wasFirstFull = true } }

        func delete(atOnce: Int, where isDeleted: (Int) -> Bool) throws {
            let deleted = live.filter(isDeleted)
            live.removeAll(where: isDeleted)
            for start in stride(from: 0, to: deleted.count, by: atOnce) {
                let answers = try cluster.answers(to: min(atOnce, deleted.count - start)) {
                    entry.keyValue.delete(key: key(deleted[start + $0]), completion: $1)
                }
                for answer in answers { _ = try answer.get() }
            }
        }

        func expectRecovery(sourceLocation: SourceLocation = #_sourceLocation) throws {
            cluster.world.run(for: 15 * second)
            let spaces = try cluster.nodes.map { try #require(try $0.fileSystem.space(at: "")) }
            try #require(cluster.nodes.compactMap(\.refusal) == [], sourceLocation: sourceLocation)
            try #require(
                spaces.allSatisfy { $0.freeBytes > $0.reserveBytes }, "\(spaces)", sourceLocation: sourceLocation)
            for node in cluster.nodes {
                let stored = try (0..<next).filter { try node.node?.store?.get(key($0)) != nil }
                #expect(Set(stored).symmetricDifference(live).count == 0, sourceLocation: sourceLocation)
            }
        }

        func createTopic(partitions: UInt32) throws {
            let topic = NewTopic(name: "events", partitions: partitions)
            try cluster.answer { entry.broker.createTopic(topic, ifNotExists: false, completion: $0) }.get()
            cluster.world.run(for: 3 * second)
        }

        func produce(at node: Node) throws -> Result<ProduceReceipt, RequestError> {
            var batch = RecordBatch()
            batch.append(key: nil, value: [UInt8](repeating: 7, count: 4 * valueBytes), timestamp: 1)
            return try cluster.answer {
                node.broker.produce(
                    topic: "events", partition: 0, batch: batch.encoded(), acks: .quorum, completion: $0)
            }
        }
    }

    @Test(arguments: [
        (0, 1, false), (1, 1, false), (2, 1, true), (4, 3, false), (5, 3, false), (6, 3, true), (36, 3, true),
    ])
    func deletingKeysLeadsOut(seed: Int, nodes: Int, history: Bool) throws {
        let run = try Run(seed: UInt64(seed), disks: Array(repeating: Self.diskBytes, count: nodes), history: history)
        let count = try run.fill()
        #expect(count * Self.valueBytes > Self.diskBytes * 3 / 4)
        try run.delete(atOnce: 10) { $0 % 4 == 0 }
        try run.expectRecovery()
        #expect(try run.fill() > count / 6)
        try run.delete(atOnce: 1000) { _ in true }
        for node in run.cluster.nodes {
            node.crash()
            node.fileSystem.capacityBytes = Self.diskBytes
        }
        try run.cluster.heal()
        try run.expectRecovery()
        #expect(try run.fill() > count * 9 / 10)
    }

    /// History writes each deleted value again, and the disk has no space for that.
    @Test func deletingDoesNotOverfillADisk() throws {
        let run = try Run(seed: 0, disks: [Self.diskBytes], history: true)
        try run.fill(upTo: 700)
        try run.delete(atOnce: 1000) { $0 > 10 }
        try run.expectRecovery()
        #expect(try run.fill() > 700)
    }

    @Test(arguments: 0..<2 as Range<UInt64>) func aFullFollowerGetsOutWhenTheKeysAreDeleted(seed: UInt64) throws {
        let run = try Run(seed: seed, disks: [1, 8, 8].map { $0 * Self.diskBytes })
        #expect(try run.fill(upTo: 1400) >= 1400)
        let applied = run.cluster.nodes.map { $0.node?.statuses.status(of: .keyValue)?.appliedIndex ?? 0 }
        #expect(applied[0] < applied[2] * 9 / 10, "\(applied)")
        // It stops when its disk is full, or earlier if it falls behind and the snapshot does not fit.
        let refusals = run.cluster.nodes.flatMap { $0.reports.texts(of: .snapshotFailed) }
        #expect(run.wasFirstFull || refusals.contains { $0.contains("lacks free space") }, "\(refusals)")
        try run.delete(atOnce: 100) { $0 > 3 }
        run.cluster.world.run(for: 15 * Self.second)
        try run.expectRecovery()
    }

    @Test(arguments: 0..<3 as Range<UInt64>) func aLeaderWithALowDiskHandsOverForGood(seed: UInt64) throws {
        let run = try Run(seed: seed, disks: Array(repeating: Self.diskBytes, count: 3))
        try run.createTopic(partitions: 3)
        let low = try #require(run.cluster.leader)
        let node = try #require(low.node)
        let leads = { node.host.groupMemberships.contains { $0.leader == low.member.id } }
        let space = try #require(try low.fileSystem.space(at: ""))
        try low.fileSystem.open("other", .create).truncate(to: space.freeBytes - space.reserveBytes * 9 / 10)
        #expect(run.cluster.world.run(for: Self.second, until: { !leads() }))
        #expect(!run.cluster.world.run(for: 25 * Self.second, until: leads))
        #expect(try run.write(upTo: 8) == 8)
        guard case .failure(.notLeader(leader: _?)) = try run.produce(at: node) else {
            Issue.record("a producer is not sent to the leader")
            return
        }
        try low.fileSystem.remove("other")
        #expect(run.cluster.world.run(for: 25 * Self.second, until: leads), "its partition returns")
    }

    @Test func deletingRecordsOrTheTopicLeadsOut() throws {
        let run = try Run(seed: 0, disks: [Self.diskBytes])
        func fill() -> Int {
            (0..<1000).prefix { _ in (try? run.produce(at: run.entry).get()) != nil }.count
        }
        try run.createTopic(partitions: 1)
        let count = fill()
        try #require((200..<1000).contains(count))
        _ = try run.cluster.answer {
            run.entry.broker.deleteRecords(topic: "events", partition: 0, before: UInt64(count / 2), completion: $0)
        }.get()
        try run.expectRecovery()
        #expect(fill() > count / 3)
        try run.cluster.answer { run.entry.broker.deleteTopic("events", completion: $0) }.get()
        try run.expectRecovery()
        #expect(try run.fill() > 800)
    }

    @Test func deletingGroupsLeadsOut() throws {
        let run = try Run(seed: 0, disks: [Self.diskBytes])
        try run.createTopic(partitions: 4)
        let offsets = (0..<4).map {
            NamedOffset(topic: "events", partition: $0, offset: 0, metadata: String(repeating: "m", count: 4000))
        }
        func commit(_ number: Int) throws -> Result<Void, RequestError> {
            try run.cluster.answer { done in
                run.entry.consumerGroups.commit([NamedCommit(group: "group\(number)", offsets: offsets)]) {
                    done($0[0])
                }
            }
        }
        var count = 0
        while count < 1000, case .success = try commit(count) { count += 1 }
        try #require((200..<1000).contains(count))
        #expect("\(try commit(count))".contains("nearly full"))
        try commit(0).get()
        for number in 0..<count {
            try run.cluster.answer { run.entry.consumerGroups.delete("group\(number)", completion: $0) }.get()
        }
        try run.expectRecovery()
        #expect(try run.fill() > 700)
    }
}
