// What an operator learns about the survivors of a lost majority, before anything changes.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct LostMajorityTests {
        /// The column BEHIND of `cluster status`, by member.
        private func behind(askedAt node: TestNode) throws -> [String: String] {
            let status = try Program.shell("Server cluster status --endpoint :\(node.http)", folder: node.folder)
            let rows = status.output.split(separator: "\n").map { $0.split(separator: " ").map(String.init) }
            return Dictionary(rows.filter { $0.count == 9 }.map { ($0[0], $0[5]) }) { $1 }
        }

        @Test func theStatusShowsWhichSurvivorHasMost() throws {
            let cluster = try TestCluster(size: 5)
            try cluster.start()
            let (current, stale) = (cluster.nodes[0], cluster.nodes[1])
            try stale.kill()
            for number in 0..<10 { try current.put("k\(number)", "v") }
            // A read waits until the node has all earlier writes.
            #expect(try current.get("k9") == "v")
            try current.stopWell()
            for node in cluster.nodes.dropFirst(2) { try node.kill() }
            for node in [current, stale] { try node.start() }
            for node in [current, stale] {
                var found: [String: String] = [:]
                try eventually("\(node.name) compares the survivors: \(found)") {
                    found = try behind(askedAt: node)
                    return [current, stale].allSatisfy { found[$0.name]?.hasSuffix("+") == true }
                }
                let lags = try [current, stale].map { try #require(found[$0.name].flatMap { Int($0.dropLast()) }) }
                #expect(lags[0] < lags[1] && found["node3"] == "-", "\(found)")
            }
        }

        /// The word that follows `prefix` in each line that has `sign`.
        private func names(after prefix: String, in text: String, with sign: String = " ") -> Set<String> {
            let lines = text.split(separator: "\n").filter { $0.hasPrefix(prefix) && $0.contains(sign) }
            return Set(lines.map { String($0.dropFirst(prefix.count).prefix { $0 != " " }) })
        }

        /// Repeats a command until it succeeds, and returns what it printed.
        @discardableResult
        private func output(_ line: String, at node: TestNode) throws -> String {
            var result: ProgramResult?
            try eventually("\(line): \(result?.errors ?? "")") {
                result = try Program.shell("Server \(line) --endpoint :\(node.grpc)", folder: node.folder)
                return result?.status == 0
            }
            return result?.output ?? ""
        }

        @Test func aPreviewChangesNoFileAndNamesWhatTheRecoveryLoses() throws {
            let cluster = try TestCluster(size: 5)
            try cluster.start()
            let survivor = cluster.nodes[0]
            func run(_ line: String) throws -> ProgramResult { try Program.shell(line, folder: survivor.folder) }
            try survivor.change("topics create t --partitions 5 --replication-factor 1")
            let groups = (0..<16).map { "g\($0)" }
            for group in groups { try output("groups reset-offsets \(group) --topic t --to earliest", at: survivor) }
            try survivor.put("k", "v")
            #expect(try survivor.get("k") == "v")
            try eventually("the survivor has caught up") { try behind(askedAt: survivor)["node1"] == "0" }
            let refused = try run("Server recover --data node1")
            #expect(refused.status == 1 && refused.errors.contains("stop the node first"), "\(refused)")
            // A killed node leaves its newest entries in its journal, if it has made one.
            for node in cluster.nodes { try node.kill() }

            let listing = "find node1 -printf '%p %s %T@\\n' | sort; find node1 -type f -exec cksum {} + | sort"
            let before = try run(listing).output
            let preview = try run("Server recover --data node1")
            #expect(preview.status == 1 && preview.errors.contains("nothing was changed: recovery"), "\(preview)")
            #expect(try run(listing).output == before && before.contains("node1/node/LOCK"))
            #expect(preview.output.contains("\nkeyvalue ") && !preview.output.contains("DAMAGED"), "\(preview)")
            let lost = names(after: "LOST: ", in: preview.output, with: "no replica here")
            let kept = names(after: "KEPT: the offsets of the consumer group ", in: preview.output)
            #expect(lost.count { $0.hasPrefix("t-") } == 4, "\(preview)")
            #expect(!kept.isEmpty && kept.isStrictSubset(of: groups), "\(preview)")
            #expect(preview.output.contains("every consumer group that is not listed as KEPT"), "\(preview)")

            let recovered = try run("Server recover --data node1 --accept-data-loss")
            #expect(recovered.status == 0 && names(after: "LOST: ", in: recovered.output) == lost, "\(recovered)")
            survivor.peers = []
            try survivor.start()
            var listed: Set<String> = []
            // A list leaves out the coordinators that are not open yet.
            try eventually("the groups \(kept) are left, and not \(listed)") {
                listed = names(after: "", in: try output("groups list", at: survivor)).subtracting(["group"])
                return listed == kept
            }
        }
    }
}
