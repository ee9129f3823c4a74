// Each test damages a node, reads the remedy in its message, follows it, and gets the data back.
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

@Suite(.shared) struct AdviceSimulationTests {
    private func filled(size: Int) throws -> RepairRun {
        let run = try RepairRun(seed: 2, size: size)
        try run.writeKeys()
        try run.createTopic()
        try run.writeRecords(3)
        return run
    }

    /// Starts a node, expects that it names a remedy, and stops it.
    private func expectAdvice(_ words: String, at node: SimulatedNode) {
        node.reports.removeAll()
        var said: [String]
        do {
            try node.start()
            node.cluster.world.run(for: 3 * RepairRun.second)
            said = node.reports.drain().map(\.text) + [node.refusal ?? ""]
        } catch {
            said = ["\(error)"]
        }
        #expect(said.contains { $0.contains(words) }, "\(said)")
        node.stop()
    }

    private func expectAllData(_ run: RepairRun) throws {
        try run.cluster.heal()
        #expect(try run.missingKeys() == [] && run.offsets() == [0, 1, 2])
    }

    private func file(_ prefix: String, _ ending: String, on node: SimulatedNode) throws -> String {
        let names = try node.fileSystem.list("data/node/raft")
        return "data/node/raft/" + (try #require(names.first { $0.hasPrefix(prefix) && $0.hasSuffix(ending) }))
    }

    @Test(arguments: ["keyvalue", "controller", "t-0"]) func acceptingTheLossOfTermAndVote(name: String) throws {
        let run = try filled(size: 1)
        run.stop()
        let node = run.nodes[0]
        try DiskImage.cut(file(name, ".state", on: node), to: 0, on: node.fileSystem)
        expectAdvice("--accept-loss \(name) --data data", at: node)
        try run.acceptLoss(of: name, on: node)
        try expectAllData(run)
    }

    @Test func acceptingTheLossOfTheMembers() throws {
        let run = try filled(size: 1)
        run.stop()
        let node = run.nodes[0]
        try run.damage(file("keyvalue", ".members", on: node), on: node)
        expectAdvice("--accept-loss keyvalue --data data", at: node)
        try run.acceptLoss(of: "keyvalue", on: node)
        try expectAllData(run)
    }

    @Test(arguments: ["data/node/raft/keyvalue.state", "data/node/raft/registry", RepairRun.keyLog, "data/t-0"])
    func restoringAFile(path: String) throws {
        let run = try filled(size: 1)
        run.stop()
        let node = run.nodes[0]
        let backup = try DiskImage(of: "data", on: node.fileSystem)
        try DiskImage.delete(path, on: node.fileSystem)
        expectAdvice("a backup", at: node)
        try backup.restore(path, on: node.fileSystem)
        try expectAllData(run)
    }

    @Test func writingTheRegistryAnew() throws {
        let run = try filled(size: 1)
        run.stop()
        let node = run.nodes[0]
        try run.damage("data/node/raft/registry", on: node)
        expectAdvice("Server storage repair --registry --data data", at: node)
        #expect(try GroupRegistry.rebuild(directory: "data", fileSystem: node.fileSystem).count == 3)
        try expectAllData(run)
    }

    @Test func movingEachLogBack() throws {
        let run = try filled(size: 1)
        try run.createTopic("u")
        run.stop()
        let node = run.nodes[0]
        func exchange() throws {
            for (from, to) in [("t-0", "x"), ("u-0", "t-0"), ("x", "u-0")] {
                try node.fileSystem.rename("data/\(from)", to: "data/\(to)")
            }
        }
        try exchange()
        expectAdvice("move each log back to its own folder", at: node)
        try exchange()
        try expectAllData(run)
    }

    @Test func replacingAMemberThatHasLostItsVote() throws {
        let run = try filled(size: 3)
        let node = run.nodes[2]
        node.stop()
        try DiskImage.delete("data/node/raft/keyvalue.state", on: node.fileSystem)
        expectAdvice("remove this member from the cluster and add it again with an empty data folder", at: node)
        #expect(throws: NodeError.self) { try run.giveUp("keyvalue", on: node) }
        run.cluster.retire(node)
        let _: UInt64 = try run.cluster.ask { $0.administration.change(.remove(name: "node3"), completion: $1) }
        let added = try run.cluster.addNode(named: "added")
        let _: UInt64 = try run.cluster.ask { $0.administration.change(.add(added.member, .voter), completion: $1) }
        #expect(run.cluster.world.run(for: 30 * RepairRun.second) { run.cluster.hasConverged })
        #expect(try Set(run.nodes.map { try $0.node?.store?.stateHash() }).count == 1)
        try expectAllData(run)
    }

    @Test func rebuildingAReplicaWhoseLossIsNotAccepted() throws {
        let run = try filled(size: 3)
        let node = run.nodes[0]
        node.stop()
        try DiskImage.delete("data/t-0", on: node.fileSystem)
        let error = #expect(throws: NodeError.self) { try run.acceptLoss(of: "t-0", on: node) }
        #expect(error?.description.contains("Server storage repair --rebuild t-0 --data data") == true)
        try run.giveUp("t-0", on: node)
        try expectAllData(run)
        run.pass(seconds: 5)
        let topics = try #require(node.node?.topics)
        #expect(topics.record("t")?.group(of: 0).flatMap(topics.partition)?.highWatermark == 3)
    }

    @Test func assigningAPartitionToTheOnlyReplicaThatHasItsRecords() throws {
        let run = try RepairRun(seed: 2)
        try run.writeKeys()
        let (holder, added) = (run.nodes[0], run.nodes[1])
        func assign(to nodes: [SimulatedNode]) throws {
            let names = nodes.map(\.member.name)
            try run.cluster.ask {
                $0.broker.place(topic: "t", partition: 0, on: names, isDryRun: false, completion: $1)
            }
            run.pass(seconds: 5)
        }
        try run.createTopic()
        try assign(to: [holder])
        try run.writeRecords(3)
        holder.stop()
        try run.damage(file("t-0", ".members", on: holder), on: holder)
        try holder.start()
        try assign(to: [holder, added])
        let error = #expect(throws: NodeError.self) { try run.acceptLoss(of: "t-0", on: holder) }
        #expect(error?.description.contains("assign it to this node alone with Server topics reassign") == true)
        try holder.start()
        try assign(to: [holder])
        try run.acceptLoss(of: "t-0", on: holder)
        try expectAllData(run)
    }

    @Test func movingTheOldestCopyAway() throws {
        let run = try filled(size: 1)
        run.stop()
        let node = run.nodes[0]
        for number in 4...6 { try node.fileSystem.createDirectory("\(run.store)~damaged-\(number)") }
        try DiskImage.delete("\(run.store)/CURRENT", on: node.fileSystem)
        let error = #expect(throws: NodeError.self) { try run.acceptLoss(of: "keyvalue", on: node) }
        #expect(error?.description.contains("move the oldest, \(run.store)~damaged-4, out of") == true)
        try node.fileSystem.rename("\(run.store)~damaged-4", to: "elsewhere")
        #expect(try run.acceptLoss(of: "keyvalue", on: node).kept == ["\(run.store)~damaged-7"])
        try expectAllData(run)
    }
}
