// A comparison as Markdown for people and as samples for Prometheus.
import LabKit
import Telemetry

enum ComparisonText {
    /// Formats a value with at least three significant digits, down to 0.01.
    static func figure(_ value: Double) -> String {
        value >= 100 ? NumberText.rate(value) : NumberText.fixed(value, value >= 10 ? 1 : value >= 1 ? 2 : 4)
    }

    static func percent(_ part: Double) -> String { NumberText.fixed(100 * part, part < 0.1 ? 1 : 0) + " %" }

    static func interval(_ row: ComparisonRow) -> String {
        guard let low = row.low, let high = row.high else { return "–" }
        return "\(NumberText.fixed(low, 3)) … \(NumberText.fixed(high, 3))"
    }

    static func probability(_ row: ComparisonRow) -> String {
        row.pValue.map { $0 < 0.001 ? "< 0.001" : NumberText.fixed($0, 3) } ?? "–"
    }

    /// The verdict. An unclear one also shows the smallest detectable difference.
    static func verdict(_ row: ComparisonRow) -> String {
        guard row.verdict == .unclear, let detectable = row.detectable else { return row.word }
        return "~ (could see ≥ \(percent(detectable)))"
    }

    /// Describes the machine, the commit and the size of the comparison.
    static func surroundings(_ result: ComparisonReport) -> String {
        let machine = result.environment
        var text = "\(machine.host): \(machine.cpu), \(machine.vcpus) vCPU, Linux \(machine.kernel); commit "
        text += machine.shortCommit + (machine.dirty ? " with changes" : "")
        guard result.isInterleaved else { return text }
        text +=
            "; \(result.blocks) blocks, seed \(result.seed), \(NumberText.fixed(result.seconds, 0)) s; steal at most "
        return text + percent(result.steal)
    }

    static let explanation = """
        Each block runs every side once and the baseline twice, in random order, each time in new processes. Ratios \
        are paired inside blocks; above 1 is better than the baseline. The interval is that of Hodges and Lehmann at \
        95 % (below six blocks it goes from the least ratio to the greatest, which is less sure). Noise is what two \
        runs of the baseline differ by. "faster" and "slower" (for memory "less" and "more") need p < 0.05 by \
        Wilcoxon's signed-rank test, corrected for all rows (Holm), and a difference beyond the noise and 3 %. \
        "same": the whole interval lies within them. "~": no difference beyond the noise; in brackets the smallest \
        one that these blocks would have shown in about three of four cases. "–": too few blocks for a verdict on so \
        many rows.
        """

    static func markdown(_ result: ComparisonReport) -> String {
        var text = "# Compared: \(result.kind.rawValue)\n\n**\(result.sidesText).** \(result.summary)\n\n"
        text += surroundings(result) + "\n\n"
        if result.state == .aborted { text += "Interrupted: these are the blocks that were complete.\n\n" }
        text += result.notes.map { $0 + "\n\n" }.joined()
        text += "| row | compared | \(result.baselineName) | \(result.otherName) "
        text += "| ratio | interval | noise ± | p | verdict |\n"
        text += "|---|---|--:|--:|--:|--:|--:|--:|---|\n"
        for row in result.rows {
            let cells = [
                row.row, "\(row.otherSide) by \(row.baselineSide)", "\(figure(row.baseline)) \(row.quantity.rawValue)",
                "\(figure(row.other)) \(row.quantity.rawValue)", "**\(NumberText.fixed(row.ratio, 3))**", interval(row),
                row.noise.map(percent) ?? "–", probability(row), verdict(row),
            ]
            text += "| " + cells.joined(separator: " | ") + " |\n"
        }
        if result.kind == .matrix { text += "\n" + matrix(result.rows) }
        text += result.failures.map { "\nNot measured: \($0)\n" }.joined()
        return text + (result.isInterleaved ? "\n\(explanation)\n" : "") + "\n\(result.conclusion)\n"
    }

    /// Ratios by row and side. Significant differences are bold.
    private static func matrix(_ rows: [ComparisonRow]) -> String {
        let grid = ComparisonGrid(rows)
        guard let baseline = rows.first?.baselineSide else { return "" }
        var text = "Ratios to \(baseline); bold ones are told apart:\n\n| row | "
        text += grid.sides.joined(separator: " | ") + " |\n|---|" + grid.sides.map { _ in "--:|" }.joined() + "\n"
        for name in grid.rows {
            let cells = grid.sides.map { side in
                guard let row = grid[name, side] else { return "–" }
                let ratio = NumberText.fixed(row.ratio, 2)
                return row.verdict == .better || row.verdict == .worse ? "**\(ratio)**" : ratio
            }
            text += "| \(name) | " + cells.joined(separator: " | ") + " |\n"
        }
        return text
    }

    static func prometheus(_ result: ComparisonReport) -> String {
        var text = PrometheusText()
        func labels(_ row: ComparisonRow) -> [PrometheusText.Label] {
            [
                ("host", result.environment.host), ("comparison", result.kind.rawValue), ("row", row.row),
                ("baseline", row.baselineSide), ("side", row.otherSide), ("unit", row.quantity.rawValue),
            ]
        }
        func gauge(_ name: String, _ help: String, _ value: (ComparisonRow) -> Double?) {
            text.family("loadgen_compare_" + name, .gauge, help)
            for row in result.rows {
                if let value = value(row) { text.sample("loadgen_compare_" + name, labels(row), value) }
            }
        }
        gauge("ratio", "Side by baseline, paired inside blocks; above 1 is better.") { $0.ratio }
        gauge("ratio_low", "Lower end of the ratio's interval.") { $0.low }
        gauge("ratio_high", "Upper end of the ratio's interval.") { $0.high }
        gauge("baseline", "Median of the baseline, in the unit of the row.") { $0.baseline }
        gauge("side", "Median of the side, in the unit of the row.") { $0.other }
        gauge("noise_ratio", "What two runs of the baseline differ by, as a part of 1.") { $0.noise }
        gauge("detectable_ratio", "Smallest difference that would have been seen, as a part of 1.") { $0.detectable }
        text.family("loadgen_compare_verdict", .gauge, "1 for the verdict of a row.")
        for row in result.rows {
            let word = row.verdict == .unclear ? "unsure" : row.verdict == .none ? "none" : row.word
            text.sample("loadgen_compare_verdict", labels(row) + [("verdict", word)], 1)
        }
        return text.text
    }
}

/// Rows by name and side, in the order of the measurements.
struct ComparisonGrid {
    private(set) var rows: [String] = []
    private(set) var sides: [String] = []
    private var cells: [[String]: ComparisonRow] = [:]

    init(_ all: [ComparisonRow]) {
        for row in all {
            if !rows.contains(row.row) { rows.append(row.row) }
            if !sides.contains(row.otherSide) { sides.append(row.otherSide) }
            cells[[row.row, row.otherSide]] = row
        }
    }

    subscript(row: String, side: String) -> ComparisonRow? { cells[[row, side]] }
}
