// The metrics of a real cluster that has every optional part turned on and has served some requests.
import Foundation
import TestSupport

enum ServerMetrics {
    /// Only a damaged node shows these. While the code names them, their rows in Docs/Run/Metrics.md stand in for
    /// samples.
    private static let ofDamagedNodes: Set = ["strata_group_unavailable"]

    static func lines() throws -> Set<String> {
        let named = try SourceText.literals(in: "Sources/Server").filter { $0.hasPrefix("strata_") }
        var exposition = Exposition()
        let document = try String(contentsOfFile: InterfaceList.root + "/Docs/Run/Metrics.md", encoding: .utf8)
        for row in document.matches(of: /\n\| `(\w+)` \| (\w+) \|([^|]*)\|/) {
            guard named.intersection(ofDamagedNodes).contains(String(row.1)) else { continue }
            exposition.add(String(row.1), type: String(row.2), labels: row.3.matches(of: /`(\w+)`/).map { "\($0.1)" })
        }
        let cluster = try busyCluster()
        do {
            try eventually("every metric has a sample", seconds: 60) {
                for node in cluster.nodes { exposition.read(try node.curl("HOST/metrics").body) }
                return named.isSubset(of: exposition.families)
            }
        } catch {
            throw TestFailure(
                "no node shows \(named.subtracting(exposition.families).sorted()). If that needs an option or a "
                    + "request, add it to ServerMetrics.busyCluster. A released metric must not be removed.")
        }
        return exposition.lines
    }

    private static func busyCluster() throws -> TestCluster {
        let cluster = try TestCluster()
        let folder = cluster.folder
        try Program.output(
            of: InterfaceList.root + "/Scripts/dev-certs", ["tls"] + cluster.nodes.map(\.name), in: folder)
        for node in cluster.nodes {
            node.extraArguments = [
                "--tls-certificate", "tls/\(node.name).pem", "--tls-key", "tls/\(node.name).key",
                "--tls-authority", "tls/ca.pem", "--tls-mode", "allow", "--auth-mode", "optional",
                "--trace-file", "\(node.name).traces", "--fault", "power-loss",
            ]
        }
        try cluster.start()
        for line in [
            "topics create state --set cleanup.policy=compact",
            "produce --topic events --message hello --count 4",
            "consume --topic events --group readers --from-beginning --max-messages 2",
        ] {
            let arguments = line.components(separatedBy: " ") + ["--endpoint", ":\(cluster.nodes[0].grpc)"]
            try eventually(line, seconds: 60) {
                try Program.run(Program.server, arguments, folder: folder.path).status == 0
            }
        }
        return cluster
    }
}
