// Moves keep their pace and need only a majority, and every node tells the truth about them.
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

@Suite(.shared) struct MoveSimulationTests {
    private static let second: UInt64 = 1_000_000_000

    private struct Scene {
        let cluster: SimulatedCluster
        var world: SimulatedWorld { cluster.world }

        /// A topic `t` with the given nodes, by their numbers from 1, for each partition.
        init(seed: UInt64, nodes: Int, replicas: [[Int]]) throws {
            cluster = try SimulatedCluster(seed: seed, size: nodes)
            world.run(for: 4 * second)
            var topic = NewTopic(name: "t", partitions: UInt32(replicas.count))
            topic.replicas = replicas.map { $0.map { "node\($0)" } }
            try cluster.answer { try? broker(1).createTopic(topic, ifNotExists: false, completion: $0) }.get()
            world.run(for: second)
        }

        func broker(_ node: Int) throws -> ReplicatedBroker { try #require(cluster.nodes[node - 1].node).broker }

        func partitions(at node: Int, of topic: String = "t") throws -> [PartitionDescription] {
            try #require(broker(node).describe().topics.first { $0.name == topic }).partitions
        }

        func batch(of bytes: Int) -> [UInt8] {
            var batch = RecordBatch()
            batch.append(key: nil, value: [UInt8](repeating: 7, count: bytes), timestamp: 1)
            return batch.encoded()
        }

        func fill(_ partition: UInt32, at node: Int, batches: Int, of bytes: Int) throws {
            let (broker, batch) = (try broker(node), batch(of: bytes))
            let answers = try cluster.answers(to: batches) {
                broker.produce(topic: "t", partition: partition, batch: batch, acks: .quorum, completion: $1)
            }
            for answer in answers { _ = try answer.get() }
        }

        func move(_ places: [[Int]], through node: Int = 1) throws {
            let wanted = places.enumerated().map { (UInt32($0), Optional($1.map { "node\($0)" })) }
            let broker = try broker(node)
            let refusals = try cluster.answer {
                broker.reassign(Dictionary(uniqueKeysWithValues: wanted), of: "t", keepsFactor: false, completion: $0)
            }
            #expect(try refusals.get().isEmpty)
        }

        func throttle(to rate: UInt64?) throws {
            let broker = try broker(1)
            try cluster.answer { broker.throttleMoves(to: rate, completion: $0) }.get()
        }

        func progress(at node: Int) throws -> MoveProgress {
            let administration = try #require(cluster.nodes[node - 1].node).administration
            return try cluster.answer { administration.overview(completion: $0) }.get().moves
        }

        var isSettled: Bool {
            cluster.nodes.allSatisfy { $0.node?.topics.record("t")?.partitions.contains(where: \.isMoving) != true }
        }

        /// Runs the world, and returns the bytes of entries and snapshots on the links that `counts` picks.
        func copiedBytes(in duration: UInt64, where counts: @escaping (_ from: Int, _ to: Int) -> Bool) -> Int {
            var bytes = 0
            let numbers = Dictionary(uniqueKeysWithValues: cluster.nodes.enumerated().map { ($1.member.id, $0 + 1) })
            cluster.admits = { messages, lane, from, to in
                if lane != .control, counts(numbers[from] ?? 0, numbers[to] ?? 0) { bytes += messages.count }
                return true
            }
            world.run(for: duration)
            cluster.admits = { _, _, _, _ in true }
            return bytes
        }
    }

    /// Small batches would fit into the few bytes that a follower may always have in flight.
    @Test(arguments: [1000, 30_000])
    func aNodeReceivesAtTheRateFromAllSendersTogether(batchBytes: Int) throws {
        let scene = try Scene(seed: 1, nodes: 4, replicas: [[1], [2], [3]])
        for node in 1...3 { try scene.fill(UInt32(node - 1), at: node, batches: 900_000 / batchBytes, of: batchBytes) }
        try scene.throttle(to: 100_000)
        try scene.move([[1, 4], [2, 4], [3, 4]])
        #expect((850_000...1_200_000).contains(scene.copiedBytes(in: 10 * Self.second) { $1 == 4 }))
        let progress = try scene.progress(at: 4)
        // With their headers the batches have 2.7 to 3.3 MB, of which 1 MB is copied. The report takes 2 s.
        #expect(progress.count == 3 && (19...25).contains(progress.secondsLeft(at: 100_000)), "\(progress)")
        try scene.throttle(to: nil)
        #expect(scene.world.run(for: 5 * Self.second) { scene.isSettled })
    }

    @Test func aNodeSendsAtTheRateToAllReceiversTogether() throws {
        let scene = try Scene(seed: 2, nodes: 3, replicas: [[1]])
        try scene.fill(0, at: 1, batches: 100, of: 10_000)
        try scene.throttle(to: 100_000)
        try scene.move([[1, 2, 3]])
        #expect((850_000...1_200_000).contains(scene.copiedBytes(in: 10 * Self.second) { from, _ in from == 1 }))
    }

    @Test func movesGiveWayToABusyNodeUnlessTheyHaveARate() throws {
        let scene = try Scene(seed: 11, nodes: 2, replicas: Array(repeating: [1], count: 80))
        func runBusy(seconds: Int) {
            for _ in 0..<seconds * 2 {
                scene.cluster.nodes[0].pausedUntil = scene.world.now + 40_000_000
                scene.world.run(for: Self.second / 2)
            }
        }
        runBusy(seconds: 1)
        try scene.move(Array(repeating: [1, 2], count: 80))
        runBusy(seconds: 15)
        let progress = try scene.progress(at: 2)
        #expect((40...50).contains(progress.count), "\(progress)")
        #expect((15...30).contains(progress.secondsLeft(at: MoveProgress.usualRate)), "\(progress)")
        try scene.throttle(to: 1 << 20)
        #expect(try scene.progress(at: 1).secondsLeft(at: 1 << 20) < 10)
        runBusy(seconds: 6)
        #expect(scene.isSettled)
    }

    @Test(arguments: [false, true]) func aBusyNodeHandsOverFourPartitionsASecond(isBusy: Bool) throws {
        let scene = try Scene(seed: 14, nodes: 2, replicas: Array(repeating: [1, 2], count: 60))
        try scene.throttle(to: 1 << 30)
        scene.world.run(for: 10 * Self.second)
        for step in 0..<12 {
            if isBusy { scene.cluster.nodes[0].pausedUntil = scene.world.now + 40_000_000 }
            if step == 2 { try scene.move(Array(repeating: [2, 1], count: 60)) }
            scene.world.run(for: Self.second / 2)
        }
        let handed = try scene.partitions(at: 2).count(where: \.isLedHere)
        #expect((isBusy ? 16...24 : 60...60).contains(handed))
    }

    @Test func movesPauseWhileWritesAreSlowWhateverTheirRate() throws {
        let scene = try Scene(seed: 12, nodes: 3, replicas: Array(repeating: [1, 2], count: 120))
        try scene.throttle(to: 1 << 30)
        let usual = (scene.cluster.delayMin, scene.cluster.delayMax)
        (scene.cluster.delayMin, scene.cluster.delayMax) = (150_000_000, 152_000_000)
        try scene.move(Array(repeating: [1, 2, 3], count: 120))
        scene.world.run(for: 20 * Self.second)
        // Four partitions are filled at a time, and each such round is followed by a pause of 2 s.
        let progress = try scene.progress(at: 3)
        #expect((85..<120).contains(progress.count), "\(progress)")
        (scene.cluster.delayMin, scene.cluster.delayMax) = usual
        #expect(scene.world.run(for: 15 * Self.second) { scene.isSettled })
    }

    @Test func aSnapshotKeepsTheRateToo() throws {
        let snapshots = SnapshotSettings.small
        snapshots.bytesPerSecond.value = 1 << 30
        let cluster = try SimulatedCluster(seed: 4, snapshots: snapshots)
        cluster.world.run(for: 3 * Self.second)
        let leader = try #require(cluster.leader?.node)
        for number in 0..<300 {
            let value = (0..<1000).map { _ in UInt8.random(in: 0...255, using: &cluster.world.random) }
            leader.keyValue.put(key: Array("key\(number)".utf8), value: value) { _ in }
            cluster.world.run(for: 30_000_000)
        }
        try #require(leader.statuses.status(of: .keyValue)?.firstIndex ?? 0 > 1)
        try cluster.answer { leader.broker.throttleMoves(to: 20_000, completion: $0) }.get()
        let fourth = try cluster.addNode(named: "node4")
        _ = try cluster.answer { leader.administration.change(.add(fourth.member, .voter), completion: $0) }.get()
        func votes() -> Bool {
            leader.host.groupMemberships.allSatisfy { $0.configuration.voters.contains(fourth.member.id) }
        }
        #expect(!cluster.world.run(for: 10 * Self.second, until: votes))
        #expect(cluster.world.run(for: 20 * Self.second, until: votes))
    }

    @Test func aPartitionThatGrowsFasterThanTheRateFinishesItsMove() throws {
        let scene = try Scene(seed: 3, nodes: 2, replicas: [[1]])
        try scene.fill(0, at: 1, batches: 20, of: 5000)
        try scene.throttle(to: 20_000)
        try scene.move([[1, 2]])
        let end = scene.world.now + 10 * Self.second
        while !scene.isSettled, scene.world.now < end {
            try scene.fill(0, at: 1, batches: 1, of: 5000)
            scene.world.run(for: 50_000_000)
        }
        #expect(scene.isSettled)
    }

    @Test func aVoterCatchesUpWhateverTheRate() throws {
        let scene = try Scene(seed: 4, nodes: 3, replicas: [[1, 2, 3]])
        try scene.throttle(to: 1)
        scene.cluster.nodes[2].crash()
        try scene.fill(0, at: 1, batches: 50, of: 10_000)
        scene.world.run(for: 2 * Self.second)
        #expect(try scene.partitions(at: 2)[0].inSync == ["node1", "node2"])
        try scene.cluster.nodes[2].start()
        scene.world.run(for: 4 * Self.second)
        #expect(try scene.partitions(at: 2)[0].inSync == ["node1", "node2", "node3"])
    }

    @Test func aMoveEndsWhileAReplicaThatStaysIsDown() throws {
        let scene = try Scene(seed: 5, nodes: 4, replicas: [[2, 1, 4]])
        try scene.fill(0, at: 2, batches: 5, of: 100)
        scene.cluster.nodes[3].crash()
        scene.world.run(for: Self.second)
        try scene.move([[2, 3, 4]])
        #expect(scene.world.run(for: 5 * Self.second) { scene.isSettled })
        // The node that was down has never heard of the new replica, whose vote it needs now.
        scene.cluster.nodes[1].crash()
        try scene.cluster.nodes[3].start()
        scene.world.run(for: 5 * Self.second)
        let partition = try scene.partitions(at: 3)[0]
        #expect(partition.leader != nil && partition.highWatermark == 5)
    }

    @Test func noNodeListsAnUnfinishedCopyAsInSync() throws {
        let scene = try Scene(seed: 6, nodes: 4, replicas: [[1]])
        try scene.fill(0, at: 1, batches: 20, of: 10_000)
        try scene.throttle(to: 1)
        for target in [2, 3] {
            try scene.move([[target]])
            scene.world.run(for: 3 * Self.second)
            for node in 1...4 { #expect(try scene.partitions(at: node)[0].inSync == ["node1"]) }
        }
    }

    @Test func aNodeNamesTheLeaderWhileItsReplicaLeaves() throws {
        let scene = try Scene(seed: 7, nodes: 4, replicas: [[2, 1, 3]])
        try scene.move([[2, 4, 3]])
        for _ in 0..<500 {
            try scene.fill(0, at: 2, batches: 1, of: 10)
            try #require(scene.partitions(at: 1)[0].leader?.name == "node2")
        }
        #expect(scene.isSettled)
    }

    @Test func replicasThatWaitForTheirMovesAreNotShownWithoutALeader() throws {
        let scene = try Scene(seed: 14, nodes: 2, replicas: Array(repeating: [1], count: 12))
        for partition in 0..<UInt32(12) { try scene.fill(partition, at: 1, batches: 10, of: 10_000) }
        try scene.throttle(to: 1024)
        try scene.move(Array(repeating: [1, 2], count: 12))
        scene.world.run(for: 6 * Self.second)
        let administration = try #require(scene.cluster.nodes[1].node).administration
        let groups = try scene.cluster.answer { administration.overview(completion: $0) }.get().groups
        #expect(groups.count > 12 && groups.allSatisfy { $0.leader != nil })
    }

    @Test func newPartitionsAvoidANodeThatIsDownAndTakeWritesOnceAwaited() throws {
        let scene = try Scene(seed: 8, nodes: 3, replicas: [[1]])
        scene.cluster.nodes[2].crash()
        scene.world.run(for: 2 * Self.second)
        let broker = try scene.broker(1)
        for factor in 1...UInt32(3) {
            let topic = NewTopic(name: "new\(factor)", partitions: 3, replicationFactor: factor)
            try scene.cluster.answer { broker.createTopic(topic, ifNotExists: false, completion: $0) }.get()
            try scene.cluster.answer { broker.addPartitions(to: topic.name, count: 6, completion: $0) }.get()
            try scene.cluster.answer { done in
                broker.awaitLeaders(of: [topic.name], withOwnReplicas: true, waitMilliseconds: 9000) {
                    done(.success(()))
                }
            }.get()
            let partitions = try scene.partitions(at: 1, of: topic.name)
            #expect(partitions.count == 6 && partitions.allSatisfy { $0.leader != nil && $0.replicas.count == factor })
        }
    }

    @Test func aNodeWithoutAReplicaNamesASilentLeaderAgainAtOnce() throws {
        let scene = try Scene(seed: 13, nodes: 3, replicas: [[1]])
        // A leader repeats its announcements every 5 s, which could hide the fault once.
        for _ in 0..<3 {
            scene.cluster.nodes[0].pausedUntil = scene.world.now + Self.second / 2
            scene.world.run(for: Self.second * 4 / 10)
            #expect(try scene.partitions(at: 2)[0].isLeaderLost)
            scene.world.run(for: Self.second * 3 / 10)
            #expect(try !scene.partitions(at: 2)[0].isLeaderLost)
        }
    }

    @Test func theRoutesOfAMovingTopicWaitForNoController() throws {
        let scene = try Scene(seed: 15, nodes: 3, replicas: [[1]])
        func isAnsweredAtOnce(_ freshness: RouteFreshness) throws -> Bool {
            let isAnswered = Mutex(false)
            try scene.broker(3).routes(to: ["t"], freshness) { _ in isAnswered.withLock { $0 = true } }
            return isAnswered.withLock { $0 }
        }
        try scene.fill(0, at: 1, batches: 100, of: 10_000)
        try scene.throttle(to: 100_000)
        #expect(try !isAnsweredAtOnce(.preferred))
        try scene.move([[1, 2]])
        scene.world.run(for: Self.second)
        #expect(try isAnsweredAtOnce(.preferred) && !isAnsweredAtOnce(.confirmed))
    }

    @Test func aRemovedNodeReportsNoLossOfTheMajority() throws {
        let cluster = try SimulatedCluster(seed: 13, size: 4)
        cluster.world.run(for: 4 * Self.second)
        let removed = try #require(
            cluster.nodes.first { $0.node?.statuses.all.allSatisfy { $1.role != .leader } == true })
        let node = try #require(removed.node)
        _ = try cluster.answer { node.administration.change(.remove(name: removed.member.name), completion: $0) }.get()
        #expect(cluster.world.run(for: Self.second) { node.broker.describe().members.count == 3 })
        cluster.isolated = [removed.member.id]
        cluster.world.run(for: 5 * Self.second)
        #expect(removed.reports.texts(of: .quorumLost).isEmpty)
    }

    @Test(arguments: [false, true]) func aLeaderYieldsOnlyForALagOfItsOwn(isShared: Bool) throws {
        let cluster = try SimulatedCluster(seed: 9)
        cluster.world.run(for: 6 * Self.second)
        let leader = try #require(cluster.leader)
        for node in cluster.nodes { node.applyTime = node === leader ? 2_500_000_000 : isShared ? 800_000_000 : 0 }
        leader.node?.keyValue.put(key: [1], value: [UInt8](repeating: 1, count: 2 << 20)) { _ in }
        let hasYielded = cluster.world.run(for: 5 * Self.second) { cluster.leader !== leader }
        #expect(hasYielded == !isShared)
    }

    @Test(arguments: [false, true]) func aLeaderYieldsOnlyForASlowDiskOfItsOwn(isShared: Bool) throws {
        let cluster = try SimulatedCluster(seed: 10)
        cluster.world.run(for: 6 * Self.second)
        let leader = try #require(cluster.leader)
        for node in cluster.nodes where isShared || node === leader {
            node.diskStalledUntil = cluster.world.now + 1_500_000_000
        }
        leader.node?.keyValue.put(key: [1], value: [1]) { _ in }
        let hasYielded = cluster.world.run(for: 5 * Self.second) { cluster.leader !== leader }
        #expect(hasYielded == !isShared)
    }
}
