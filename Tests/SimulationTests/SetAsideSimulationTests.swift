// The operator's commands and the folders that were set aside. A repair uses such a copy while it has more than the
// replica's new files, and never once it is stale.
import Broker
import Cluster
import FileIO
import KeyValue
import Raft
import SegmentedLog
import SimulatedIO
import Storage
import StrataNode
import SuiteTraits
import Testing

@testable import NodeSimulation

@Suite(.shared) struct SetAsideSimulationTests {
    private let allOffsets = Array(0..<RepairRun.recordCount)

    /// Makes the copies look like those of version 0.19: no members, and other numbers for a store than for its log.
    private func age(_ copies: [String], on node: SimulatedNode) throws {
        for copy in copies { try DiskImage.delete("\(copy)/members", on: node.fileSystem) }
        guard copies.count == 2 else { return }
        try node.fileSystem.rename(copies[0], to: copies[0].dropLast() + "2")
    }

    private func lostEnd(in folder: String, on node: SimulatedNode) throws -> UInt64? {
        try LostLog.load(from: folder, fileSystem: node.fileSystem)?.index
    }

    // MARK: recover

    @Test(arguments: [(2, false), (3, true)] as [(UInt64, Bool)])
    func aRecoveryUsesEveryCopy(seed: UInt64, isOld: Bool) throws {
        let run = try RepairRun(seed: seed)
        try run.writeKeys()
        try run.createTopic()
        try run.writeRecords()
        try run.commit(7, of: "g")
        try run.writeKeys(3, flushes: false)
        run.stop()
        let node = run.nodes[0]
        let coordinators = try node.fileSystem.list("data").filter { $0.hasPrefix(TopicRecord.consumerGroups) }
        for name in ["controller", "keyvalue", "t-0"] + coordinators {
            let copies = try run.giveUp(name, on: node)
            if isOld { try age(copies, on: node) }
        }
        // It creates its new, empty files.
        try node.start()
        run.pass(seconds: 1)
        let (preview, lines) = try run.recover(node)
        #expect(preview.consumerGroups == ["g"] && preview.damage == [] && preview.lost == [])
        #expect(preview.replicas.first { $0.title == "t-0" }?.nextOffset == UInt64(RepairRun.recordCount))
        #expect(preview.findings == lines && lines.allSatisfy { $0.hasPrefix("KEPT") }, "\(lines)")
        #expect(lines.contains { $0.contains("\(RepairRun.keyLog)~damaged-1") })
        #expect(try run.missingKeys() == [] && run.offsets() == allOffsets && run.committed(by: "g") == 7)
    }

    @Test func aCopyOfAReplicaThatHasCaughtUpIsStale() throws {
        let run = try RepairRun(seed: 2)
        try run.writeKeys()
        let node = run.nodes[0]
        try run.giveUp("keyvalue", on: node)
        try node.start()
        run.pass(seconds: 10)
        node.stop()
        try DiskImage.delete(run.store, on: node.fileSystem)
        let (_, lines) = try run.recover(node)
        #expect(lines.contains { $0.hasPrefix("LOST: entries 1 to") } && !lines.contains { $0.hasPrefix("KEPT") })
        #expect(try run.missingKeys().contains(0))
    }

    @Test func aCopyOfADeletedTopicIsNotUsed() throws {
        let run = try RepairRun(seed: 2)
        try run.createTopic()
        try run.writeRecords()
        let node = run.nodes[0]
        try run.giveUp("t-0", on: node)
        try node.start()
        try run.cluster.ask { $0.broker.deleteTopic("t", completion: $1) }
        run.pass(seconds: 5)
        try run.createTopic()
        try run.writeRecords(2)
        #expect(try run.giveUp("t-0", on: node) == ["data/t-0~damaged-2"])
        try run.recover(node)
        #expect(try run.offsets() == [0, 1])
    }

    // MARK: --accept-loss

    @Test(arguments: [(2, false), (3, true)] as [(UInt64, Bool)])
    func oneCopyBringsBackAGroupThatAllHaveGivenUp(seed: UInt64, isOld: Bool) throws {
        let run = try RepairRun(seed: seed)
        try run.writeKeys()
        try run.createTopic("t", ["flush": "os"])
        try run.writeRecords()
        run.stop()
        let names = ["controller", "keyvalue", "t-0"]
        for node in run.nodes {
            for name in names {
                let copies = try run.giveUp(name, on: node)
                if isOld { try age(copies, on: node) }
            }
        }
        try run.cluster.heal()
        run.pass(seconds: 5)
        #expect(run.cluster.leader == nil)
        for name in names {
            let report = try run.acceptLoss(of: name, on: run.nodes[0])
            #expect(!report.usedCopies.isEmpty && report.recordedIndex == report.lastIndex, "\(name): \(report)")
        }
        try run.cluster.heal()
        #expect(try run.missingKeys() == [] && run.offsets() == allOffsets)
        #expect(run.cluster.world.run(for: 30 * RepairRun.second) { run.cluster.hasConverged })
        #expect(try Set(run.nodes.map { try $0.node?.store?.stateHash() }).count == 1)
    }

    @Test func aCopyThatNamesNoTopicWaitsForItsName() throws {
        let run = try RepairRun(seed: 2)
        try run.createTopic("t", ["flush": "os"])
        try run.writeRecords()
        run.stop()
        for node in run.nodes { try run.giveUp("t-0", on: node) }
        let (node, path) = (run.nodes[0], "data/t-0~damaged-1/owner")
        try DiskImage.delete(path, on: node.fileSystem)
        let lines = try run.acceptLoss(of: "t-0", on: node).findings(about: "t-0")
        #expect(lines.count == 1 && lines[0].hasPrefix("NOT USED: data/t-0~damaged-1 has lost"), "\(lines)")
        let owner = try #require(try run.nodes[1].fileSystem.readFile(path))
        try node.fileSystem.replaceFile(path, with: owner)
        #expect(try run.acceptLoss(of: "t-0", on: node).usedCopies == ["data/t-0~damaged-1"])
        try run.cluster.heal()
        #expect(try run.offsets() == allOffsets)
    }

    @Test func aStoreWithHolesIsLeftToARecovery() throws {
        let run = try RepairRun(seed: 2)
        try run.writeKeys()
        run.stop()
        for (number, node) in run.nodes.enumerated() {
            try run.damage(key: 20 + number, in: run.store, on: node)
            try run.giveUp("keyvalue", on: node)
            let lines = try run.acceptLoss(of: "keyvalue", on: node).lines(about: "keyvalue", in: "data")
            #expect(lines.contains { $0.contains("Server recover --data data") }, "\(lines)")
        }
        try run.cluster.heal()
        run.pass(seconds: 10)
        #expect(run.cluster.leader == nil, "the group goes on without its keys")
        try run.recover(run.nodes[0])
        let missing = try run.missingKeys()
        #expect(missing.contains(20) && missing.count < 10, "\(missing)")
    }

    @Test func aDamagedLogIsPutBackUpToItsDamage() throws {
        let run = try RepairRun(seed: 2)
        try run.createTopic()
        try run.writeRecords()
        run.stop()
        for node in run.nodes {
            try run.damage(run.files(in: "data/t-0", ".log", on: node)[1], on: node)
            try run.giveUp("t-0", on: node)
        }
        let reports = try run.nodes.prefix(2).map { try run.acceptLoss(of: "t-0", on: $0) }
        #expect(reports.allSatisfy { $0.recordedIndex > $0.lastIndex && $0.unusedCopies == ["data/t-0~damaged-1"] })
        try run.cluster.heal()
        let offsets = try run.offsets()
        #expect(offsets.count > 10 && allOffsets.starts(with: offsets), "\(offsets)")
    }

    // MARK: --rebuild

    @Test(arguments: ["flip", "cut", "delete", "store", "members"])
    func aReplicaThatCantBeOpenedIsSetAside(how: String) throws {
        let run = try RepairRun(seed: 2)
        try run.writeKeys()
        try run.writeKeys(3, flushes: false)
        let node = run.nodes[0]
        let last = try #require(node.node?.statuses.status(of: .keyValue)?.lastIndex)
        node.stop()
        let members = "data/node/raft/keyvalue.members"
        switch how {
        case "flip": try run.damage(key: RepairRun.keyCount, in: RepairRun.keyLog, on: node)
        case "cut":
            let segment = try #require(try run.files(in: RepairRun.keyLog, ".log", on: node).last)
            try DiskImage.cut(segment, to: 48, on: node.fileSystem)
        case "delete": try DiskImage.delete(RepairRun.keyLog, on: node.fileSystem)
        case "store": try DiskImage.delete("\(run.store)/CURRENT", on: node.fileSystem)
        default: try run.damage(members, on: node)
        }
        let before = try node.fileSystem.readFile(members)
        #expect(try run.giveUp("keyvalue", on: node).count == (how == "delete" ? 1 : 2))
        #expect(try lostEnd(in: RepairRun.keyLog, on: node) == (["cut", "delete"].contains(how) ? nil : last))
        if how != "delete" { #expect(try node.fileSystem.readFile("\(RepairRun.keyLog)~damaged-1/members") == before) }
        try node.start()
        #expect(run.cluster.world.run(for: 30 * RepairRun.second) { run.cluster.hasConverged })
        #expect(try Set(run.nodes.map { try $0.node?.store?.stateHash() }).count == 1)
    }

    @Test func aHalfRebuiltReplicaIsSetAsideOnlyIfItIsDamagedAgain() throws {
        let run = try RepairRun(seed: 2)
        try run.createTopic()
        try run.writeRecords()
        let node = run.nodes[0]
        let copy = try #require(try run.giveUp("t-0", on: node).first)
        let end = try #require(try lostEnd(in: "data/t-0", on: node))
        // The first segments have arrived again.
        for path in try run.files(in: copy, ".log", on: node).prefix(2) {
            let bytes = try #require(try node.fileSystem.readFile(path))
            try node.fileSystem.replaceFile("data/t-0" + path.dropFirst(copy.count), with: bytes)
        }
        #expect(try run.giveUp("t-0", on: node) == [])
        try run.damage(run.files(in: "data/t-0", ".log", on: node)[0], on: node)
        #expect(try run.giveUp("t-0", on: node) == ["data/t-0~damaged-2"])
        #expect(try lostEnd(in: "data/t-0", on: node) == end)
        try run.recover(node)
        #expect(try run.offsets() == allOffsets, "the older copy has more")
    }
}
