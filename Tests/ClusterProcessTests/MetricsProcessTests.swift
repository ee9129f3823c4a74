// A node's `/metrics` after the commands produced and consumed records: promtool accepts it, the counts are right, and
// Docs/Run/Metrics.md explains every family.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct MetricsProcessTests {
        @Test func whatWentThroughABroker() throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let (node, folder) = (cluster.nodes[0], cluster.folder.path)
            for line in [
                "Server topics create t --partitions 2 --endpoint :GRPC",
                "seq 10 | Server produce --topic t --partition 0 --quiet --endpoint :GRPC",
                "Server consume --topic t --group g --from-beginning --max-messages 10 --endpoint :GRPC",
                "Server topics delete-records t --partition 0 --before 4 --endpoint :GRPC",
            ] {
                let result = try Program.shell(
                    line.replacingOccurrences(of: "GRPC", with: "\(node.grpc)"), folder: folder)
                #expect(result.status == 0, "\(line): \(result.errors)")
            }
            try eventually("the partitions of the group's topic have leaders") {
                try node.metric("strata_partitions_leaderless") == 0
            }
            let metrics = try Program.shell(
                "curl -s localhost:\(node.http)/metrics | tee metrics | promtool check metrics && cat metrics",
                folder: folder)
            #expect(metrics.status == 0, "\(metrics.output)\(metrics.errors)")
            let lines = metrics.output.split(separator: "\n").map(String.init)
            for sample in [
                #"strata_topic_produced_records_total{topic="t"} 10"#,
                #"strata_topic_consumed_records_total{topic="t"} 10"#, #"strata_topic_records{topic="t"} 6"#,
                #"strata_removed_records_total{reason="request"} 4"#, #"strata_removed_records_total{reason="age"} 0"#,
                "strata_partitions_leaderless 0", "strata_partitions_under_replicated 0",
                "strata_placement_replica_skew 0", "strata_placement_leader_skew 0",
            ] {
                #expect(lines.contains(sample), "\(sample)")
            }
            for api in [
                "Produce", "Consume", "FetchMetadata", "InitProducer", "JoinGroup", "CommitOffsets", "Admin",
            ] {
                let name = "strata_request_seconds_count{api=\"\(api)\",protocol=\"grpc\"}"
                let count = lines.first { $0.hasPrefix(name) }
                #expect(count?.hasSuffix(" 0") == false, "\(api): \(count ?? "no histogram")")
            }
            let document = try String(
                contentsOf: URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
                    .deletingLastPathComponent().appending(path: "Docs/Run/Metrics.md"), encoding: .utf8)
            for line in lines where line.hasPrefix("# TYPE ") {
                let words = line.split(separator: " ")
                #expect(document.contains("\n| `\(words[2])` | \(words[3]) |"), "\(line)")
            }
        }
    }
}
