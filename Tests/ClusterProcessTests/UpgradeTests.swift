// Upgrades: a data folder of an earlier version opens with all its data, and a rolling restart loses no write.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct UpgradeTests {
        /// Each folder in Tests/Fixtures/Node was written by the last version of a feature level. It holds five keys,
        /// and twenty records in the two partitions of `events`. Never regenerate one; add a folder for each new level.
        /// Level 0 is from commit 86c8918, before there were levels.
        @Test(arguments: ["level-0", "level-2", "level-3", "level-4"])
        func aFolderOfAnEarlierVersionOpens(name: String) throws {
            let folder = try TemporaryFolder()
            let archive = Fixture("Node").path + "/\(name).tar.gz"
            let unpacked = try Program.shell("tar xzf '\(archive)' && mv data node1", folder: folder.path)
            #expect(unpacked.status == 0, "\(unpacked.errors)")
            let node = try TestNode(name: "node1", folder: folder.path)
            try node.start()
            defer { try? node.kill() }
            try eventually("it leads: \(node.log)") { try node.get("key1") == "value1" }
            for number in 1...5 { #expect(try node.get("key\(number)") == "value\(number)") }
            let hash = try node.curl("'HOST/hash?group=kv'").body
            #expect(hash.contains("a7377f3ec5a05a0a"), "\(hash)")
            let consumed = try Program.shell(
                "Server consume --topic events --from-beginning --exit-at-end --endpoint :\(node.grpc) | sort -n",
                folder: folder.path)
            #expect(consumed.output == (1...20).map { "\($0)\n" }.joined(), "\(consumed.errors)")
            #expect(try node.set("key6", "value6") == 200)
        }

        /// The nodes start at an earlier feature level. New features stay unused until the last node is upgraded.
        @Test func aRollingUpgradeLosesNoWriteAndRaisesTheLevelAtItsEnd() throws {
            let cluster = try TestCluster()
            for node in cluster.nodes { node.extraArguments = ["--feature-level", "9"] }
            try cluster.start()
            let first = cluster.nodes[0]
            let writer = NumberedWriter(cluster.nodes, retries: true)
            try eventually("keys are written") { writer.acknowledged.count > 10 }
            for node in cluster.nodes {
                _ = try cluster.waitForLeader()
                let before = writer.acknowledged.count
                try eventually("the level has risen, but not too far") { try level(at: first) == 9 }
                try node.stopWell()
                node.extraArguments = []
                try eventually("writes go on without \(node.name)") { writer.acknowledged.count > before + 5 }
                try node.start()
                try eventually("\(node.name) is back") { try node.curl("HOST/health").status == 200 }
            }
            try cluster.waitForLeader()
            let written = writer.stop().acknowledged
            #expect(written == Array(1...written.count))
            for number in written { #expect(try cluster.nodes[number % 3].get("w\(number)") == "v\(number)") }
            try eventually("all members can read more") { try level(at: first) ?? 0 > 9 }
            let reached = try level(at: first) ?? 0
            let status = try Program.shell("Server cluster --endpoint :\(first.http)", folder: first.folder)
            #expect(status.output.contains(", feature level \(reached)\n"), "\(status.output)")
            // From here on a downgrade is refused.
            let last = cluster.nodes[2]
            try last.stopWell()
            last.extraArguments = ["--feature-level", "9"]
            try last.start()
            try eventually("it is refused: \(last.log)") {
                first.log.contains(
                    "it can read commands of feature level 9, the cluster uses those of level \(reached)")
            }
        }

        @Test func aLevelBelowTheLastReleaseIsRefusedAtTheStart() throws {
            let folder = try TemporaryFolder()
            let end = try Program.run(Program.server, ["config", "show", "--feature-level", "8"], folder: folder.path)
            #expect(end.status != 0 && end.errors.contains("feature") && end.errors.contains(" 9"), "\(end.errors)")
            #expect(end.errors.contains("stop all nodes once"), "\(end.errors)")
        }

        private func level(at node: TestNode) throws -> Int? { try node.status()["featureLevel"] as? Int }
    }
}
