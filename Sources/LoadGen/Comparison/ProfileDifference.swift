// The functions in which the sides of a comparison differ most. A function's time is its share of a run's samples,
// multiplied by the processor time of one operation in that run. With shares alone, one slower function would make all
// others look faster.
import LabKit

/// One function's own processor time for an operation, in microseconds: the means of two sides' runs.
struct ProfileDifference: Codable, Hashable, Sendable {
    /// The most functions that are listed for each side but the baseline.
    private static let countMax: Int = 10
    static let heading: String = "Functions that differ most"
    static let explanation: String =
        "Each function's processor time for one operation, without its callees. These are samples and get no verdict."

    var otherSide: String
    var function: String
    var baseline: Double
    var other: Double

    /// Microseconds by function; empty without a profile or a cost.
    static func times(in report: RunReport) -> [String: Double] {
        guard let seconds = report.scenarios.first?.cost?.cpuSeconds else { return [:] }
        return report.profile?.ownShares.mapValues { $0 * seconds * 1e6 } ?? [:]
    }

    /// Each side is given as the ``times(in:)`` of its runs.
    static func largest(baseline: [[String: Double]], other: [[String: Double]], side: String) -> [ProfileDifference] {
        guard !baseline.isEmpty, !other.isEmpty else { return [] }
        func mean(_ runs: [[String: Double]]) -> [String: Double] {
            runs.reduce([:]) { $0.merging($1, uniquingKeysWith: +) }.mapValues { $0 / Double(runs.count) }
        }
        let (before, after) = (mean(baseline), mean(other))
        let all = Set(before.keys).union(after.keys).sorted().map {
            ProfileDifference(otherSide: side, function: $0, baseline: before[$0] ?? 0, other: after[$0] ?? 0)
        }
        return Array(all.sorted { abs($0.other - $0.baseline) > abs($1.other - $1.baseline) }.prefix(countMax))
    }

    /// `+4.10 µs`, then the function, then both times.
    var cells: [String] {
        [
            "\(other > baseline ? "+" : "")\(NumberText.fixed(other - baseline, 2)) µs", function,
            "\(NumberText.fixed(baseline, 2)) → \(NumberText.fixed(other, 2)) on \(otherSide)",
        ]
    }
}
