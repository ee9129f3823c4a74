// The styles of the progress display, and the lines of its JSON style: one object for each event.
import ArgumentParser
import Foundation
import LabKit

/// The values of `--progress`.
package enum ProgressStyle: String, TypedArgument, Sendable {
    case auto, tty, lines, json
    /// Messages, and a line when a step begins.
    case steps
    /// Messages only.
    case silent = "none"

    /// Replaces `auto` by the style that suits standard error.
    func resolved(isTerminal: Bool) -> ProgressStyle { self != .auto ? self : isTerminal ? .tty : .lines }
}

/// One line of `--progress json`. Docs/Measure/Measuring.md describes the fields.
struct ProgressEvent: Encodable {
    enum Kind: String, Encodable {
        case message, begin, sample
    }

    struct Usage: Encodable {
        var process: String
        /// 1 is one processor, fully busy.
        var processors: Double
        var residentBytes: UInt64

        var text: String { "\(process) cpu=\(NumberText.fixed(processors * 100, 0))% rss=\(residentBytes >> 20)M" }
    }

    var event: Kind
    /// Since the run began.
    var seconds: Double
    var scenario: String?
    var text: String?
    var step: Int?
    var steps: Int?
    var processes: [Usage]?
    var operationsPerSecond: Double?
    var counts: OperationCounts?
    var p50Seconds: Double?
    var p99Seconds: Double?
    var maximumSeconds: Double?

    /// Adds the figures of a load. A percentile needs ten latencies beyond it.
    mutating func add(_ counts: OperationCounts, rate: Double, latencies: LatencyHistogram) {
        (operationsPerSecond, self.counts) = (rate, counts)
        p50Seconds = latencies.count >= 20 ? Double(latencies.value(at: 0.5)) / 1e9 : nil
        p99Seconds = latencies.count >= 1000 ? Double(latencies.value(at: 0.99)) / 1e9 : nil
        maximumSeconds = latencies.count > 0 ? Double(latencies.maximum) / 1e9 : nil
    }

    /// The event as JSON, with its line feed; empty when a number is not finite.
    var line: String {
        let encoder = JSONEncoder()
        encoder.keyEncodingStrategy = .convertToSnakeCase
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        return (try? encoder.encode(self)).map { String(decoding: $0, as: UTF8.self) + "\n" } ?? ""
    }
}
