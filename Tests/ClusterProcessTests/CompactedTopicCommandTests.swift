// What the commands and the metrics show of a compacted topic, before and after a round of cleaning.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct CompactedTopicCommandTests {
        private func run(_ line: String, at node: TestNode, in cluster: TestCluster) throws -> String {
            let result = try Program.shell("Server \(line) --endpoint :\(node.grpc)", folder: cluster.folder.path)
            guard result.status == 0 else { throw TestFailure("\(line): \(result.errors)") }
            return result.output
        }

        @Test func everyNodeShowsWhatTheLeaderHasLeftToClean() throws {
            let cluster = try TestCluster()
            try cluster.start()
            func command(_ line: String) throws -> String { try run(line, at: cluster.nodes[0], in: cluster) }
            func total(_ sample: String) throws -> Double { try cluster.nodes.reduce(0) { try $0 + $1.metric(sample) } }
            let settings = "--set cleanup.policy=compact --set min.compaction.lag.ms=1d"
            try cluster.nodes[0].change("topics create state --replication-factor 1 \(settings)")
            try cluster.nodes[0].change("topics create plain")
            let marks = "--topic state --key-separator = --null-marker NULL"
            _ = try command("produce \(marks) --message a=1 --message b=2 --message a=3 --message b=NULL")
            let before = try command("topics describe state")
            #expect(before.contains("  cleaned to 0  ") && !before.contains("  0 bytes left"), "\(before)")
            #expect(before.contains("cleanup.policy=compact"))
            #expect(try !command("topics describe plain").contains("to clean"))

            _ = try command("topics alter state --set min.compaction.lag.ms=0 --set max.compaction.lag.ms=1")
            for node in cluster.nodes {
                try eventually("\(node.name) shows the round", seconds: 60) {
                    try run("topics describe state", at: node, in: cluster)
                        .contains("  cleaned to 4  0 bytes left to clean\n")
                }
            }
            #expect(try command("consume \(marks) --from-beginning --exit-at-end") == "a=3\nb=NULL\n")
            #expect(try command("topics list") == "plain\nstate\n")
            let rows = try command("topics list --long").split(separator: "\n").dropFirst()
            let cells = rows.map { $0.split(separator: " ").joined(separator: " ") }
            #expect(cells == ["plain 1 delete -", "state 1 compact 0"])

            try eventually("the round is counted") { try total("strata_compaction_rounds_total") > 0 }
            #expect(try total("strata_compaction_read_bytes_total") > 0)
            #expect(try total("strata_compaction_written_bytes_total") > 0)
            #expect(try total("strata_compaction_failures_total") == 0)
            let metrics = try cluster.nodes.map { try $0.curl("HOST/metrics").body }.joined()
            #expect(metrics.contains("strata_compaction_dirty_bytes{topic=\"state\"} 0"))
            #expect(metrics.contains("strata_compaction_base_bytes{topic=\"state\"} "))
            #expect(!metrics.contains("strata_compaction_dirty_bytes{topic=\"plain\"}"))

            // A tombstone goes once another record follows it.
            _ = try command("produce --topic state --key c --message 4")
            _ = try command("topics alter state --set delete.retention.ms=0")
            try eventually("the tombstone is removed", seconds: 60) {
                try command("consume \(marks) --from-beginning --exit-at-end") == "a=3\nc=4\n"
            }
            #expect(try command("consume \(marks) --offset 3 --exit-at-end") == "c=4\n")
        }
    }
}
