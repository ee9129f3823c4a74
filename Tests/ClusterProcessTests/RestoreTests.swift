// Backup and restore in the states that real clusters and folders are in: groups copied at different times, prepared
// folders, nodes that can't be reached, and clusters with users.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct RestoreTests {
        /// `backup.json`, as Docs/Formats/backup.md describes it.
        private struct Manifest: Codable {
            struct File: Codable {
                var name: String
                var byteCount, checksum: UInt64
            }

            struct Group: Codable {
                var group, name, format: String
                var index, term, nextOffset, lastIndex: UInt64
                var files: [File]
            }

            var format: Int
            var version, finished: String
            var groups: [Group]
            var checksum: String?

            init(in folder: String) throws {
                let bytes = try Data(contentsOf: URL(fileURLWithPath: "\(folder)/backup.json"))
                self = try JSONDecoder().decode(Manifest.self, from: bytes)
            }

            mutating func write(in folder: String) throws {
                let encoder = JSONEncoder()
                encoder.outputFormatting = [.prettyPrinted, .sortedKeys]
                checksum = nil
                let hash = try encoder.encode(self).reduce(0xcbf2_9ce4_8422_2325 as UInt64) {
                    ($0 ^ UInt64($1)) &* 0x0000_0100_0000_01b3
                }
                checksum = String(hash, radix: 16)
                try encoder.encode(self).write(to: URL(fileURLWithPath: "\(folder)/backup.json"))
            }
        }

        private let folder: TemporaryFolder

        init() throws { folder = try TemporaryFolder() }

        @discardableResult
        private func run(_ line: String, at node: TestNode? = nil) throws -> String {
            let endpoint = node.map { " --endpoint :\($0.grpc)" } ?? ""
            let result = try Program.shell("umask 022; " + line + endpoint, folder: node?.folder ?? folder.path)
            try #require(result.status == 0, "\(line): \(result.errors)")
            return result.output
        }

        private func start(_ node: TestNode, _ arguments: [String] = []) throws {
            node.extraArguments = arguments
            try node.start()
            try eventually("\(node.name) serves: \(node.log)") { try node.curl("HOST/readyz").status == 200 }
        }

        private func restore(_ backup: String) throws -> (node: TestNode, advice: String) {
            let node = try TestNode(name: "new", folder: folder.path)
            return (node, try run("Server restore \(backup) --data new --id new --address :\(node.grpc)"))
        }

        /// Release df83b4e2 copied the controller before the partitions, and sometimes coordinators after them.
        @Test func groupsCopiedAtDifferentTimesLoseNothingNew() throws {
            let old = try TestNode(name: "old", folder: folder.path)
            try start(old, ["--engine", "hashlog"])
            defer { try? old.kill() }
            for topic in ["y", "z"] { try run("Server topics create \(topic) --partitions 1", at: old) }
            try run("Server groups reset-offsets g --topic y --to earliest", at: old)
            try run("Server backup early", at: old)
            for topic in ["z", "y"] { try run("Server produce --topic \(topic) --message during", at: old) }
            try run("Server consume --topic y --group g --max-messages 1", at: old)
            try run("Server backup mixed", at: old)
            let session = try old.curlUntilServed("-X POST HOST/session")
            try old.kill()

            let early = try Manifest(in: "\(folder.path)/early").groups.filter {
                ["controller", "y-0"].contains($0.name)
            }
            var mixed = try Manifest(in: "\(folder.path)/mixed")
            mixed.groups = mixed.groups.map { group in early.first { $0.name == group.name } ?? group }
            try mixed.write(in: "\(folder.path)/mixed")
            try run("rm -r mixed/controller mixed/y-0 && cp -r early/controller early/y-0 mixed")

            let (new, advice) = try restore("mixed")
            #expect(advice.hasSuffix(" --engine hashlog\n"))
            try start(new, ["--engine", "hashlog"])
            defer { try? new.kill() }
            #expect(try run("Server produce --topic z --message after", at: new).contains("z-0 @ 1"))
            #expect(try run("Server consume --topic z --from-beginning --exit-at-end", at: new) == "during\nafter\n")
            let next = try new.curlUntilServed("-X POST HOST/session")
            #expect(session.status == 200 && next.status == 200 && next.body != session.body)
            try run("seq 2 | Server produce --topic y", at: new)
            #expect(try run("Server consume --topic y --group g --max-messages 1", at: new) == "1\n")
        }

        @Test func preparedFoldersAreFilledAndNewOnesArePrivate() throws {
            let old = try TestNode(name: "old", folder: folder.path)
            try start(old)
            defer { try? old.kill() }
            try old.put("a", "b")
            try run("Server produce --topic t --message kept", at: old)
            // The node's own address leads nowhere from here, as in a container.
            try old.kill()
            try start(old, ["--advertise", "127.0.0.1:\(try freePort())"])
            let prepared = "volume new behind here"
            try run("mkdir -m 751 \(prepared) && mkdir -m 700 volume/lost+found new/lost+found && ln -s behind link")
            let identities = "stat -c '%i %a %n' \(prepared) volume/lost+found new/lost+found; readlink link"
            let before = try run(identities)
            for target in ["volume", "fresh/"] { try run("Server backup \(target)", at: old) }
            try run("Server restore volume --data link && Server restore fresh --data made")
            // What an interrupted restore has left keeps a node from starting, but not the next restore.
            try run("mkdir -p here/.restoring/node")
            let early = try Program.shell("Server --data here --port 0 --http :0 --resp :0", folder: folder.path)
            #expect(early.status == 1 && early.errors.contains("etcd import has not finished"), "\(early.errors)")
            try run("cd here && Server restore ../volume --data . && test -f node/node.json && test ! -e .restoring")
            let new = try restore("volume").node
            #expect(try run(identities) == before)
            try start(new)
            defer { try? new.kill() }
            #expect(try new.get("a") == "b")
            #expect(try run("find old fresh made -perm /077; find \(prepared) -mindepth 1 -perm /077") == "")
            let again = try Program.shell("Server restore volume --data link", folder: folder.path)
            #expect(again.status == 1 && again.errors.contains("is not empty"), "\(again.errors)")
        }

        @Test(.enabled(if: OwnMounts.allow("mount -t tmpfs tmpfs ."), "needs root for a mount"))
        func aMountPointIsFilled() throws {
            let old = try TestNode(name: "old", folder: folder.path)
            try start(old)
            defer { try? old.kill() }
            try old.put("a", "b")
            try run("Server backup b", at: old)
            let restore = "'\(Program.server)' restore b --data new && test -f new/node/node.json"
            let line = OwnMounts.entry("mkdir new && mount -t tmpfs tmpfs new") + ["/bin/bash", "-c", restore]
            let result = try Program.run(line[0], Array(line.dropFirst()), folder: folder.path)
            #expect(result.status == 0, "\(result.errors)")
        }

        /// The only replica of `m` is to move to the frozen node. The node that is asked has none.
        @Test func aBackupGoesAroundAFrozenNode() throws {
            let cluster = try TestCluster()
            try cluster.start()
            for (topic, factor) in [("t", 3), ("m", 1)] {
                try run(
                    "Server topics create \(topic) --partitions 1 --replication-factor \(factor)", at: cluster.nodes[0])
                try run("Server produce --topic \(topic) --message kept", at: cluster.nodes[0])
            }
            let placed = try run("Server topics describe m", at: cluster.nodes[0])
            let others = cluster.nodes.filter { !placed.contains($0.name) }
            try #require(others.count == 2, "\(placed)")
            let (frozen, asked) = (others[0], others[1])
            frozen.program?.signal(SIGSTOP)
            try eventually("the move begins") {
                let move = "Server topics reassign m 0 --to \(frozen.name) --endpoint :\(asked.grpc)"
                return try Program.shell(move, folder: folder.path).status == 0
            }
            try run("Server backup \(folder.path)/b", at: asked)
            let new = try restore("b").node
            try start(new)
            defer { try? new.kill() }
            for topic in ["t", "m"] {
                #expect(try run("Server consume --topic \(topic) --from-beginning --exit-at-end", at: new) == "kept\n")
            }
        }

        private func expectRefusal(of node: TestNode) throws {
            let end = try #require(try node.program?.wait())
            #expect(end.status == 1 && end.errors.contains("the cluster has users"), "\(end.errors)")
        }

        @Test func aClusterWithUsersIsNeverOpenByAccident() throws {
            let old = try TestNode(name: "old", folder: folder.path)
            try start(old, ["--auth-mode", "optional"])
            defer { try? old.kill() }
            try eventually("there is a token") { try !run("cat old/bootstrap-token || true").isEmpty }
            try run(
                "echo a-long-password >password && Server users bootstrap admin --bootstrap-file old/bootstrap-token "
                    + "--new-password-file password --endpoint :\(old.http)")
            try run("Server backup b", at: old)

            // A new member learns of the users only from its peers.
            let joining = try TestNode(name: "joining", folder: folder.path)
            (joining.peers, joining.extraArguments) = ([old.grpc], ["--join"])
            try joining.start()
            defer { try? joining.kill() }
            try eventually("it is added: \(joining.log)") {
                try Program.shell("Server cluster add joining --endpoint :\(old.http)", folder: folder.path).status == 0
                    || joining.program?.isRunning == false
            }
            try expectRefusal(of: joining)
            try old.kill()

            let (new, advice) = try restore("b")
            defer { try? new.kill() }
            #expect(advice.hasSuffix(" --tls-certificate new.pem --tls-key new.key --tls-authority ca.pem\n"))
            for (node, arguments) in [(old, []), (new, []), (new, ["--insecure-listen"])] {
                node.extraArguments = arguments
                try node.start()
                try expectRefusal(of: node)
                #expect(!node.log.contains("listening"))
            }
            try start(new, ["--auth-mode", "off"])
            try eventually("it warns: \(new.log)") { new.log.contains("serves anybody without credentials") }
        }
    }
}
