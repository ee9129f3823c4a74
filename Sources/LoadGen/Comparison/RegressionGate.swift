// Decides whether a comparison may pass in CI. An interval can't show that a slowdown is just below or just above a
// limit, so the limit lies midway between two things that it can exclude: no slowdown, and twice the limit.
import LabKit

struct RegressionGate {
    /// Ordered from best to worst.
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

    /// As in the table, a latency of 13 ms against 10 ms is slower by 30 %, and so is a rate of 7 against 10.
    private func slowdown(_ ratio: Double, of row: ComparisonRow) -> Double {
        row.quantity.isLessBetter ? 1 / ratio - 1 : 1 - ratio
    }

    private func decision(_ row: ComparisonRow) -> Decision {
        guard let low = row.low, let high = row.high else { return .undecided }
        if slowdown(row.ratio, of: row) > limit { return slowdown(high, of: row) > 0 ? .failed : .undecided }
        // The machine may have caused the outliers, or the side may stall in some of its runs.
        if let all = row.comparison, !all.badOutliers.isEmpty, slowdown(all.untrimmedRatio, of: row) > limit {
            return .undecided
        }
        return slowdown(low, of: row) < 2 * limit ? .passed : .undecided
    }

    private func name(_ row: ComparisonRow) -> String { "\(row.otherSide) in “\(row.row)”" }

    /// The decision in words, and what the gate did not judge.
    var summary: String { ([verdict] + omissions + rows.compactMap(\.outlierText)).joined(separator: " ") }

    private var verdict: String {
        let size = ComparisonText.percent(limit)
        let names = rows.filter { decision($0) == decision }.map(name)
        switch decision {
        case .passed:
            let bounds = rows.compactMap { row in row.low.map { (row: row, share: slowdown($0, of: row)) } }
            guard let widest = bounds.max(by: { $0.share < $1.share }), widest.share > limit else {
                return "Gate passed: no side is slower by more than \(size)."
            }
            return "Gate passed: every estimate is within \(size), but the interval of \(name(widest.row)) allows a "
                + "loss of up to \(ComparisonText.percent(widest.share))."
        case .failed: return "Gate FAILED, slower by more than \(size): \(names.joined(separator: ", "))."
        case .undecided:
            return "The gate can't tell. "
                + (obstacle ?? "Give a larger --budget or a larger limit for \(names.joined(separator: ", ")).")
        }
    }

    /// Lists what the gate did not judge, so that a reader doesn't assume that a pass covers it.
    private var omissions: [String] {
        guard decision == .passed else { return [] }
        let worse = result.rows.filter { !$0.leads && $0.detail == nil && $0.verdict == .worse }.map(name)
        let lists: KeyValuePairs<String, [String]> = [
            "Worse, but not judged by the gate": worse, "Not measured": (result.untouched ?? []).map(\.row),
            "Missed thresholds": result.failedChecks.filter { $0.check == Check.threshold }.map(\.detail),
        ]
        return lists.filter { !$1.isEmpty }.map { "\($0): \($1.joined(separator: ", "))." }
            + [result.uncheckedText].compactMap(\.self)
    }

    /// The warnings of the comparison's conclusion, repeated for readers who see only the gate.
    private var caveats: [String] {
        let warnings = obstacle == nil ? result.warningText : nil
        // The summary of a pass has them already.
        let unchecked = decision == .passed ? nil : result.uncheckedText
        return [result.inequality, warnings, unchecked].compactMap(\.self)
    }

    /// The gate as Markdown, for the summary of a CI job or a comment on a pull request.
    var markdown: String {
        let lines = rows.map { row in
            [
                row.row, "\(row.baselineSide) \(ComparisonText.figure(row.baseline, of: row))",
                "\(row.otherSide) \(ComparisonText.figure(row.other, of: row))", row.findingText,
                (obstacle == nil ? decision(row) : .undecided).word,
            ]
        }
        let table = ReportTable(head: ["row", "baseline", "side", "the side is", "gate"], rows: lines, numbers: 1..<3)
        return "**\(MarkdownReport.escaped(summary))**\n\n" + caveats.map { ReportPart.paragraph($0).markdown }.joined()
            + table.markdown
    }

    /// A test case for each primary row and each check. An undecided row fails too, as in the exit status.
    var junit: String {
        let cases = rows.map { row in
            Check(
                "\(row.row): \(row.otherSide) against \(row.baselineSide)", passed: decision(row) == .passed,
                detail: "\(decision(row).word): \(row.findingText)" + (row.outlierText.map { ". " + $0 } ?? ""))
        }
        let whole = Check("comparison_usable", passed: obstacle == nil, detail: obstacle ?? "complete and valid")
        return JUnitReport.render(
            [whole] + cases + (result.checks ?? []), name: result.id, kind: "compare", seconds: result.seconds)
    }
}
