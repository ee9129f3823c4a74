// What an operator sees and may do while a partition's only replica is away. Nothing unknown is shown or stored as
// zero, the last copy is not given up without --force, and a client's text stays text.
import Foundation
import PosixIO
import SegmentedLog
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct OperatorCommandTests {
        private func run(_ line: String, at node: TestNode) throws -> ProgramResult {
            let port = line.hasPrefix("cluster") ? node.http : node.grpc
            return try Program.shell("Server \(line) --endpoint :\(port)", folder: node.folder)
        }

        /// Repeats a command until it succeeds, and returns what it printed.
        @discardableResult
        private func output(_ line: String, at node: TestNode) throws -> String {
            var result: ProgramResult?
            try eventually("\(line): \(result?.errors ?? "")") {
                result = try run(line, at: node)
                return result?.status == 0
            }
            return result?.output ?? ""
        }

        private func rows(_ text: String) -> [[String]] {
            text.split(separator: "\n").map { $0.split(separator: " ").map(String.init) }
        }

        /// A cluster whose topic `t` has 100 records on the last node only. The group `g` has read 60.
        private func clusterWithOneCopy() throws -> TestCluster {
            let cluster = try TestCluster()
            try cluster.start()
            let node = cluster.nodes[0]
            try node.change("topics create t --replication-factor 1")
            try output("topics reassign t 0 --to node3", at: node)
            try eventually("only node3 has the partition") {
                cluster.nodes.map { FileManager.default.fileExists(atPath: "\($0.folder)/\($0.name)/t-0") }
                    == [false, false, true]
            }
            try output("produce --topic t --message m --count 100 --quiet", at: node)
            try output("groups reset-offsets g --topic t --to 60", at: node)
            return cluster
        }

        @Test func aStoppedOnlyReplicaIsUnknownAndIsNotRemovedByAccident() throws {
            let cluster = try clusterWithOneCopy()
            let (node, holder) = (cluster.nodes[0], cluster.nodes[2])
            try cluster.kill(holder, noticedBy: node)
            // Each of these waits for the leader until its time is up, so they run side by side.
            let targets = ["latest", "earliest", "70", "2000-01-01T00:00:00Z"]
            let lines =
                targets.map { "groups reset-offsets g --topic t --to \($0)" }
                + ["groups list", "groups describe g", "topics describe t"]
            let results = try lines.enumerated().map { number, line in
                try Program.startShell(
                    "Server \(line) --endpoint :\(node.grpc)", folder: node.folder, name: "\(number)")
            }.map { try $0.wait() }
            func printed(_ number: Int) throws -> String {
                try results[number].status == 0 ? results[number].output : output(lines[number], at: node)
            }
            for result in results.prefix(targets.count) { #expect(result.status == 1, "\(result)") }
            #expect(rows(try printed(4)).last == ["g", "Empty", "0", "unknown"])
            #expect(rows(try printed(5)).last == ["t", "0", "60", "unknown", "unknown", "-"])
            #expect(try printed(6).contains("offsets unknown"))
            let groups = try node.curlUntilServed("HOST/console/groups").body
            #expect(groups.contains(#""unseen":1"#) && !groups.contains(#""lag""#), "\(groups)")

            let refused = try run("cluster remove node3", at: node)
            try #require(refused.status == 1 && refused.errors.contains("only replica of t-0"), "\(refused)")
            #expect(try node.curl("-X DELETE HOST/cluster/members/node3").status == 409)
            let outvoted = try run("cluster remove node2", at: node)
            try #require(outvoted.status == 1 && outvoted.errors.contains("controller, keyvalue"), "\(outvoted)")

            try holder.start()
            try eventually("the records are back") {
                try rows(output("groups list", at: node)).last == ["g", "Empty", "0", "40"]
            }
            try cluster.kill(holder, noticedBy: node)
            #expect(try output("cluster remove node3 --force", at: node).contains("only replica of t-0"))
        }

        @Test func aDamagedOnlyReplicaIsRepairedAndHandedOver() throws {
            let cluster = try clusterWithOneCopy()
            let (node, holder) = (cluster.nodes[0], cluster.nodes[2])
            try holder.stopWell()
            let repair = "Server storage repair --data node3 --accept-loss "
            let shared = try Program.shell(repair + "__consumer_groups-0", folder: node.folder)
            #expect(shared.status == 1, "\(shared)")
            try FileManager.default.removeItem(atPath: "\(node.folder)/node3/t-0")
            let alone = try Program.shell(repair + "t-0", folder: node.folder)
            try #require(alone.status == 0 && alone.output.contains("LOST"), "\(alone)")
            try holder.start()
            try output("produce --topic t --message after", at: node)

            #expect(try output("cluster remove node3", at: node).contains("keep it running"))
            _ = try holder.program?.wait()
            #expect(try output("consume --topic t --from-beginning --max-messages 1", at: node) == "after\n")
        }

        @Test func aPartitionContinuesAfterAllItsReplicasLostPower() throws {
            let cluster = try TestCluster()
            try cluster.start()
            let (first, disk) = (cluster.nodes[0], PosixFileSystem())
            func repair(_ node: TestNode) throws -> ProgramResult {
                try Program.shell("Server storage repair --accept-loss t-0 --data \(node.name)", folder: node.folder)
            }
            func stateFile(of node: TestNode) throws -> String? {
                let folder = "\(node.folder)/\(node.name)/node/raft/"
                return try FileManager.default.contentsOfDirectory(atPath: folder)
                    .first { $0.hasPrefix("t-0@") && $0.hasSuffix(".state") }.map { folder + $0 }
            }
            try first.change("topics create t --replication-factor 3 --set flush=os")
            try output("produce --topic t --message before", at: first)
            try eventually("each node has the partition") {
                try cluster.nodes.allSatisfy { try stateFile(of: $0) != nil }
            }
            for node in cluster.nodes { try node.stopWell() }
            #expect(try repair(first).status == 1, "a whole replica has no loss to accept")

            // What a node finds after a power loss within a second of its last record.
            for node in cluster.nodes {
                let path = try #require(try stateFile(of: node))
                var record = try #require(try HardStateFile.read(path: path, fileSystem: disk))
                record.unsyncedIn = 1
                try HardStateFile.replace(path: path, with: record, fileSystem: disk)
            }
            try cluster.start()
            for node in cluster.nodes {
                try eventually("\(node.name) notices") { node.log.contains("no vote until it has caught up") }
            }
            for node in cluster.nodes.prefix(2) {
                try node.stopWell()
                let repaired = try repair(node)
                try #require(repaired.status == 0 && repaired.output.contains("votes again"), "\(repaired)")
                try node.start()
            }
            try output("produce --topic t --message after", at: first)
            #expect(try output("consume --topic t --from-beginning --max-messages 1", at: first) == "before\n")
        }

        @Test func lagCoversAllPartitionsAndNamesStayText() throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let node = cluster.nodes[0]
            try output("topics create t --partitions 3", at: node)
            try output("produce --topic t --message m --count 50 --partitioner round-robin --quiet", at: node)
            let (typed, shown) = (#"$'a\e[2J\nb\xe2\x80\xae'"#, #"a\u{1b}[2J\nb\u{202e}"#)
            try output("groups reset-offsets \(typed) --topic t --partition 0 --to 1", at: node)
            #expect(rows(try output("groups list", at: node)).dropFirst() == [[shown, "Empty", "0", "49"]])
            #expect(try node.curlUntilServed("HOST/console/groups").body.contains(#""lag":49"#))
            let described = rows(try output("groups describe \(typed)", at: node))
            #expect(described.first?.first == shown && described.dropFirst(2).map { $0[2] } == ["1", "-", "-"])

            try output("topics delete-records t --partition 0 --before 10", at: node)
            #expect(rows(try output("groups list", at: node)).last?.last == "40")
            #expect(try output("groups delete \(typed)", at: node) == "deleted group \(shown)\n")
            let missing = try run("groups describe \(typed)", at: node).errors
            #expect(missing.contains(shown) && missing.count { $0 == "\n" } == 1, "\(missing)")
        }

        @Test func aReplicaIsRebuiltUnlessItIsTheLastCopy() throws {
            let cluster = try clusterWithOneCopy()
            let node = cluster.nodes[2]
            try node.put("k", "v")
            try node.stopWell()
            let refused = try Program.shell("Server storage repair --rebuild t-0 --data node3", folder: node.folder)
            #expect(refused.status == 1 && refused.errors.contains("no other replica"), "\(refused)")
            let done = try Program.shell("Server storage repair --rebuild keyvalue --data node3", folder: node.folder)
            #expect(done.status == 0 && done.output.contains("log~damaged-1"), "\(done)")
            try node.start()
            #expect(try node.get("k") == "v")
        }
    }
}
