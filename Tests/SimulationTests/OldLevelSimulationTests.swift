// Folders of an older release, opened after a stop of all nodes: the stored level stays low until every member is back.
import Broker
import Cluster
import KeyCalls
import KeyValue
import Storage
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation

@Suite(.shared) struct OldLevelSimulationTests {
    private static let second: UInt64 = 1_000_000_000
    private static let write = KeyspaceRequest.transaction(KeyTransaction(then: [.put(KeyPut(key: [2], value: [2]))]))

    /// Returns a cluster that has stored `level`. Its first two nodes support the newest level, and the third is down.
    private func reopened(level: UInt32) throws -> SimulatedCluster {
        var supported = level
        let cluster = try SimulatedCluster(seed: UInt64(level), featureLevel: level) {
            $0.settings.featureLevel = supported
        }
        cluster.world.run(for: 3 * Self.second)
        for node in cluster.nodes { node.stop() }
        for node in cluster.nodes { node.crash() }
        supported = FeatureLevel.supported
        for node in cluster.nodes.prefix(2) { try node.start() }
        cluster.world.run(for: Self.second)
        for node in cluster.nodes.prefix(2) {
            for other in cluster.nodes.prefix(2) { node.node?.host.noteSupport(of: other.member.id, level: supported) }
        }
        cluster.world.run(for: 3 * Self.second)
        return cluster
    }

    @Test(arguments: [0, 5, 8] as [UInt32])
    func newerCommandsWaitUntilTheMissingMemberIsRemoved(level: UInt32) throws {
        let cluster = try reopened(level: level)
        let node = try #require(cluster.nodes[0].node)
        func create() throws -> Result<Void, RequestError> {
            try cluster.answer {
                node.broker.createTopic(NewTopic(name: "t", partitions: 1), ifNotExists: false, completion: $0)
            }
        }
        func transact() throws -> Result<Void, RequestError> {
            try cluster.answer {
                node.keyValue.perform(Self.write, completion: $0)
            }.map { _ in }
        }
        #expect(node.host.inbox.featureLevel.load(ordering: .relaxed) == level)
        _ = try cluster.answer { node.keyValue.put(key: [1], value: [1], completion: $0) }.get()
        for result in try [create(), transact()] {
            guard case .failure(.unavailable(let why)) = result else { throw RequestError.unknown("\(result)") }
            #expect(why.contains("(older or not reached: node3)"), "\(why)")
        }

        _ = try cluster.answer { node.administration.change(.remove(name: "node3"), completion: $0) }.get()
        try #require(cluster.world.run(for: 10 * Self.second) { node.host.inbox.allows(FeatureLevel.supported) })
        #expect(try node.topics.record("t") == nil && node.store?.get([2]) == nil)
        try create().get()
        try transact().get()
        let topic = try #require(node.topics.record("t"))
        #expect(topic.hasNumberedFiles && topic.settings == TopicSettings())
    }

    /// The Swift client ends an attempt after 3 s, and its last attempt may have only 250 ms.
    @Test func aProducerLearnsTheWayToUpgradeBeforeItsAttemptEnds() throws {
        let cluster = try reopened(level: 8)
        let node = try #require(cluster.nodes[0].node)
        for attemptTime in [3 * Self.second, Self.second / 4] {
            let begun = cluster.world.now
            let result: Result<ProducerIdentity, RequestError> = try cluster.answer {
                node.broker.initProducer(completion: $0)
            }
            guard case .failure(.unavailable(let why)) = result else { throw RequestError.unknown("\(result)") }
            #expect(why.contains("node3") && why.contains("stop all nodes once"), "\(why)")
            #expect(cluster.world.now - begun < attemptTime)
        }
    }

    /// The last release knows no `kafka.acks.one`, and takes a missing `retention.ms` for a week.
    @Test func topicsKeepTheirMeaningAtTheLevelOfTheLastRelease() throws {
        let cluster = try SimulatedCluster(seed: 1, featureLevel: FeatureLevel.oldest)
        let node = try #require(cluster.nodes[0].node)
        func create(acks: String) throws -> Result<Void, RequestError> {
            let topic = NewTopic(name: "t", partitions: 1, settings: [try .init(name: "kafka.acks.one", value: acks)])
            return try cluster.answer { node.broker.createTopic(topic, ifNotExists: false, completion: $0) }
        }
        let early = try create(acks: "quorum")
        guard case .failure(.unavailable) = early else { throw RequestError.unknown("\(early)") }
        try #require(cluster.world.run(for: 10 * Self.second) { node.host.inbox.allows(FeatureLevel.oldest) })
        let weak = try create(acks: "leader")
        guard case .failure(.invalid(.unsupported, _)) = weak else { throw RequestError.unknown("\(weak)") }
        try create(acks: "quorum").get()
        let resets: [TopicSettings.Change] = [.init(.kafkaAcksOne, nil), .init(.retentionMilliseconds, nil)]
        try cluster.answer { node.broker.changeTopic("t", replicationFactor: 0, settings: resets, completion: $0) }
            .get()
        let unlimited = TopicSettings().applying([try .init(name: "retention.ms", value: "-1")])
        #expect(node.topics.record("t")?.settings == unlimited)
    }
}
