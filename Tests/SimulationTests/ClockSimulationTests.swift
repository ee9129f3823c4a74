// One wrong clock is a minority's fault: it ends no key, removes no record, and stamps nothing. Without a majority that
// agrees, the cluster serves and holds expiry back.
import Broker
import Cluster
import KeyCalls
import KeyValue
import Raft
import Records
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation

@Suite(.shared) struct ClockSimulationTests {
    private static let day: Int64 = 86_400_000
    private static let month: Int64 = 30 * day

    /// Three nodes, a key with a day to live, and a topic with one record in each of its three partitions.
    private struct Run {
        let cluster: SimulatedCluster
        var nodes: [SimulatedNode] { cluster.nodes }
        var leader: SimulatedNode { get throws { try #require(cluster.leader) } }
        var followers: [SimulatedNode] { nodes.filter { $0 !== cluster.leader } }

        init(seed: UInt64, replicas: UInt32 = 3, level: UInt32 = FeatureLevel.supported) throws {
            cluster = try SimulatedCluster(seed: seed, snapshots: .small, featureLevel: level, runsKeyUpkeep: true)
            cluster.skippedMilliseconds = 1_800_000_000_000
            wait(seconds: 2)
            var topic = NewTopic(name: "t", partitions: 3)
            topic.replicationFactor = replicas
            for (name, value) in [("retention.ms", "\(day)"), ("message.timestamp.type", "LogAppendTime")] {
                topic.settings.append(try .init(name: name, value: value))
            }
            let broker = try #require(nodes[0].node).broker
            try cluster.answer { broker.createTopic(topic, ifNotExists: false, completion: $0) }.get()
            wait(seconds: 2)
            try produce()
            try put("day", .after(milliseconds: day))
        }

        func wait(seconds: UInt64) { cluster.world.run(for: seconds * 1_000_000_000) }

        func restart(_ restarted: [SimulatedNode], ahead offsets: [Int64]) throws {
            for node in restarted { node.stop() }
            for (node, offset) in zip(restarted, offsets) {
                node.setWallClock(aheadMilliseconds: offset)
                try node.start()
            }
        }

        func ledPartitions(of node: SimulatedNode) -> [Partition] {
            (node.node?.topics.partitions ?? []).filter { node.node?.statuses.status(of: $0.group)?.role == .leader }
        }

        var recordCount: UInt64 { nodes.flatMap(ledPartitions).reduce(0) { $0 + $1.highWatermark - $1.logStartOffset } }

        /// Appends a record to each partition, and returns how far the append times are from the true time at most.
        @discardableResult func produce() throws -> UInt64 {
            var batch = RecordBatch()
            batch.append(key: nil, value: [1], timestamp: 1)
            var error: UInt64 = 0
            for node in nodes {
                for number in ledPartitions(of: node).map(\.number) {
                    let broker = try #require(node.node).broker
                    let receipt = try cluster.answer {
                        broker.produce(
                            topic: "t", partition: number, batch: batch.encoded(), acks: .quorum, completion: $0)
                    }.get()
                    error = max(error, try (#require(receipt.appendTime) - cluster.date).magnitude)
                }
            }
            return error
        }

        @discardableResult func perform(_ step: TransactionStep, on node: SimulatedNode?) throws -> KeyspaceAnswer {
            let keys = try #require((node ?? cluster.leader)?.node).keyValue
            let request = KeyspaceRequest.transaction(KeyTransaction(then: [step]))
            return try cluster.answer {
                keys.perform(request, completion: $0)
            }
            .get()
        }

        /// Returns how far the entry's stamp is from the true time.
        @discardableResult func put(_ key: String, _ expiry: KeyExpiry) throws -> UInt64 {
            let put = KeyPut(key: Array(key.utf8), value: [1], expiry: expiry, returnsPrevious: true)
            return try (perform(.put(put), on: nil).now - cluster.date).magnitude
        }

        func has(_ key: String, on node: SimulatedNode? = nil) throws -> Bool {
            let keys = try #require((node ?? cluster.leader)?.node).keyValue
            return try cluster.answer { keys.get(key: Array(key.utf8), consistency: .linearizable, completion: $0) }
                .get() != nil
        }
    }

    @Test(arguments: [month, -month]) func aNodeThatStartsWithAWrongClockLeadsNothing(offset: Int64) throws {
        let run = try Run(seed: 1)
        let wrong = run.nodes[2]
        try run.restart([wrong], ahead: [offset])
        run.wait(seconds: 3)
        wrong.post(.run { [id = wrong.member.id] in _ = $0.requestTransfer(of: nil, to: id) }, lane: .control)
        // Longer than a partition waits for its preferred leader.
        run.wait(seconds: 20)
        #expect(run.cluster.leader !== wrong && run.ledPartitions(of: wrong).isEmpty)
        #expect(try run.recordCount == 3 && run.has("day", on: wrong))
        #expect(wrong.reports.texts(of: .clockSkew).count { $0.contains("disagrees with the majority") } == 1)
        wrong.setWallClock(aheadMilliseconds: 0)
        run.wait(seconds: 15)
        #expect(run.ledPartitions(of: wrong).count == 1)
    }

    @Test(arguments: [month, -month]) func aLeaderWhoseClockJumpsStampsTheOldTimeAndHandsOver(offset: Int64) throws {
        let run = try Run(seed: 2)
        let wrong = try run.leader
        wrong.setWallClock(aheadMilliseconds: offset)
        #expect(try run.produce() < 200)
        wrong.setWallClock(aheadMilliseconds: 2 * offset)
        #expect(try run.put("new", .after(milliseconds: Self.day)) < 200)
        run.wait(seconds: 7)
        #expect(run.cluster.leader !== wrong && run.ledPartitions(of: wrong).isEmpty)
        #expect(try run.recordCount == 6 && run.has("day") && run.has("new"))
    }

    @Test(arguments: [month, -month]) func aClockThatIsSetRightHoldsNoExpiryBack(offset: Int64) throws {
        let run = try Run(seed: 2)
        let wrong = run.followers[0]
        wrong.setWallClock(aheadMilliseconds: offset)
        run.wait(seconds: 3)
        run.cluster.isolated = [wrong.member.id]
        wrong.setWallClock(aheadMilliseconds: 0)
        #expect(!run.cluster.world.run(for: 2_000_000_000) { !wrong.knowsTrueTime })
    }

    @Test(arguments: [month, -month]) func theOnlyReplicaAgesByTheTimeOfTheMajority(offset: Int64) throws {
        let run = try Run(seed: 3, replicas: 1)
        try run.restart([run.nodes[2]], ahead: [offset])
        run.wait(seconds: 12)
        #expect(run.ledPartitions(of: run.nodes[2]).count == 1)
        #expect(try run.produce() < 200 && run.recordCount == 6)
        run.cluster.skippedMilliseconds += 2 * Self.day
        run.wait(seconds: 12)
        #expect(run.recordCount == 0)
    }

    @Test func aFollowerWhoseClockIsBehindShowsNoExpiredKey() throws {
        let run = try Run(seed: 4)
        let follower = run.followers[0]
        follower.setWallClock(aheadMilliseconds: -Self.month)
        run.wait(seconds: 2)
        try run.put("short", .after(milliseconds: 20))
        run.cluster.world.run(for: 25_000_000)
        #expect(try !run.has("short", on: follower))
    }

    @Test(arguments: [[0, month, -month], [month, 2 * month, 3 * month], [0, -month, -2 * month]])
    func clocksThatAllDifferHoldExpiryBack(offsets: [Int64]) throws {
        let run = try Run(seed: 5)
        try run.put("short", .after(milliseconds: 1000))
        try run.restart(run.nodes, ahead: offsets)
        run.wait(seconds: 15)
        let elections = run.nodes.map { $0.counters?.leaderships.load(ordering: .relaxed) }
        try run.put("new", .after(milliseconds: Self.day))
        try run.put("dated", .at(unixMilliseconds: run.cluster.date + Self.day))
        try run.produce()
        run.wait(seconds: 15)
        #expect(run.nodes.map { $0.counters?.leaderships.load(ordering: .relaxed) } == elections)
        for node in run.nodes {
            #expect(try run.has("day", on: node) && run.has("short", on: node))
            #expect(node.reports.texts(of: .clockSkew).count { $0.contains("no majority") } == 1)
        }
        for node in run.nodes { node.setWallClock(aheadMilliseconds: 0) }
        run.wait(seconds: 7)
        #expect(
            try run.recordCount == 6 && ["day", "new", "dated"].allSatisfy { try run.has($0) } && !run.has("short"))
    }

    @Test func beforeTheFeatureLevelTheEarliestClockStamps() throws {
        let run = try Run(seed: 6, level: FeatureLevel.heldExpiry - 1)
        try run.restart(run.nodes, ahead: [Self.month, 0, 2 * Self.month])
        run.wait(seconds: 7)
        #expect(try run.put("new", .after(milliseconds: Self.day)) < 200)
        #expect(try run.recordCount == 3 && run.has("day"))
    }

    @Test func twoClocksOfThreeAreEnough() throws {
        let run = try Run(seed: 7)
        try run.put("short", .after(milliseconds: 1000))
        run.nodes[2].crash()
        try run.restart(Array(run.nodes[..<2]), ahead: [0, 300])
        run.cluster.skippedMilliseconds += 2 * Self.day
        run.wait(seconds: 12)
        #expect(try run.recordCount == 0 && !run.has("short"))
    }

    @Test(arguments: [month, -month]) func aWrongLeaderWithOnePeerStampsThatPeersTime(offset: Int64) throws {
        let run = try Run(seed: 8)
        let wrong = run.nodes[2]
        run.nodes[1].crash()
        try run.restart([wrong], ahead: [offset])
        run.wait(seconds: 3)
        // A leader whose disk hangs resigns, whoever is left.
        run.nodes[0].diskStalledUntil = run.cluster.world.now + 800_000_000
        run.nodes[0].node?.keyValue.put(key: [1], value: [1]) { _ in }
        run.wait(seconds: 7)
        #expect(run.cluster.leader === wrong)
        #expect(try run.put("new", .after(milliseconds: Self.day)) < 200)
        #expect(try run.recordCount == 3 && run.has("day"))
    }

    @Test func clocksThatAreWrongOneAfterTheOtherFormNoMajority() throws {
        let run = try Run(seed: 9)
        let (first, second) = (run.followers[0], run.followers[1])
        first.setWallClock(aheadMilliseconds: Self.month)
        run.wait(seconds: 3)
        first.crash()
        run.wait(seconds: 1)
        second.setWallClock(aheadMilliseconds: Self.month)
        run.wait(seconds: 12)
        #expect(try run.recordCount == 3 && run.has("day"))
    }

    @Test func clocksThatAreSetTogetherAreFollowed() throws {
        let run = try Run(seed: 10)
        for node in run.nodes { node.setWallClock(aheadMilliseconds: Self.month) }
        run.wait(seconds: 12)
        #expect(try run.recordCount == 0 && !run.has("day"))
    }
}
