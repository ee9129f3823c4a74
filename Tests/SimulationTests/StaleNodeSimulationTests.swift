// A node that was frozen or is cut off never presents its old end of a log, or its old topics, as the truth.
import Broker
import Cluster
import Raft
import Records
import StrataNode
import SuiteTraits
import Testing

@testable import NodeSimulation

@Suite(.shared) struct StaleNodeSimulationTests {
    private static let second: UInt64 = 1_000_000_000

    /// Three nodes with one partition of ten records.
    private struct Run {
        let cluster: SimulatedCluster

        init(seed: UInt64, replicas: UInt32 = 3) throws {
            cluster = try SimulatedCluster(seed: seed)
            cluster.world.run(for: 2 * second)
            let topic = NewTopic(name: "t", partitions: 1, replicationFactor: replicas)
            let broker = try #require(cluster.nodes[0].node?.broker)
            try cluster.answer { broker.createTopic(topic, ifNotExists: false, completion: $0) }.get()
            try produceTen(on: leader())
        }

        /// Waits for a leader other than `old`.
        func leader(besides old: SimulatedNode? = nil) throws -> SimulatedNode {
            cluster.world.run(for: 2 * second)
            let found = cluster.nodes.first { node in
                let group = node.node?.topics.record("t")?.group(of: 0)
                return node !== old && group.flatMap { node.node?.statuses.status(of: $0) }?.role == .leader
            }
            return try #require(found)
        }

        func produceTen(on node: SimulatedNode) throws {
            let broker = try #require(node.node?.broker)
            var batch = RecordBatch()
            for _ in 0..<10 { batch.append(key: nil, value: [1], timestamp: 1) }
            _ = try cluster.answer {
                broker.produce(topic: "t", partition: 0, batch: batch.encoded(), acks: .quorum, completion: $0)
            }.get()
        }

        /// Pauses the leader, and writes ten more records at its successor. It resumes a moment after this returns.
        func frozenLeader(isCutOff: Bool) throws -> ReplicatedBroker {
            let old = try leader()
            let end = cluster.world.now + 3 * second
            old.pausedUntil = end
            cluster.isolated = [old.member.id]
            try produceTen(on: leader(besides: old))
            try #require(cluster.world.now < end)
            if !isCutOff { cluster.isolated = [] }
            return try #require(old.node?.broker)
        }
    }

    enum Question: CaseIterable {
        case offsets, fetchAtTheOldEnd, fetchBeyondIt, fetchBeyondItFromAnyReplica, describe, deleteRecords

        /// Completes with the end of the log that the answer names; nil if it names none.
        func ask(_ broker: ReplicatedBroker, _ done: @escaping SimulatedCluster.Completion<UInt64?>) {
            func fetch(_ offset: UInt64, from replica: ReadReplica) {
                broker.fetch(topic: "t", partition: 0, offset: offset, maxBytes: 1, waitMilliseconds: 0, from: replica)
                {
                    done($0.map { $0.highWatermark })
                }
            }
            switch self {
            case .offsets: broker.offsets(topic: "t", partition: 0) { done($0.map { $0.highWatermark }) }
            case .fetchAtTheOldEnd: fetch(10, from: .leader)
            case .fetchBeyondIt: fetch(15, from: .leader)
            case .fetchBeyondItFromAnyReplica: fetch(15, from: .any)
            case .deleteRecords:
                broker.deleteRecords(topic: "t", partition: 0, before: 15) { done($0.map { _ in nil }) }
            case .describe:
                let own = broker.describe().topics[0].partitions[0].leader
                broker.describe(topics: ["t"], waitMilliseconds: 2000) { result in
                    done(result.map { $0.topics[0].partitions.first { $0.leader == own }?.highWatermark })
                }
            }
        }
    }

    @Test(arguments: 0..<3 as Range<UInt64>, [false, true])
    func aFrozenLeaderNamesNoOldEnd(seed: UInt64, isCutOff: Bool) throws {
        let run = try Run(seed: seed)
        let old = try run.frozenLeader(isCutOff: isCutOff)
        let answers = try run.cluster.answers(to: Question.allCases.count) { Question.allCases[$0].ask(old, $1) }
        for (question, answer) in zip(Question.allCases, answers) {
            switch answer {
            case .success(nil), .success(20), .failure(.notLeader), .failure(.unavailable): break
            default: Issue.record("seed \(seed), \(question): \(answer)")
            }
        }
    }

    @Test func aLeaderThatIsConfirmedNamesItsEnd() throws {
        let run = try Run(seed: 1)
        let broker = try #require(try run.leader().node?.broker)
        for question in [Question.offsets, .fetchAtTheOldEnd, .describe] {
            #expect(try run.cluster.answer { question.ask(broker, $0) } == .success(10))
        }
        guard
            case .failure(.invalid(.offsetOutOfRange, _)) = try run.cluster.answer({
                Question.fetchBeyondIt.ask(broker, $0)
            })
        else {
            Issue.record("an offset beyond the end is out of range")
            return
        }
    }

    @Test(arguments: [false, true]) func aReadFromAnyReplicaGetsTheNewestEndThatCanBeLearned(isCutOff: Bool) throws {
        let run = try Run(seed: 1)
        let old = try run.frozenLeader(isCutOff: isCutOff)
        let offsets = try run.cluster.answer { old.offsets(topic: "t", partition: 0, from: .any, completion: $0) }
        #expect(try offsets.get().highWatermark == (isCutOff ? 10 : 20))
    }

    @Test(arguments: [["t"], []]) func aCutOffNodeGivesNoOldPartitionCount(names: [String]) throws {
        let run = try Run(seed: 2)
        let brokers = run.cluster.nodes.compactMap { $0.node?.broker }
        run.cluster.isolated = [run.cluster.nodes[2].member.id]
        run.cluster.world.run(for: Self.second)
        try run.cluster.answer { brokers[0].addPartitions(to: "t", count: 3, completion: $0) }.get()
        let cutOff = try run.cluster.answer {
            brokers[2].describe(topics: names, waitMilliseconds: 2000, completion: $0)
        }
        if case .failure(.unavailable) = cutOff {} else { Issue.record("\(cutOff)") }
        run.cluster.isolated = []
        let healed = try run.cluster.answer {
            brokers[2].describe(topics: names, waitMilliseconds: 2000, completion: $0)
        }
        #expect(try healed.get().topics.map(\.partitions.count) == [3])
    }

    @Test func aNodeThatIsBehindChangesTheTopicThatHasTheNameNow() throws {
        let run = try Run(seed: 2)
        let brokers = run.cluster.nodes.compactMap { $0.node?.broker }
        run.cluster.isolated = [run.cluster.nodes[2].member.id]
        run.cluster.world.run(for: Self.second)
        try run.cluster.answer { brokers[0].deleteTopic("t", completion: $0) }.get()
        try run.cluster.answer { brokers[0].createTopic(name: "t", partitions: 1, ifNotExists: false, completion: $0) }
            .get()
        run.cluster.isolated = []
        try run.cluster.answer { brokers[2].addPartitions(to: "t", count: 2, completion: $0) }.get()
    }

    @Test func aPartitionThatOutlivesTheControllersMajorityCanBeFound() throws {
        let run = try Run(seed: 3, replicas: 1)
        let holder = try run.leader()
        for node in run.cluster.nodes where node !== holder { node.crash() }
        let broker = try #require(holder.node?.broker)
        #expect(try run.cluster.answer { Question.describe.ask(broker, $0) } == .success(10))
    }
}
