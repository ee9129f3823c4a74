// The repairs that the random runs need, each in a short story of its own.
import Broker
import FileIO
import GroupService
import KeyCalls
import KeyValue
import Raft
import Records
import SegmentedLog
import SimulatedIO
import Storage
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import Cluster
@testable import NodeSimulation

private let second = SimulatedTime.second

@Suite(.shared) struct HealingTests {
    /// Even seeds have an LSM tree, and odd ones a hash log.
    private func cluster(seed: UInt64, size: Int = 3, scrubs: Bool = true) throws -> SimulatedCluster {
        var snapshots = SnapshotSettings.small
        snapshots.scrubPause = 2 * second
        if !scrubs { snapshots.scrubBytesPerSecond.value = 0 }
        if size == 1 { snapshots.logRetainedBytes = 1 << 30 }
        let cluster = try SimulatedCluster(seed: seed, size: size, snapshots: snapshots)
        for node in cluster.nodes { node.maintainSteadily() }
        return cluster
    }

    private func key(_ number: Int) -> [UInt8] { Array("key\(number)".utf8) }

    private func write(_ numbers: Range<Int>, to cluster: SimulatedCluster) throws {
        for number in numbers {
            let value = (0..<1_000).map { _ in UInt8.random(in: 1...255, using: &cluster.world.random) }
            _ = try cluster.ask { $0.keyValue.put(key: key(number), value: value, completion: $1) }
        }
        for node in cluster.nodes { try node.node?.store?.flush() }
    }

    /// Flips a bit in the middle of what the folder's largest file with one of these endings holds.
    private func damage(_ folder: String, _ endings: String..., on node: SimulatedNode) throws {
        let files = try DiskImage(of: folder, on: node.fileSystem).files.filter {
            endings.contains(where: $0.key.hasSuffix)
        }
        let ends = files.map { (end: $0.value.lastIndex { $0 != 0 } ?? 0, path: $0.key) }
        let file = try #require(ends.max { $0 < $1 })
        try node.fileSystem.damage(file.path, at: UInt64(file.end / 2), mask: 1)
    }

    private func damageStore(of node: SimulatedNode) throws {
        try damage("data/node/keyvalue/\(node.cluster.engine.rawValue)", ".sst", ".data", on: node)
    }

    private func hasSaid(_ words: String, _ node: SimulatedNode) -> Bool {
        node.reports.texts(of: .damagedReplica).contains { $0.contains(words) }
    }

    private func expectEqualKeys(_ cluster: SimulatedCluster, count: Int) throws {
        #expect(cluster.world.run(for: 30 * second) { cluster.hasConverged })
        #expect(try Set(cluster.nodes.map { try $0.node?.store?.stateHash() }).count == 1)
        cluster.world.run(for: second)
        for node in cluster.nodes {
            let last = try cluster.answer {
                node.node?.keyValue.get(key: key(count - 1), consistency: .stale, completion: $0)
            }
            #expect(try last.get()?.count == 1_000)
        }
    }

    @Test(arguments: [(2, 3), (3, 3), (2, 1), (3, 1)] as [(UInt64, Int)])
    func theScrubFindsABitInAnUnreadTable(seed: UInt64, size: Int) throws {
        let cluster = try cluster(seed: seed, size: size)
        try write(0..<200, to: cluster)
        cluster.world.run(for: second)
        let damaged = try #require(cluster.leader)
        try damageStore(of: damaged)
        #expect(cluster.world.run(for: 30 * second) { hasSaid(size == 1 ? "made anew" : "is rebuilt", damaged) })
        #expect(hasSaid("the scrub has found damage", damaged))
        try expectEqualKeys(cluster, count: 200)
    }

    @Test(
        arguments: [
            (2, "/CURRENT"), (2, "/MANIFEST-"), (3, "/CHECKPOINT"), (2, "/keyvalue.members"), (2, "/keyvalue.state"),
            (2, "/registry"),
        ] as [(UInt64, String)])
    func aSingleNodeWritesItsSmallFilesAnew(seed: UInt64, name: String) throws {
        let cluster = try cluster(seed: seed, size: 1)
        let node = cluster.nodes[0]
        try write(0..<200, to: cluster)
        cluster.world.run(for: 3 * second)
        let files = try DiskImage(of: "data", on: node.fileSystem).files
        let file = try #require(files.first { $0.key.contains(name) })
        try node.fileSystem.open(file.key, .readWrite).write(bytes: file.value.map { ~$0 }, at: 0)
        cluster.world.run(for: 10 * second)
        #expect(
            node.reports.texts(of: .damagedReplica).map { $0.contains("\(file.key); it is rewritten") } == [true])
        node.crash()
        node.reports.removeAll()
        try node.start()
        try expectEqualKeys(cluster, count: 200)
        #expect(node.reports.texts(of: .damagedReplica) == [])
    }

    @Test(arguments: [2, 3] as [UInt64]) func theScrubNoticesThatAnOpenFileWasDeleted(seed: UInt64) throws {
        let cluster = try cluster(seed: seed)
        try write(0..<200, to: cluster)
        cluster.world.run(for: second)
        let node = cluster.nodes[0]
        let paths = try DiskImage(of: "data/node/keyvalue", on: node.fileSystem).files.keys
        try node.fileSystem.remove(#require(paths.filter { $0.hasSuffix(".sst") || $0.hasSuffix(".data") }.min()))
        #expect(cluster.world.run(for: 30 * second) { hasSaid("is rebuilt", node) })
        try expectEqualKeys(cluster, count: 200)
    }

    @Test func theScrubFindsABitInAnUnreadSegment() throws {
        let run = try records(on: cluster(seed: 2))
        let leader = try run.leader(of: TransactionRun.left)
        let damaged = try #require(run.nodes.first { $0 !== leader })
        try damage("data/events-0", ".log", on: damaged)
        #expect(run.world.run(for: 30 * second) { hasSaid("is rebuilt", damaged) })
        #expect(hasSaid("the scrub has found damage", damaged))
        try run.make(damaged, lead: TransactionRun.left)
        #expect(try run.keys(of: TransactionRun.left).count == 20)
    }

    @Test func aRunningReplicaKnowsItsEndWhateverItsFilesShow() throws {
        let run = try records(on: cluster(seed: 2))
        let leader = try run.leader(of: TransactionRun.left)
        let damaged = try #require(run.nodes.first { $0 !== leader })
        let files = try DiskImage(of: "data/events-0", on: damaged.fileSystem).files
        for path in files.keys where path.hasSuffix(".log") {
            try damaged.fileSystem.open(path, .readWrite).truncate(to: 0)
        }
        #expect(run.world.run(for: 30 * second) { hasSaid("is rebuilt", damaged) })
        #expect(hasSaid("votes only for replicas that have all the entries it had", damaged))
        try run.make(damaged, lead: TransactionRun.left)
        #expect(try run.keys(of: TransactionRun.left).count == 20)
    }

    @Test(arguments: [2, 3] as [UInt64])
    func aLeaderWithADamagedTableLetsAnotherSendTheSnapshot(seed: UInt64) throws {
        let cluster = try cluster(seed: seed, scrubs: false)
        try write(0..<1, to: cluster)
        let away = try #require(cluster.nodes.first { $0 !== cluster.leader })
        away.stop()
        try write(1..<200, to: cluster)
        cluster.world.run(for: second)
        let damaged = try #require(cluster.leader)
        try damageStore(of: damaged)
        try away.start()
        #expect(cluster.world.run(for: 30 * second) { hasSaid("is rebuilt", damaged) })
        #expect(damaged.node?.host.snapshotCounters.failed ?? .max < 5)
        try expectEqualKeys(cluster, count: 200)
    }

    @Test func noReplicaIsGivenUpWhileAnotherIsAway() throws {
        let cluster = try cluster(seed: 2)
        try write(0..<200, to: cluster)
        let followers = cluster.nodes.filter { $0 !== cluster.leader }
        followers[0].stop()
        try damageStore(of: followers[1])
        cluster.world.run(for: 20 * second)
        #expect(hasSaid("the scrub has found damage", followers[1]) && !hasSaid("is rebuilt", followers[1]))
        try followers[0].start()
        #expect(cluster.world.run(for: 30 * second) { hasSaid("is rebuilt", followers[1]) })
        try expectEqualKeys(cluster, count: 200)
    }

    private func records(on cluster: SimulatedCluster) throws -> TransactionRun {
        let run = TransactionRun(on: cluster)
        try run.createTopics()
        for number in 0..<20 { try run.write(["k\(number)"], to: TransactionRun.left) }
        run.world.run(for: 2 * second)
        return run
    }

    private func restart(_ run: TransactionRun, damaging damaged: some Sequence<SimulatedNode>) throws {
        for node in run.nodes { node.stop() }
        for node in damaged { try damage("data/events-0", ".log", on: node) }
        try run.cluster.heal()
    }

    @Test(arguments: 0..<4 as Range<UInt64>) func oneWholeReplicaMendsTwoDamagedOnes(seed: UInt64) throws {
        let run = try records(on: cluster(seed: seed, scrubs: false))
        try restart(run, damaging: run.nodes.dropFirst())
        for node in run.nodes {
            try run.make(node, lead: TransactionRun.left)
            #expect(try run.keys(of: TransactionRun.left).count == 20)
        }
    }

    @Test func aStartWithADamagedLogAsksForNoOperator() throws {
        let cluster = try cluster(seed: 2, scrubs: false)
        _ = try cluster.ask { $0.keyValue.put(key: key(0), value: [1], completion: $1) }
        cluster.world.run(for: 15 * second)
        let damaged = try #require(cluster.nodes.first { $0 !== cluster.leader })
        damaged.stop()
        try damage("data/node/keyvalue/log", ".log", on: damaged)
        try damaged.start()
        cluster.world.run(for: 5 * second)
        #expect(hasSaid("is rebuilt", damaged) && !hasSaid("--accept-loss", damaged))
    }

    /// The bytes are in the partition's name, in a space, and in the cluster's id.
    @Test(arguments: [16, 22, 42] as [UInt64]) func aFlippedBitInEachOwnerFileCostsNoReplica(byte: UInt64) throws {
        let run = try records(on: cluster(seed: 2, scrubs: false))
        let before = try run.nodes[0].fileSystem.readFile("data/events-0/owner")
        for node in run.nodes {
            node.stop()
            try node.fileSystem.damage("data/events-0/owner", at: byte, mask: 4)
        }
        try run.cluster.heal()
        #expect(try run.keys(of: TransactionRun.left).count == 20)
        #expect(run.nodes.flatMap { $0.reports.texts(of: .damagedReplica) } == [])
        #expect(try run.nodes.allSatisfy { try $0.fileSystem.readFile("data/events-0/owner") == before })
    }

    @Test func aTornOwnerFileCostsNoReplica() throws {
        let run = try records(on: cluster(seed: 2, scrubs: false))
        let node = run.nodes[0]
        node.stop()
        try node.fileSystem.open("data/events-0/owner", .readWrite).write(bytes: [0, 0, 0, 0], at: 24)
        try node.start()
        try run.make(node, lead: TransactionRun.left)
        #expect(node.reports.texts(of: .damagedReplica) == [])
        #expect(try node.fileSystem.readFile("data/events-0/owner", bytesMax: 4096)?.contains(0) == false)
    }

    @Test func onlyTheOperatorLetsAReplicaLeadThatLacksRecords() throws {
        let run = try records(on: cluster(seed: 2, scrubs: false))
        let (lagging, damaged) = (run.nodes[0], run.nodes[1])
        lagging.stop()
        try run.write(["lost"], to: TransactionRun.left)
        try restart(run, damaging: run.nodes.dropFirst())
        #expect(!run.world.run(for: 15 * second) { run.findLeader(of: TransactionRun.left) != nil })
        #expect(hasSaid("Server storage repair --rebuild events-0 --data data", damaged))
        #expect(try run.nodes.allSatisfy { try !$0.fileSystem.exists("data/events-0~damaged-1") })

        #expect(try giveUp("events-0", on: damaged) == ["data/events-0~damaged-1"])
        #expect(!run.world.run(for: 15 * second) { run.findLeader(of: TransactionRun.left) != nil })
        #expect(hasSaid("Server storage repair --accept-loss events-0 --data data", damaged))

        for node in [lagging, damaged] {
            node.stop()
            let hasLost = try GroupRepair.acceptLoss(ofRebuilt: "events-0", in: "data", fileSystem: node.fileSystem)
            #expect(hasLost == (node === damaged))
            try node.start()
        }
        #expect(try run.keys(of: TransactionRun.left).count == 20)
    }

    /// A store's files cover no entry after its last command, so this log can't be trimmed.
    private func clusterWithoutCommands(size: Int) throws -> SimulatedCluster {
        let cluster = try cluster(seed: 2, size: size)
        try write(0..<1, to: cluster)
        for node in cluster.nodes { node.stop() }
        try cluster.heal()
        try #require(cluster.world.run(for: 10 * second) { cluster.hasConverged })
        cluster.world.run(for: second)
        return cluster
    }

    @Test func aLogThatCanBeReadAgainCostsNoReplica() throws {
        let cluster = try clusterWithoutCommands(size: 3)
        let node = cluster.nodes[0]
        node.fileSystem.failReads(.max, pathSuffixes: [".log"])
        func hasSuspectedKeys() -> Bool { hasSaid("keyvalue: the scrub has found damage", node) }
        try #require(cluster.world.run(for: 20 * second, until: hasSuspectedKeys))
        node.fileSystem.failReads(0)
        cluster.world.run(for: 20 * second)
        #expect(!hasSaid("is rebuilt", node))
        #expect(node.node?.host.groups[.keyValue]?.snapshots?.isLogDamaged == false)
    }

    @Test func aSingleNodeNamesTheRepairOfALogThatItCannotTrim() throws {
        let cluster = try clusterWithoutCommands(size: 1)
        let node = cluster.nodes[0]
        let files = try DiskImage(of: "data/node/keyvalue/log", on: node.fileSystem).files
        let (path, bytes) = try #require(files.filter { $0.key.hasSuffix(".log") }.max { $0.key < $1.key })
        let end = try #require(bytes.lastIndex { $0 != 0 })
        // A sync marker follows the last entry.
        try node.fileSystem.damage(path, at: UInt64(end - FrameHeader.byteCount - 4), mask: 1)
        cluster.world.run(for: 20 * second)
        #expect(node.advice.drain().map(\.message) == [Advice(replica: "keyvalue", remedy: .acceptLoss)])
        node.stop()
        _ = try GroupRepair.acceptLoss(of: "keyvalue", in: "data", fileSystem: node.fileSystem)
        try node.start()
        try expectEqualKeys(cluster, count: 1)
    }

    @Test func aRebuiltFounderWakesALeaderThatCameLater() throws {
        let run = try records(on: cluster(seed: 2, scrubs: false))
        let grown = NamedPartition(topic: "grown", partition: 0)
        try run.createTopic(grown.topic, replicas: 1)
        let founder = try run.leader(of: grown)
        let others = run.nodes.filter { $0 !== founder }
        try run.place(grown, on: others + [founder])
        try run.make(others[0], lead: grown)
        try run.write(["k"], to: grown)
        run.world.run(for: 10 * second)
        let group = try #require(run.group(of: grown, on: founder))
        try #require(others[0].node?.host.groups[group]?.core.isAsleep == true)
        founder.post(.run { $0.reopen(group, .rebuilt, because: "the test says so") }, lane: .control)
        run.world.run(for: 5 * second)
        #expect(hasSaid("is rebuilt", founder))
        #expect(run.status(of: grown, on: founder)?.lastIndex == run.status(of: grown, on: others[0])?.lastIndex)
    }

    private func giveUp(_ name: String, on node: SimulatedNode) throws -> [String] {
        node.stop()
        let kept = try GroupRepair.giveUp(name, of: node.formed, in: "data", fileSystem: node.fileSystem)
        try node.start()
        return kept
    }

    @Test func theOperatorRebuildsAnyReplicaThatHasPeers() throws {
        let run = try records(on: cluster(seed: 2))
        try write(0..<200, to: run.cluster)
        let node = run.nodes[0]
        #expect(try giveUp("events-0", on: node) == ["data/events-0~damaged-1"])
        #expect(try giveUp("keyvalue", on: node).count == 2)
        #expect(try giveUp("controller", on: node).count == 1)
        try expectEqualKeys(run.cluster, count: 200)
        try run.make(node, lead: TransactionRun.left)
        #expect(try run.keys(of: TransactionRun.left).count == 20)
        #expect(throws: NodeError.self) { try giveUp("events-9", on: node) }

        let single = try cluster(seed: 2, size: 1)
        try write(0..<1, to: single)
        #expect(throws: NodeError.self) { try giveUp("keyvalue", on: single.nodes[0]) }
        try single.heal()
        try expectEqualKeys(single, count: 1)
    }

    @Test(arguments: [2, 3] as [UInt64]) func aDamagedLeaderOfOlderReplicasNamesTheWayOut(seed: UInt64) throws {
        let cluster = try cluster(seed: seed, scrubs: false)
        let (old, damaged, empty) = (cluster.nodes[0], cluster.nodes[1], cluster.nodes[2])
        try write(0..<10, to: cluster)
        cluster.world.run(for: second)
        old.stop()
        try write(10..<200, to: cluster)
        cluster.world.run(for: second)
        try damageStore(of: damaged)
        _ = try giveUp("keyvalue", on: empty)
        cluster.world.run(for: 15 * second)
        #expect(!hasSaid("--rebuild", damaged), "the node that is away may be whole and current")
        try old.start()
        cluster.world.run(for: 15 * second)
        #expect(hasSaid("Server storage repair --rebuild keyvalue --data data", damaged))

        _ = try giveUp("keyvalue", on: damaged)
        #expect(try giveUp("keyvalue", on: damaged) == [], "a second time changes nothing")
        #expect(!cluster.world.run(for: 15 * second) { cluster.leader != nil })
        #expect(hasSaid("--accept-loss keyvalue", damaged))
        damaged.stop()
        #expect(try GroupRepair.acceptLoss(ofRebuilt: "keyvalue", in: "data", fileSystem: damaged.fileSystem))
        try damaged.start()
        try expectEqualKeys(cluster, count: 10)
    }

    @Test func aReplicaThatReturnsAfterAnAcceptedLossIsRebuilt() throws {
        let cluster = try cluster(seed: 2, scrubs: false)
        let (old, emptied, ahead) = (cluster.nodes[0], cluster.nodes[1], cluster.nodes[2])
        try write(0..<10, to: cluster)
        cluster.world.run(for: second)
        old.stop()
        try write(10..<15, to: cluster)
        cluster.world.run(for: second)
        cluster.isolated = [ahead.member.id]
        let copies = try giveUp("keyvalue", on: emptied)
        emptied.stop()
        // The repair would put them back, and lose nothing.
        for copy in copies { try DiskImage.delete(copy, on: emptied.fileSystem) }
        #expect(try GroupRepair.acceptLoss(ofRebuilt: "keyvalue", in: "data", fileSystem: emptied.fileSystem))
        for node in [old, emptied] { try node.start() }
        cluster.world.run(for: 5 * second)
        try cluster.heal()
        #expect(cluster.world.run(for: 30 * second) { hasSaid("is rebuilt", ahead) })
        #expect(hasSaid("acknowledged writes are lost", ahead))
        try expectEqualKeys(cluster, count: 10)
    }

    @Test func aNewcomerWithAFullDiskCostsNoMajority() throws {
        let cluster = try cluster(seed: 2, size: 1)
        try write(0..<1, to: cluster)
        let (first, added) = (cluster.nodes[0], try cluster.addNode(named: "added", diskBytes: 8 << 20))
        let space = try #require(try added.fileSystem.space(at: ""))
        try added.fileSystem.open("other", .create).truncate(to: space.freeBytes - space.reserveBytes * 9 / 10)
        cluster.world.run(for: second)
        first.node?.administration.change(.add(added.member, .voter)) { _ in }
        cluster.world.run(for: 5 * second)
        _ = try cluster.answer { first.node?.keyValue.put(key: [1], value: [1], completion: $0) }.get()
        try added.fileSystem.remove("other")
        cluster.world.run(for: 5 * second)
        #expect(first.node?.host.groupMemberships.map(\.configuration.voters.count) == [2, 2])
    }

    @Test func membersWarnWhileTheirClocksDiffer() throws {
        let cluster = try cluster(seed: 2)
        func skew() -> UInt64? { cluster.nodes[0].counters?.clockSkewMilliseconds.load(ordering: .relaxed) }
        cluster.world.run(for: 3 * second)
        #expect(cluster.nodes.allSatisfy { $0.reports.texts(of: .clockSkew).isEmpty })
        cluster.nodes[2].setWallClock(aheadMilliseconds: 60_500)
        cluster.world.run(for: 3 * second)
        #expect(cluster.nodes[0].reports.texts(of: .clockSkew).map { $0.contains("node3 is 60 s ahead") } == [true])
        #expect(cluster.nodes[2].reports.texts(of: .clockSkew).count { $0.contains("60 s behind") } == 2)
        #expect(skew() ?? 0 > 60_000)
        cluster.nodes[2].setWallClock(aheadMilliseconds: 0)
        cluster.world.run(for: 3 * second)
        #expect(skew() ?? .max < 10)
    }
}
