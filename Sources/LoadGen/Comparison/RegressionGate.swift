// Decides whether a comparison may pass in CI. An interval can't show that a slowdown is just below or just above a
// limit, so the limit lies midway between two things that it can exclude: no slowdown, and twice the limit.
import LabKit

struct RegressionGate {
    /// The gravest last.
    enum Decision: Comparable {
        case passed, undecided, failed

        var word: String { self == .passed ? "passed" : self == .failed ? "FAILED" : "can't tell" }
    }

    private let result: ComparisonReport
    /// The tolerated slowdown, as a fraction.
    private let limit: Double

    /// Nil if the comparison was made without a limit.
    init?(_ result: ComparisonReport) {
        guard let limit = result.slowdownLimit else { return nil }
        (self.result, self.limit) = (result, limit)
    }

    private var rows: [ComparisonRow] { result.rows.filter(\.leads) }

    /// Why the rows can't be trusted or are not all there; nil if they can.
    private var obstacle: String? {
        if !result.isValid { return result.validity }
        if result.state != .complete { return "The comparison was interrupted." }
        return result.failures.first.map { "Not measured: \($0)" } ?? (rows.isEmpty ? "Nothing was measured." : nil)
    }

    var decision: Decision { obstacle == nil ? rows.map(decision).max() ?? .undecided : .undecided }

    private func decision(_ row: ComparisonRow) -> Decision {
        // As in the table, a latency of 13 ms against 10 ms is slower by 30 %, and so is a rate of 7 against 10.
        func slowdown(_ ratio: Double) -> Double { row.quantity.isLessBetter ? 1 / ratio - 1 : 1 - ratio }
        guard let low = row.low, let high = row.high else { return .undecided }
        if slowdown(row.ratio) > limit { return slowdown(high) > 0 ? .failed : .undecided }
        return slowdown(low) < 2 * limit ? .passed : .undecided
    }

    /// The decision in a sentence or two.
    var summary: String {
        let size = ComparisonText.percent(limit)
        let names = rows.filter { decision($0) == decision }.map { "\($0.otherSide) in “\($0.row)”" }
        switch decision {
        case .passed: return "Gate passed: no side is slower by more than \(size)."
        case .failed: return "Gate FAILED, slower by more than \(size): \(names.joined(separator: ", "))."
        case .undecided:
            return "The gate can't tell. "
                + (obstacle ?? "Give a larger --budget or a larger limit for \(names.joined(separator: ", ")).")
        }
    }

    /// For the summary of a CI job, or a comment on a pull request.
    var markdown: String {
        let lines = rows.map { row in
            let cells = [
                row.row, "\(row.baselineSide) \(ComparisonText.figure(row.baseline, of: row))",
                "\(row.otherSide) \(ComparisonText.figure(row.other, of: row))", row.findingText,
                (obstacle == nil ? decision(row) : .undecided).word,
            ]
            return "| \(cells.map(MarkdownReport.escaped).joined(separator: " | ")) |\n"
        }
        return "**\(MarkdownReport.escaped(summary))**\n\n| row | baseline | side | the side is | gate |\n"
            + "|---|--:|--:|---|---|\n" + lines.joined()
    }

    /// A test case for each primary row and each check. What the gate can't tell fails too, as the exit status does.
    var junit: String {
        let cases = rows.map { row in
            Check(
                "\(row.row): \(row.otherSide) against \(row.baselineSide)", passed: decision(row) == .passed,
                detail: "\(decision(row).word): \(row.findingText)")
        }
        let whole = Check("comparison_usable", passed: obstacle == nil, detail: obstacle ?? "complete and valid")
        return JUnitReport.render(
            [whole] + cases + (result.checks ?? []), name: result.id, kind: "compare", seconds: result.seconds)
    }
}
