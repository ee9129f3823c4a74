// The option values that the servers report. Results are labelled with these, not with the requested values.
import LabKit

/// Labels of `strata_node_info` on a node's /metrics.
struct ServerFacts: Hashable, Sendable {
    var backend: String
    var allocator: String
    var durability: String
    var engine: String
    var transport: String

    /// The disk faults; nil if there are none.
    var fault: String?

    static let unknown = "unknown"
    private static let metric = "strata_node_info"

    static func ask(_ probe: NodeProbe) -> ServerFacts {
        guard let body = probe.get("/metrics", seconds: 2) else { return ServerFacts() }
        return parse(String(decoding: body, as: UTF8.self))
    }

    /// - Parameter labels: the value of each option, by name.
    init(_ labels: [String: String] = [:]) {
        func label(_ name: String) -> String { labels[name] ?? Self.unknown }
        backend = label("backend")
        allocator = label("allocator")
        durability = label("durability")
        engine = label("engine")
        transport = label("transport")
        fault = labels["fault"]
    }

    static func parse(_ metrics: String) -> ServerFacts {
        guard let line = metrics.split(separator: "\n").first(where: { $0.hasPrefix(metric + "{") }),
            let end = line.lastIndex(of: "}")
        else { return ServerFacts() }
        var labels: [String: String] = [:]
        // A value is cut at its first comma, so only the first of several disk faults is kept.
        for pair in line[line.index(line.startIndex, offsetBy: metric.count + 1)..<end].split(separator: ",") {
            let parts = pair.split(separator: "=", maxSplits: 1)
            guard parts.count == 2 else { continue }
            labels[String(parts[0])] = String(parts[1].drop { $0 == "\"" }.prefix { $0 != "\"" })
        }
        return ServerFacts(labels)
    }
}
