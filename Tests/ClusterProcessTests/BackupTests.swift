// A backup taken under load restores to a new cluster with the same state hashes, which grows to three nodes again. A
// truncated or altered backup is refused as a whole.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct BackupTests {
        private struct Manifest: Decodable {
            struct Group: Decodable {
                var group: String
                var name: String
                var format: String
                var index: Int
                var lastIndex: Int
            }

            var groups: [Group]

            init(of folder: String) throws {
                let bytes = try Data(contentsOf: URL(fileURLWithPath: "\(folder)/backup.json"))
                self = try JSONDecoder().decode(Manifest.self, from: bytes)
            }
        }

        private struct Refused: Error { var answer: String }

        /// The hash of a group's state on a node, from entry `first` through entry `index`.
        private func hash(
            _ group: String, _ node: TestNode, through index: Int? = nil, from first: Int? = nil
        ) throws -> [String: String] {
            var query = "group=\(group)"
            if let index { query += "&index=\(index)" }
            if let first { query += "&from=\(first)" }
            let answer = try node.curl("'HOST/hash?\(query)'")
            let object = try JSONSerialization.jsonObject(with: Data(answer.body.utf8)) as? [String: Any] ?? [:]
            // Throw instead of recording an issue: some callers probe which node has the group.
            guard answer.status == 200 else { throw Refused(answer: answer.body) }
            return Dictionary(
                uniqueKeysWithValues: ["hash", "sessions", "keys"].map { ($0, "\(object[$0] ?? "")") })
        }

        @discardableResult
        private func run(_ line: String, in folder: String) throws -> ProgramResult {
            let result = try Program.shell(line, folder: folder)
            #expect(result.status == 0, "\(line): \(result.errors)")
            return result
        }

        private func restore(_ backup: String, as name: String, in folder: String) throws -> TestNode {
            let node = try TestNode(name: name, folder: folder)
            try run("Server restore \(backup) --data \(name) --id \(name) --address :\(node.grpc)", in: folder)
            try node.start()
            try eventually("\(name) serves: \(node.log)") { try node.curl("HOST/readyz").status == 200 }
            return node
        }

        @Test func aClusterComesBackFromABackupTakenUnderLoad() throws {
            let cluster = try TestCluster()
            try cluster.start()
            let folder = cluster.folder.path
            let nodes = cluster.nodes
            let endpoints = nodes.map { ":\($0.grpc)" }.joined(separator: ",")
            try run(
                "Server topics create t --partitions 4 --replication-factor 2 --endpoint \(endpoints) && seq 500 | "
                    + "Server produce --topic t --partitioner round-robin --quiet --endpoint \(endpoints) && "
                    + "Server consume --topic t --group g --from-beginning --max-messages 100 --endpoint \(endpoints)",
                in: folder)
            let ingest = try Program.startShell(
                "while [ ! -e done ]; do seq 50; sleep 0.02; done | "
                    + "Server produce --topic t --partitioner round-robin --quiet --endpoint \(endpoints)",
                folder: folder, name: "ingest")
            let writer = NumberedWriter(nodes)
            try eventually("keys are written") { writer.acknowledged.count > 20 }
            let before = writer.acknowledged
            try run("Server backup busy --endpoint :\(nodes[1].grpc)", in: folder)
            let partitions = try Manifest(of: "\(folder)/busy").groups.filter { $0.format == "partition" }
            #expect(partitions.count == 4)
            _ = FileManager.default.createFile(atPath: "\(folder)/done", contents: nil)
            let written = writer.stop().acknowledged
            try ingest.wait()

            // Under load: the backup holds a prefix of the writes, with all that were acknowledged before it began.
            let busy = try restore("busy", as: "busy1", in: folder)
            defer { try? busy.kill() }
            for number in before { #expect(try busy.get("w\(number)") == "v\(number)") }
            let present = try written.map { try busy.get("w\($0)") != nil }
            #expect(present == present.sorted { $0 && !$1 }, "a key is missing and a later one is there")
            for group in partitions {
                let holder = try #require(nodes.first { (try? hash(group.group, $0, through: group.lastIndex)) != nil })
                let source = try hash(group.group, holder, through: group.lastIndex, from: group.index + 1)
                #expect(try hash(group.group, busy, through: group.lastIndex, from: group.index + 1) == source)
            }
            try busy.kill()

            // At rest: a restore after wiping the cluster gives the same state.
            try run("Server backup quiet --endpoint :\(nodes[0].grpc)", in: folder)
            let keys = try hash("kv", nodes[0])
            let groups = "Server groups describe g --endpoint :"
            let offsets = try run(groups + "\(nodes[0].grpc)", in: folder).output
            for node in nodes {
                try node.kill()
                try FileManager.default.removeItem(atPath: "\(folder)/\(node.name)")
            }
            let first = try restore("quiet", as: "node1", in: folder)
            defer { try? first.kill() }
            // A ready node may still apply its log and elect the leaders of other groups.
            try eventually("the keys are \(keys)") { try hash("kv", first) == keys }
            try eventually("the offsets are \(offsets)") {
                try Program.shell(groups + "\(first.grpc)", folder: folder).output == offsets
            }
            try grow(first, in: folder, keys: keys)
        }

        /// Two more nodes join the restored one, and get everything.
        private func grow(_ first: TestNode, in folder: String, keys: [String: String]) throws {
            let others = try ["node2", "node3"].map { try TestNode(name: $0, folder: folder) }
            defer { for node in others { try? node.kill() } }
            for node in others {
                node.peers = [first.grpc]
                node.extraArguments = ["--join"]
                try node.start()
                try eventually("\(node.name) is added: \(node.log)") {
                    try Program.shell("Server cluster add \(node.name) --endpoint :\(first.http)", folder: folder)
                        .status == 0
                }
            }
            for node in others { try eventually("\(node.name) has all keys") { try hash("kv", node) == keys } }
            try eventually("each partition has two replicas again") {
                let lines = try Program.shell("Server topics describe t --endpoint :\(first.grpc)", folder: folder)
                    .output
                    .split(separator: "\n").filter { $0.hasPrefix("t-") }
                return lines.count == 4 && lines.allSatisfy { $0.contains(",") }
            }
        }

        @Test func aBackupThatWasCutOrAlteredIsRefused() throws {
            let folder = try TemporaryFolder()
            let node = try TestNode(name: "node1", folder: folder.path)
            try node.start()
            defer { try? node.kill() }
            try eventually("it leads") { try node.set("a", "b") == 200 }
            try run("Server backup b --endpoint :\(node.grpc)", in: folder.path)
            let again = try Program.shell("Server backup b --endpoint :\(node.grpc)", folder: folder.path)
            #expect(again.status == 1 && again.errors.contains("is not empty"), "\(again.errors)")
            for (damage, message) in [
                ("rm b/backup.json", "holds no complete backup"),
                ("f=$(ls b/keyvalue/* | head -1); truncate -s -1 $f", "bytes, not"),
                ("f=$(ls b/keyvalue/* | head -1); printf x | dd of=$f bs=1 seek=3 conv=notrunc 2>/dev/null", "altered"),
                ("sed -i 's/keyvalue/keyvaluf/' b/backup.json", "was altered"),
                ("sed -i 's/\"format\" : 1,/\"format\" : 9,/' b/backup.json", "newer version"),
            ] {
                try run(
                    "rm -rf c && cp -r b c && \(damage.replacingOccurrences(of: "b/", with: "c/"))", in: folder.path)
                let refused = try Program.shell("Server restore c --data d", folder: folder.path)
                #expect(refused.status == 1 && refused.errors.contains(message), "\(damage): \(refused.errors)")
                #expect(refused.errors.split(separator: "\n").count == 1)
                #expect(!FileManager.default.fileExists(atPath: "\(folder.path)/d"))
            }
        }
    }
}
