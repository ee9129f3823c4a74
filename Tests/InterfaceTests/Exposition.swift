// Reads the names, types and label names of metrics from Prometheus or OpenMetrics text.
import Foundation

struct Exposition {
    /// Lines such as `strata_connections gauge` and `strata_connections label protocol`.
    private(set) var lines: Set<String> = []
    /// The families that had a sample, so that their labels are known.
    private(set) var families: Set<String> = []

    mutating func read(_ text: String) {
        var (family, type) = ("", "")
        for line in text.components(separatedBy: "\n") where !line.isEmpty {
            if line.hasPrefix("# TYPE ") {
                let words = line.components(separatedBy: " ")
                (family, type) = (words[2], words[3])
                lines.insert("\(family) \(type)")
            } else if !line.hasPrefix("#") {
                add(family, type: type, labels: Self.labels(in: line))
            }
        }
    }

    mutating func add(_ family: String, type: String, labels: [String]) {
        families.insert(family)
        lines.formUnion(["\(family) \(type)"] + labels.map { "\(family) label \($0)" })
    }

    private static func labels(in sample: String) -> [String] {
        let plain = sample.replacingOccurrences(of: #"\\"#, with: "").replacingOccurrences(of: #"\""#, with: "")
        // Every second part is a value. The others end with `{name=` or `,name=`, except the last.
        let parts = plain.utf8.split(separator: UInt8(ascii: "\""), omittingEmptySubsequences: false).dropLast()
        return stride(from: 0, to: parts.count, by: 2).map { index in
            let name = parts[index].dropLast().reversed().prefix { $0 != UInt8(ascii: "{") && $0 != UInt8(ascii: ",") }
            return String(decoding: name.reversed(), as: UTF8.self)
        }
    }
}
