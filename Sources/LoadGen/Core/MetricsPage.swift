// Reads samples in Prometheus' text format, without timestamps, as a server's `/metrics` has them.

package struct MetricsPage: Sendable {
    private let lines: [ArraySlice<UInt8>]

    package init(_ bytes: [UInt8]) { lines = bytes.split(separator: UInt8(ascii: "\n")) }

    /// Returns the samples of one metric. `labels` is the text between the braces, and empty if there are none.
    package func samples(_ name: String) -> [(labels: String, value: Double)] {
        lines.compactMap { line in
            guard line.starts(with: name.utf8) else { return nil }
            let rest = String(decoding: line.dropFirst(name.utf8.count), as: UTF8.self)
            guard rest.first == " " || rest.first == "{", let space = rest.lastIndex(of: " ") else { return nil }
            return Double(rest[space...].dropFirst()).map { (String(rest[..<space].dropFirst().dropLast()), $0) }
        }
    }

    /// Returns the value of a metric without labels.
    package func value(_ name: String) -> Double? { samples(name).first(where: \.labels.isEmpty)?.value }

    /// Adds a metric up over its labels. A metric that is not there counts as 0.
    package func sum(_ name: String) -> Double { samples(name).reduce(0) { $0 + $1.value } }
}
