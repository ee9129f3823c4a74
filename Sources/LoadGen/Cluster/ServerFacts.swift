// The option values that the servers report. Results are labelled with these, not with the requested values.

/// Labels of `strata_node_info` on a node's /metrics.
package struct ServerFacts: Hashable, Sendable {
    package var backend: String
    package var allocator: String
    package var durability: String
    package var engine: String
    package var transport: String

    /// The disk faults; nil if there are none.
    package var fault: String?

    package static let unknown = "unknown"
    private static let metric = "strata_node_info"

    package static func ask(_ probe: NodeProbe) -> ServerFacts {
        parse(String(decoding: probe.get("/metrics", seconds: 2) ?? [], as: UTF8.self))
    }

    /// - Parameter labels: the value of each option, by name.
    package init(_ labels: [String: String] = [:]) {
        func label(_ name: String) -> String { labels[name] ?? Self.unknown }
        backend = label("backend")
        allocator = label("allocator")
        durability = label("durability")
        engine = label("engine")
        transport = label("transport")
        fault = labels["fault"]
    }

    package static func parse(_ metrics: String) -> ServerFacts {
        guard let line = metrics.split(separator: "\n").first(where: { $0.hasPrefix(metric + "{") }),
            let end = line.lastIndex(of: "}")
        else { return ServerFacts() }
        var labels: [String: String] = [:]
        // Names and values alternate between the quotes. An option's value may hold commas, but never a quote.
        let parts = line[..<end].dropFirst(metric.count + 1).split(separator: "\"", omittingEmptySubsequences: false)
        for index in stride(from: 1, to: parts.count, by: 2) {
            let name = parts[index - 1].drop { $0 == "," }.prefix { $0 != "=" }
            labels[String(name)] = String(parts[index])
        }
        return ServerFacts(labels)
    }
}
