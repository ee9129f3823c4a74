// What Kafka's clients need from a node besides rebalances: coordinators, member ids, fencing, lists and dry runs.
import Broker
import Cluster
import ConsumerGroups
import GroupService
import StrataNode
import SuiteTraits
import Testing

@testable import NodeSimulation

private let second: UInt64 = 1_000_000_000

extension Result where Failure == RequestError {
    fileprivate var kind: RequestError.Invalid? {
        if case .failure(.invalid(let kind, _)) = self { kind } else { nil }
    }
}

@Suite(.shared) struct ClassicServiceSimulationTests {
    private let cluster: SimulatedCluster
    private let nodes: [Node]
    /// The service of the node that coordinates group "g".
    private let groups: ReplicatedGroups

    init() throws {
        let cluster = try SimulatedCluster(seed: 730)
        #expect(cluster.world.run(for: 10 * second) { cluster.leader != nil })
        cluster.world.run(for: 3 * second)
        let nodes = cluster.nodes.compactMap(\.node)
        try cluster.answer { nodes[0].broker.createTopic(name: "t", partitions: 2, ifNotExists: false, completion: $0) }
            .get()
        _ = try cluster.answer { nodes[0].consumerGroups.findCoordinator(of: "g", completion: $0) }
        cluster.world.run(for: 20 * second)
        let found = try cluster.answers(to: 3) { nodes[$0].consumerGroups.findCoordinator(of: "g", completion: $1) }
        let names = try zip(found, cluster.nodes).map { try $0.get()?.name ?? $1.member.name }
        #expect(Set(names).count == 1)
        let place = try #require(cluster.nodes.firstIndex { $0.member.name == names[0] })
        self.cluster = cluster
        self.nodes = nodes
        groups = nodes[place].consumerGroups
    }

    private func join(_ id: String, instance: String? = nil) -> ClassicJoin {
        var join = ClassicJoin(
            group: "g", memberID: id, isNew: instance != nil, protocolType: "consumer",
            protocols: [ClassicProtocol(name: "range", metadata: ConsumerProtocol.subscription(to: ["t"]))])
        join.instanceID = instance
        return join
    }

    private func commit(_ commit: NamedCommit) throws -> Result<Void, RequestError> {
        try cluster.answer { done in groups.commit([commit]) { done($0[0]) } }
    }

    @Test func aReservedIDEntersOnce() throws {
        #expect(try cluster.answer { groups.join(join("m"), completion: $0) }.kind?.groupErrorCode == 25)
        try cluster.answer { groups.reserveMemberID(for: join("m"), completion: $0) }.get()
        #expect(try cluster.answer { groups.join(join("m"), completion: $0) }.get().leader == "m")
        try cluster.answer { groups.leave(ClassicLeave(group: "g", memberID: "m"), completion: $0) }.get()
        #expect(try cluster.answer { groups.join(join("m"), completion: $0) }.kind?.groupErrorCode == 25)
    }

    @Test func aReplacedStaticMemberIsFencedInItsJoinAndItsCommit() throws {
        let joins = [join("one", instance: "i"), join("two", instance: "i")]
        let answers = try cluster.answers(to: 2) { groups.join(joins[$0], completion: $1) }
        let loser = try #require(answers.firstIndex { $0.kind?.groupErrorCode == 82 })
        let winner = try answers[1 - loser].get()
        var late = NamedCommit(
            group: "g", member: joins[loser].memberID, epoch: winner.generation,
            offsets: [NamedOffset(topic: "t", partition: 0, offset: 1)])
        late.instanceID = "i"
        #expect(try commit(late).kind?.groupErrorCode == 82)
    }

    @Test func eachGroupIsListedByOneNode() throws {
        let names = (0..<20).map { "group-\($0)" }
        let offsets = [NamedOffset(topic: "t", partition: 0, offset: 1)]
        for name in names {
            _ = try cluster.answers(to: 3) { nodes[$0].consumerGroups.setOffsets(offsets, of: name, completion: $1) }
        }
        let lists = try cluster.answers(to: 3) { nodes[$0].consumerGroups.listCoordinated(completion: $1) }
        #expect(try lists.flatMap { try $0.get().map(\.name) }.sorted() == names.sorted())
    }

    @Test func offsetsEndWithADeletionOrWithTheirTopic() throws {
        let offsets = [0, 1].map { NamedOffset(topic: "t", partition: $0, offset: 5) }
        try commit(NamedCommit(group: "g", offsets: offsets)).get()
        let stored = try cluster.answer { groups.offsets(of: "g", completion: $0) }.get().map(\.value.partition)
        try cluster.answer { groups.deleteOffsets([stored[0]], of: "g", completion: $0) }.get()
        #expect(
            try cluster.answer { groups.offsets(of: "g", completion: $0) }.get().map(\.value.partition) == [stored[1]])

        try cluster.answer { nodes[0].broker.deleteTopic("t", completion: $0) }.get()
        cluster.world.run(for: 3 * second)
        let stale = NamedOffset(topic: "t", topicID: stored[0].topic, partition: 0, offset: 5)
        try commit(NamedCommit(group: "g", offsets: [stale])).get()
        #expect(try cluster.answer { groups.offsets(of: "g", completion: $0) }.get().isEmpty)
    }

    @Test func aDryRunRefusesWhatTheChangeWouldAndChangesNothing() throws {
        let refused: [(NewTopic, RequestError.Invalid)] = [
            (NewTopic(name: "t", partitions: 1), .topicExists),
            (NewTopic(name: "a b", partitions: 1), .invalidTopicName),
            (NewTopic(name: "u", partitions: 0), .invalidPartitions),
            (NewTopic(name: "u", partitions: 1, replicationFactor: 4), .invalidReplicationFactor),
        ]
        for broker in nodes.map(\.broker) {
            for (topic, kind) in refused {
                #expect(try cluster.answer { broker.validate(topic, completion: $0) }.kind == kind)
            }
            try cluster.answer { broker.validate(NewTopic(name: "u", partitions: 1), completion: $0) }.get()
            try cluster.answer { broker.addPartitions(to: "t", count: 3, on: [], isDryRun: true, completion: $0) }.get()
            let same = try cluster.answer {
                broker.addPartitions(to: "t", count: 2, on: [], isDryRun: true, completion: $0)
            }
            #expect(same.kind == .invalidPartitions)
            #expect(try cluster.answer { broker.validate([], of: "u", completion: $0) }.kind == .unknownTopic)
            #expect(broker.describe().topics.filter { !$0.isInternal }.map(\.partitions.count) == [2])
        }
    }
}
