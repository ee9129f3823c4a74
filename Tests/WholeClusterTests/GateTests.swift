// The gate of the steps that give files up. Faults strike several nodes alike, and no node may set anything aside
// without a peer that has checked its own files.
import Base
import Broker
import Cluster
import FileIO
import GroupService
import KeyCalls
import KeyValue
import Raft
import SegmentedLog
import SimulatedIO
import Storage
import StrataNode
import SuiteTraits
import Testing

@testable import NodeSimulation

private let second = SimulatedTime.second

@Suite(.shared) struct GateTests {
    private static let count = 200
    private static let storeFiles = [".sst", ".data"]

    /// A cluster whose keys are in files, and which has just been started, so that its caches are empty. Even seeds
    /// have an LSM tree, and odd ones a hash log.
    private func filled(seed: UInt64, size: Int = 3, keepsLog: Bool = false) throws -> SimulatedCluster {
        var snapshots = SnapshotSettings.small
        snapshots.scrubBytesPerSecond.value = 0
        if keepsLog { snapshots.logRetainedBytes = 1 << 30 }
        let cluster = try SimulatedCluster(seed: seed, size: size, snapshots: snapshots)
        for node in cluster.nodes { node.maintainsAtRandom = false }
        for number in 0..<Self.count {
            _ = try cluster.ask { $0.keyValue.put(key: key(number), value: value(number), completion: $1) }
            if number % 20 == 19 { try settleStores(of: cluster) }
        }
        cluster.world.run(for: second)
        try settleStores(of: cluster)
        for node in cluster.nodes { node.stop() }
        try cluster.heal()
        try #require(cluster.world.run(for: 10 * second) { cluster.hasConverged })
        return cluster
    }

    private func settleStores(of cluster: SimulatedCluster) throws {
        for node in cluster.nodes {
            try node.node?.store?.flush()
            while try node.node?.store?.performMaintenance() == true {}
        }
    }

    private func key(_ number: Int) -> [UInt8] { Array("key\(number)".utf8) }

    /// Random bytes, which no compression hides.
    private func value(_ number: Int) -> [UInt8] {
        var random = SeededRandom(seed: UInt64(number))
        return (0..<1_000).map { _ in UInt8.random(in: 1...255, using: &random) }
    }

    /// Flips a bit of a key's value in the store's files.
    private func damage(key number: Int, on node: SimulatedNode, isBelowCache: Bool = false) throws {
        let files = try DiskImage(of: "data/node/keyvalue/\(node.cluster.engine.rawValue)", on: node.fileSystem).files
        let places = files.compactMap { file in file.value.firstRange(of: value(number)).map { (file.key, $0) } }
        try #require(!places.isEmpty)
        for (path, range) in places {
            try node.fileSystem.damage(
                path, at: UInt64(range.lowerBound + 500), mask: 1, isBelowCache: isBelowCache, mark: 0)
        }
    }

    private func read(key number: Int, at node: SimulatedNode) throws -> Result<[UInt8]?, RequestError> {
        try node.cluster.answer { node.node?.keyValue.get(key: key(number), consistency: .stale, completion: $0) }
    }

    /// Proposes an entry that every replica applies by reading the key.
    private func append(toKey number: Int, in cluster: SimulatedCluster) throws {
        let request = KeyspaceRequest.transaction(KeyTransaction(then: [.append(key: key(number), suffix: [7])]))
        let leader = try #require(cluster.leader?.node)
        leader.keyValue.perform(request) { _ in }
    }

    private func takesWrites(_ cluster: SimulatedCluster) throws -> Bool {
        guard let leader = cluster.leader?.node else { return false }
        return (try? cluster.answer { leader.keyValue.put(key: [0], value: [0], completion: $0) }.get()) != nil
    }

    private func copies(on nodes: [SimulatedNode]) throws -> [String] {
        try nodes.flatMap { node in
            try ["data", "data/node", "data/node/keyvalue"].flatMap(node.fileSystem.list).filter(DamagedFolder.isName)
                .map { "\(node.member.name): \($0)" }
        }
    }

    private func hasSaid(_ words: String, _ node: SimulatedNode) -> Bool {
        node.reports.texts(of: .damagedReplica).contains { $0.contains(words) }
    }

    private func isInOrder(_ cluster: SimulatedCluster) -> Bool {
        cluster.hasConverged
            && cluster.nodes.allSatisfy {
                $0.node?.statuses.outages.isEmpty == true && $0.node?.statuses.all.contains { $0.1.isDamaged } == false
            }
    }

    private func expectAllKeys(_ cluster: SimulatedCluster, appendedTo appended: Int? = nil) throws {
        try #require(cluster.world.run(for: 60 * second) { isInOrder(cluster) })
        cluster.world.run(for: second)
        for node in cluster.nodes {
            for number in 0..<Self.count {
                try #require(try read(key: number, at: node).get() == value(number) + (number == appended ? [7] : []))
            }
        }
        #expect(try takesWrites(cluster))
    }

    // MARK: errors that pass

    @Test(arguments: [2, 3] as [UInt64], [(1, .device), (3, .device), (3, .other)] as [(Int, FileIOError.Reason)])
    func oneFailedReadOnEveryNodeCostsNothing(seed: UInt64, fault: (size: Int, reason: FileIOError.Reason)) throws {
        let cluster = try filled(seed: seed, size: fault.size)
        for node in cluster.nodes { node.fileSystem.failReads(1, reason: fault.reason, pathSuffixes: Self.storeFiles) }
        try append(toKey: 100, in: cluster)
        cluster.world.run(for: 5 * second)
        #expect(cluster.nodes.allSatisfy { !$0.reports.texts(of: .logReadFailed).isEmpty })
        try expectAllKeys(cluster, appendedTo: 100)
        #expect(cluster.nodes.flatMap { $0.reports.texts(of: .damagedReplica) } == [])
        #expect(try copies(on: cluster.nodes) == [])
    }

    @Test(arguments: [2, 3] as [UInt64]) func theMarksGoWhenAnErrorOfAllNodesHasPassed(seed: UInt64) throws {
        let cluster = try filled(seed: seed)
        for node in cluster.nodes { node.fileSystem.failReads(.max, pathSuffixes: Self.storeFiles) }
        try append(toKey: 100, in: cluster)
        cluster.world.run(for: 8 * second)
        #expect(cluster.nodes.allSatisfy { $0.refusal != nil && hasSaid("the scrub has found damage", $0) })
        #expect(try copies(on: cluster.nodes) == [])
        for node in cluster.nodes { node.fileSystem.failReads(0) }
        try expectAllKeys(cluster, appendedTo: 100)
    }

    @Test func readsThatKeepFailingOnWholeFilesNeverAskForALoss() throws {
        let cluster = try filled(seed: 3, size: 1)
        let node = cluster.nodes[0]
        for number in 0..<8 {
            node.fileSystem.failReads(1, pathSuffixes: Self.storeFiles)
            _ = try read(key: 20 * number, at: node)
            cluster.world.run(for: 5 * second)
        }
        cluster.world.run(for: 5 * second)
        #expect(hasSaid("restart this node", node) && !hasSaid("--accept-loss", node))
        try expectAllKeys(cluster)
    }

    @Test func aSingleNodeAdvisesNoLossWhileAnErrorMayPass() throws {
        let cluster = try filled(seed: 2, size: 1)
        let node = cluster.nodes[0]
        node.fileSystem.failReads(.max, pathSuffixes: Self.storeFiles)
        try append(toKey: 100, in: cluster)
        cluster.world.run(for: 5 * second)
        node.fileSystem.failReads(0)
        try expectAllKeys(cluster, appendedTo: 100)
        #expect(hasSaid("the scrub has found damage", node) && !hasSaid("--accept-loss", node))
    }

    @Test func aRestartMendsAReplicaThatAsksForOne() throws {
        let cluster = try filled(seed: 3, size: 1)
        let node = cluster.nodes[0]
        func asksForRestart() -> Bool { node.advice.drain().contains { $0.message.remedy == .restart } }
        for number in 0..<8 {
            node.fileSystem.failReads(1, pathSuffixes: Self.storeFiles)
            _ = try read(key: 20 * number, at: node)
            cluster.world.run(for: 5 * second)
        }
        try #require(cluster.world.run(for: 10 * second) { asksForRestart() })
        try #require(!isInOrder(cluster))
        node.stop()
        try node.start()
        #expect(cluster.world.run(for: 2 * second) { isInOrder(cluster) })
        try expectAllKeys(cluster)
    }

    // MARK: damage on every node

    @Test(arguments: [2, 3] as [UInt64]) func haltedReplicasKeepTheirFilesAndServeStaleReads(seed: UInt64) throws {
        let cluster = try filled(seed: seed)
        for node in cluster.nodes { try damage(key: 100, on: node) }
        try append(toKey: 100, in: cluster)
        cluster.world.run(for: 30 * second)
        #expect(try copies(on: cluster.nodes) == [])
        #expect(try !takesWrites(cluster))
        for node in cluster.nodes {
            #expect(node.refusal?.contains("Server recover --data data") == true, "\(node.refusal ?? "")")
            #expect(try read(key: 7, at: node).get() == value(7))
        }
    }

    @Test(arguments: [2, 3] as [UInt64]) func wholeLogsMendStoresThatAreAllDamaged(seed: UInt64) throws {
        let cluster = try filled(seed: seed, keepsLog: true)
        for node in cluster.nodes { try damage(key: 100, on: node) }
        try append(toKey: 100, in: cluster)
        for node in cluster.nodes { node.maintainSteadily() }
        cluster.world.run(for: 10 * second)
        try expectAllKeys(cluster, appendedTo: 100)
        #expect(cluster.nodes.contains { hasSaid("made anew from the log", $0) })
    }

    @Test(arguments: [2, 3] as [UInt64], [false, true])
    func aLeaderChecksItsDeviceBeforeItLetsAFollowerGo(seed: UInt64, isBelowCache: Bool) throws {
        let cluster = try filled(seed: seed, size: 2)
        let leader = try #require(cluster.leader)
        let follower = try #require(cluster.nodes.first { $0 !== leader })
        try damage(key: 50, on: leader, isBelowCache: isBelowCache)
        try damage(key: 150, on: follower)
        #expect(throws: RequestError.self) { try read(key: 150, at: follower).get() }
        cluster.world.run(for: 30 * second)
        #expect(cluster.nodes.allSatisfy { hasSaid("the scrub has found damage", $0) && hasSaid("Server recover", $0) })
        #expect(try copies(on: cluster.nodes) == [])
        #expect(try takesWrites(cluster))
        #expect(try read(key: 150, at: leader).get() == value(150))
    }

    @Test(arguments: ["data/node/keyvalue/log", "data/node/controller", "data/events-0"])
    func replicasThatAllStayClosedKeepTheirFilesAndOpenOnceTheyAreWhole(folder: String) throws {
        let run = try records(on: SimulatedCluster(seed: 2))
        for node in run.nodes { node.stop() }
        try flipFirstEntry(in: folder, on: run.nodes)
        try run.cluster.heal()
        run.world.run(for: 30 * second)
        #expect(run.nodes.allSatisfy { $0.refusal != nil && hasSaid("Server recover", $0) })
        #expect(try copies(on: run.nodes) == [])
        try flipFirstEntry(in: folder, on: run.nodes)
        #expect(run.world.run(for: 90 * second) { isInOrder(run.cluster) })
        #expect(try run.keys(of: TransactionRun.left).count == 20)
    }

    // MARK: one at a time

    @Test(arguments: [2, 3] as [UInt64], [3, 5]) func damagedFollowersAreRebuiltInTurn(seed: UInt64, size: Int) throws {
        let cluster = try filled(seed: seed, size: size)
        let leader = try #require(cluster.leader)
        let followers = cluster.nodes.filter { $0 !== leader }
        for node in followers {
            try damage(key: 100, on: node)
            node.node?.keyValue.get(key: key(100), consistency: .stale) { _ in }
        }
        let (full, end) = (
            leader.node?.statuses.status(of: .keyValue)?.lastIndex ?? .max, cluster.world.now + 60 * second
        )
        var mostAway = 0
        while cluster.world.now < end, !followers.allSatisfy({ hasSaid("is rebuilt", $0) }) {
            cluster.world.run(for: second / 100)
            mostAway = max(mostAway, followers.count { $0.node?.statuses.status(of: .keyValue)?.lastIndex ?? 0 < full })
        }
        #expect(mostAway == 1)
        try expectAllKeys(cluster)
        #expect(try copies(on: followers).count == 2 * followers.count && copies(on: [leader]) == [])
    }

    @Test func aHaltedFollowerThatCommitsNeedAsksForTheNodeThatIsDown() throws {
        let cluster = try filled(seed: 2)
        let followers = cluster.nodes.filter { $0 !== cluster.leader }
        followers[0].stop()
        try damage(key: 100, on: followers[1])
        try append(toKey: 100, in: cluster)
        cluster.world.run(for: 15 * second)
        #expect(followers[1].refusal?.contains("start all nodes") == true)
        #expect(try takesWrites(cluster) && copies(on: cluster.nodes) == [])
        try followers[0].start()
        try expectAllKeys(cluster, appendedTo: 100)
    }

    @Test func aConsumersFailedReadHasTheLeaderCheckedAndRebuilt() throws {
        let run = try records(on: filled(seed: 2))
        let leader = try run.leader(of: TransactionRun.left)
        leader.fileSystem.failReads(.max, pathSuffixes: ["events-0/00000000000000000000.log"])
        leader.node?.broker.fetch(topic: "events", partition: 0, offset: 0, maxBytes: 1, waitMilliseconds: 0) { _ in }
        #expect(run.world.run(for: 10 * second) { hasSaid("is rebuilt", leader) })
        leader.fileSystem.failReads(0)
        #expect(try run.keys(of: TransactionRun.left).count == 20)
    }

    // MARK: moves

    private func records(on cluster: SimulatedCluster) throws -> TransactionRun {
        let run = TransactionRun(on: cluster)
        try run.createTopics()
        for number in 0..<20 { try run.write(["k\(number)"], to: TransactionRun.left) }
        for number in 0..<3 { _ = try cluster.ask { $0.keyValue.put(key: key(number), value: [1], completion: $1) } }
        run.world.run(for: 2 * second)
        return run
    }

    /// Flips a bit behind the head of a log's first segment. A second call undoes it.
    private func flipFirstEntry(in folder: String, on nodes: [SimulatedNode], isBelowCache: Bool = false) throws {
        for node in nodes {
            let name = try #require(try node.fileSystem.list(folder).first { $0.hasSuffix(".log") })
            try node.fileSystem.damage("\(folder)/\(name)", at: 110, mask: 1, isBelowCache: isBelowCache, mark: 0)
        }
    }

    @Test(arguments: [2, 3]) func aPartitionThatHasMovedHeals(replicas: Int) throws {
        let run = try records(on: SimulatedCluster(seed: 2))
        let (moved, first) = (NamedPartition(topic: "moved", partition: 0), run.nodes[0])
        let topic = NewTopic(name: "moved", partitions: 1, replicationFactor: 1)
        try run.cluster.ask { $0.broker.createTopic(topic, ifNotExists: true, completion: $1) }
        let founder = try run.leader(of: moved)
        let holders = [founder] + run.nodes.filter { $0 !== founder }.prefix(replicas - 1)
        try run.place(moved, on: holders)
        for number in 0..<5 { try run.write(["k\(number)"], to: moved) }
        run.world.run(for: 5 * second)
        for node in run.nodes { node.stop() }
        try flipFirstEntry(in: "data/moved-0", on: [founder])
        for node in replicas == 2 ? run.nodes : Array(holders.prefix(2)) { try node.start() }
        #expect(run.world.run(for: 10 * second) { run.findLeader(of: moved) != nil })
        #expect(try run.offsets(of: moved).highWatermark == 5)
        #expect(hasSaid("is rebuilt", founder) && !hasSaid("Server ", first))
    }

    @Test func aMoveKeepsTheLastWholeReplicaUntilTheOneThatStaysIsMended() throws {
        let run = try records(on: SimulatedCluster(seed: 2))
        let staying = run.nodes[0]
        try run.make(staying, lead: TransactionRun.left)
        try flipFirstEntry(in: "data/events-0", on: [staying], isBelowCache: true)
        try run.place(TransactionRun.left, on: [staying])
        #expect(hasSaid("is rebuilt", staying))
        #expect(staying.fileSystem.flaws(below: "data/events-0") == [])
        #expect(try run.keys(of: TransactionRun.left).count == 20)
    }

    @Test func theTargetOfAMoveMendsVotersThatAreAllDamaged() throws {
        let run = try records(on: SimulatedCluster(seed: 2))
        let (staying, leaving, added) = (run.nodes[0], run.nodes[1], run.nodes[2])
        try run.place(TransactionRun.left, on: [staying, leaving])
        try run.make(staying, lead: TransactionRun.left)
        run.world.run(for: 2 * second)
        try flipFirstEntry(in: "data/events-0", on: [staying, leaving], isBelowCache: true)
        try run.place(TransactionRun.left, on: [staying, added])
        #expect(hasSaid("is rebuilt", staying) && !hasSaid("Server recover", staying))
        #expect(try run.keys(of: TransactionRun.left).count == 20)
    }

    @Test func aNewReplicaThatWaitsForItsLeaderIsNotCalledDamaged() throws {
        let run = try records(on: SimulatedCluster(seed: 2))
        let (holder, added) = (run.nodes[0], run.nodes[1])
        try run.place(TransactionRun.left, on: [holder])
        holder.stop()
        let names = [holder, added].map(\.member.name)
        try run.cluster.ask {
            $0.broker.place(topic: "events", partition: 0, on: names, isDryRun: false, completion: $1)
        }
        run.world.run(for: 30 * second)
        #expect(run.status(of: TransactionRun.left, on: added)?.lastIndex == 0)
        #expect(added.reports.texts(of: .damagedReplica) == [])
    }
}
