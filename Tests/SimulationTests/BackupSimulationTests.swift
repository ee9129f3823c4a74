// A cluster is backed up, or loses all but one node, while idempotent producers write and nodes crash. Its successor
// must have what was acknowledged before, store each new batch once, and never give out a number of the old cluster.
import Base
import Broker
import Cluster
import ConsumerGroups
import GroupService
import KeyCalls
import KeyValue
import Raft
import Records
import SimulatedIO
import Storage
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation

private let second: UInt64 = 1_000_000_000

@Suite(.shared) struct BackupSimulationTests {
    /// Clients that outlive a cluster.
    private final class Run {
        let seed: UInt64
        private(set) var cluster: SimulatedCluster
        private(set) var producers: [NumberedProducer] = []
        /// Each number that a cluster gave out, with its kind.
        private var numbers: Set<String> = []
        private var topicCount = 0

        init(seed: UInt64) throws {
            self.seed = seed
            cluster = try SimulatedCluster(seed: seed)
            TopicOracle().create(in: cluster)
        }

        private func note(_ kind: String, _ number: some BinaryInteger) {
            #expect(numbers.insert("\(kind) \(number)").inserted, "seed \(seed): \(kind) \(number) was given out twice")
        }

        /// Starts a producer, opens a session and creates a topic. Then all producers write, and a group commits.
        func work() throws {
            let identity: ProducerIdentity = try cluster.ask { $0.broker.initProducer(completion: $1) }
            note("producer", identity.id)
            producers.append(NumberedProducer(id: identity.id))
            note("session", try cluster.ask { $0.keyValue.openSession(completion: $1) })
            try createTopic()
            produce(until: producers[producers.count - 1])
            let end = producers.flatMap(\.stored).map { $0.offset + UInt64($0.batch.count) }.max() ?? 0
            let offset = NamedOffset(topic: TopicOracle.topic, partition: 0, offset: end)
            try cluster.ask { $0.consumerGroups.setOffsets([offset], of: "readers", completion: $1) }
        }

        private func createTopic() throws {
            topicCount += 1
            let name = "topic\(topicCount)"
            try cluster.ask { $0.broker.createTopic(name: name, partitions: 1, ifNotExists: true, completion: $1) }
            func record() -> TopicRecord? { cluster.nodes.lazy.compactMap { $0.node?.topics.record(name) }.first }
            cluster.world.run(for: 10 * second) { record() != nil }
            let topic = try #require(record())
            note("topic", topic.id)
            note("group", topic.partitions[0].group.rawValue)
        }

        private func produce(until newest: NumberedProducer) {
            for _ in 0..<1_000 where newest.stored.count < 3 {
                for producer in producers {
                    let node = cluster.nodes.filter(\.isUp).randomElement(using: &cluster.world.random)?.node
                    if let node { producer.send(to: node, isRepetition: cluster.world.random.chance(0.2)) }
                }
                cluster.world.run(for: 10_000_000)
            }
            #expect(newest.stored.count >= 3, "seed \(seed): \(newest.contradictions.prefix(1))")
        }

        /// Starts the node that is down, or crashes one. A node that starts reserves new producer ids.
        func disturb() throws {
            if let down = cluster.nodes.first(where: { !$0.isUp }) { return try down.start() }
            cluster.nodes.randomElement(using: &cluster.world.random)?.crash()
        }

        /// Ends the cluster, and goes on with one whose only node gets its data folder from `fill`.
        func replaceCluster(_ fill: (SimulatedNode) throws -> Void) throws {
            for node in cluster.nodes { node.crash() }
            // An even step keeps the engine.
            cluster = try SimulatedCluster(seed: seed + 1_000, size: 1)
            producers = []
            cluster.nodes[0].crash()
            try fill(cluster.nodes[0])
            try cluster.nodes[0].start()
            let isLed = cluster.world.run(for: 10 * second) { [cluster] in cluster.leader != nil }
            try #require(isLed, "seed \(seed): \(cluster.nodes[0].refusal ?? "no leader")")
            cluster.world.run(for: second)
        }

        func values(on node: SimulatedNode) throws -> [String] {
            let topics = try #require(node.node?.topics)
            guard let partition = topics.record(TopicOracle.topic)?.group(of: 0).flatMap(topics.partition) else {
                return []
            }
            var values: [String] = []
            while UInt64(values.count) < partition.highWatermark {
                let fetched = try partition.read(from: UInt64(values.count), maxBytes: 1 << 20)
                for batch in try RecordBatchView.batches(in: fetched.bytes) {
                    values += try batch.records().map { String(decoding: $0.value ?? [], as: UTF8.self) }
                }
            }
            return values
        }

        /// Checks the successor, lets new clients work on it, and grows it by a node.
        /// - Parameter promised: the records that must have survived.
        func checkSuccessor(has promised: [String]) throws {
            let kept = try values(on: cluster.nodes[0])
            #expect(!promised.isEmpty && kept.starts(with: promised), "seed \(seed): acknowledged records are lost")
            let offsets: [CommittedOffset] = try cluster.ask {
                $0.consumerGroups.offsets(of: "readers", completion: $1)
            }
            let committed = try #require(offsets.first, "seed \(seed)").value.offset
            #expect(committed > 0 && committed <= kept.count, "seed \(seed): the group would miss records")
            for _ in 0..<4 { try work() }
            let added = try cluster.addNode(named: "added")
            let _: UInt64 = try cluster.ask { $0.administration.change(.add(added.member, .voter), completion: $1) }
            let all = try values(on: cluster.nodes[0])
            for _ in 0..<300 where try !cluster.hasConverged || values(on: added).count < all.count {
                cluster.world.run(for: second / 10)
            }
            #expect(try values(on: added) == all, "seed \(seed): \(added.refusal ?? "the new member differs")")
            #expect(Set(cluster.nodes.map { $0.node?.store?.lastSequence }).count == 1, "seed \(seed)")
            #expect(Set(all).count == all.count, "seed \(seed): a record is there twice")
            for producer in producers { producer.check(all, from: 0, "seed \(seed)") }
        }

        /// The records that all replicas have.
        func settledValues() throws -> [String] {
            cluster.world.run(for: second)
            return try values(on: cluster.nodes[0])
        }
    }

    @Test(arguments: 0..<4 as Range<UInt64>, [false, true])
    func aBackupUnderLoadIsRestored(seed: UInt64, isInOldOrder: Bool) throws {
        let run = try Run(seed: seed)
        try run.work()
        let promised = try run.settledValues()
        let backup = try SimulatedBackup(of: run.cluster, isInOldOrder: isInOldOrder) {
            try run.disturb()
            try run.work()
        }
        for producer in run.producers { #expect(producer.contradictions == [], "seed \(seed)") }
        try run.work()
        try run.replaceCluster(backup.restore)
        try run.checkSuccessor(has: promised)
    }

    /// The survivor is down first, so that it misses the numbers that the others give out.
    @Test(arguments: 0..<4 as Range<UInt64>)
    func aSurvivorThatLaggedGoesOn(seed: UInt64) throws {
        let run = try Run(seed: seed)
        try run.work()
        let promised = try run.settledValues()
        let (survivor, founders) = (run.cluster.nodes[0], run.cluster.formed.founders)
        survivor.crash()
        for _ in 0..<2 { try run.work() }
        try run.replaceCluster { node in
            try DiskImage(of: "data", on: survivor.fileSystem).restore("data", on: node.fileSystem)
            // The command may be repeated.
            for _ in 0...seed / 2 {
                _ = try ClusterRestore.takeOver(
                    "data", member: node.member, founders: founders, clusterID: node.formed.id,
                    unixMilliseconds: SimulatedBackup.restoreTime, fileSystem: node.fileSystem)
            }
            node.fileSystem.crash()
        }
        try run.checkSuccessor(has: promised)
    }

    @Test func thePlanFollowsTopicsThatChangeMeanwhile() throws {
        let members = (1...2).map { Member(name: "node\($0)", incarnation: "\($0)", address: "node\($0):1") }
        var (state, plan, index) = (ControllerState(founders: members), BackupPlan(), UInt64(0))
        func apply(_ command: TopicCommand) throws {
            index += 1
            _ = try state.apply(.topics(command), at: index).result.get()
            plan.learn(state)
        }
        func create(_ name: String) throws {
            try apply(.create(name: name, partitions: 1, replicationFactor: 1, settings: TopicSettings()))
        }
        func next() -> BackupPlan.Part? { plan.next() }
        #expect(next() == .controller)
        for name in ["moved", "replaced"] { try create(name) }
        #expect(next()?.name == "keyvalue")
        // Its offsets could lie beyond the partitions' copies, so it is left out.
        try create(TopicRecord.consumerGroups)
        #expect(next() == .controller)
        let moved = try #require(next())
        let (old, new) = plan.holders(of: moved.group) == [members[0]] ? (0, 1) : (1, 0)
        try apply(.place(id: 1, partition: 0, replicas: [members[new].id]))
        #expect(plan.holders(of: moved.group) == [members[new], members[old]])
        try apply(.delete(id: 2))
        try create("replaced")
        #expect(next() == .controller)
        #expect(next() == nil)
    }
}
