// A comparison as Markdown for people and as samples for Prometheus.
import LabKit
import Telemetry

enum ComparisonText {
    /// Formats a value with at least three significant digits, down to 0.01.
    static func figure(_ value: Double) -> String {
        value >= 100 ? NumberText.rate(value) : NumberText.fixed(value, value >= 10 ? 1 : value >= 1 ? 2 : 4)
    }

    /// A value with the row's unit.
    static func figure(_ value: Double, of row: ComparisonRow) -> String { "\(figure(value)) \(row.quantity.rawValue)" }

    static func percent(_ part: Double) -> String { NumberText.fixed(100 * part, part < 0.1 ? 1 : 0) + " %" }

    /// `a`, `a and b`, `a, b and c`.
    static func listed(_ parts: [String]) -> String {
        parts.dropLast().joined(separator: ", ") + (parts.count > 1 ? " and " : "") + (parts.last ?? "")
    }

    /// A side's name for a sentence. One such as `16` or `--io uring` would not read as a name without quotes.
    static func named(_ side: String) -> String { side.first?.isLetter == true ? side : "“\(side)”" }

    static func interval(_ row: ComparisonRow) -> String {
        guard let low = row.low, let high = row.high else { return "–" }
        return "\(NumberText.fixed(low, 3)) … \(NumberText.fixed(high, 3))"
    }

    static func probability(_ row: ComparisonRow) -> String {
        row.pValue.map { $0 < 0.001 ? "< 0.001" : NumberText.fixed($0, 3) } ?? "–"
    }

    /// Describes the machine, the commit and the size of the comparison.
    static func surroundings(_ result: ComparisonReport) -> String {
        let machine = result.environment
        var text = "\(machine.host): \(machine.cpu), \(machine.processorsText), "
        if machine.memoryLimitBytes != nil { text += machine.memoryText + ", " }
        text += "Linux \(machine.kernel); commit " + machine.shortCommit + (machine.dirty ? " with changes" : "")
        guard result.isInterleaved else { return text }
        let fewest = result.rows.filter(\.leads).map(\.samples.side.count).min() ?? result.blocks
        text += "; \(fewest < result.blocks ? "\(fewest) to " : "")\(NumberText.counted(result.blocks, "block")) "
        return text + "in \(NumberText.fixed(result.seconds, 0)) s, seed \(result.seed)"
    }

    /// The command line, quoted for a shell.
    static func command(_ result: ComparisonReport) -> String? {
        result.command.map { shellLine(["LoadGen"] + RunNotes.split($0).rest) }
    }

    /// Joins words so that a shell splits them again.
    static func shellLine(_ words: [String]) -> String {
        let quoted = words.map { word in
            let isPlain = !word.isEmpty && word.allSatisfy { $0.isLetter || $0.isNumber || "-_=.,:/%".contains($0) }
            return isPlain ? word : "'\(word.replacing("'", with: "'\\''"))'"
        }
        return quoted.joined(separator: " ")
    }

    /// Caveats that a reader must know. The conclusion itself says if a comparison is not valid.
    static func remarks(_ result: ComparisonReport) -> [String] {
        var remarks = result.isValid ? [result.validity].compactMap(\.self) : []
        if result.state == .aborted { remarks.append("Interrupted: these are the blocks that were complete.") }
        if let budget = result.budgetSeconds, result.seconds > budget, result.blocks == PairedComparison.blocksMin {
            remarks.append(
                "An interval needs \(result.blocks) blocks, which took longer than the budget of "
                    + "\(NumberText.fixed(budget, 0)) s. Choose fewer --rows or a larger --budget.")
        }
        if result.isInterleaved, result.rule == nil {
            remarks.append(
                "These verdicts come from an earlier rule, which misses many differences. "
                    + "LoadGen report FOLDER --judge-again applies the current rule.")
        }
        return remarks
    }

    static func method(_ result: ComparisonReport) -> [String] {
        let blocks =
            "A block runs every side in random order, each time in new processes. A ratio is paired within "
            + "blocks, so it can differ from the ratio of the medians. Above 1 is better than the baseline."
        guard result.rule != nil else { return [blocks] }
        return [
            result.curve == nil ? blocks : Curve.method,
            "The interval is a t interval of the ratios' logarithms; from ten blocks on, the extreme ones are trimmed. "
                + "It is widened for the number of rows (Holm), so that equal sides differ in at most 3 of 100 tables.",
            "A side is faster or slower if the interval excludes 1 and the difference exceeds 3 %. “Same” means a "
                + "smaller difference, or an interval within 5 %. “Not clear” means that the interval allows both no "
                + "difference and one that matters. Docs/Measure/Verdicts.md has the details.",
        ]
    }

    /// A file begins with the answer and folds the rest away. A terminal shows the last lines, so there it comes last.
    /// - Parameter isForTerminal: nothing renders the text, so markup in a name needs no escape.
    static func markdown(_ result: ComparisonReport, isForTerminal: Bool = false) -> String {
        func plain(_ text: String) -> String { isForTerminal ? cell(text) : MarkdownReport.escaped(text) }
        let failed = result.failedChecks.map { check in
            "- \(check.voidsRun || check.isAboutData ? "Failed" : "Warning") \(check.check): \(check.detail)"
        }
        let notable = result.notableSettings
        let settings = (result.sides ?? []).compactMap { side -> String? in
            let values = notable.compactMap { name in side.settings[name].map { "\(name): \($0)" } }
            return values.isEmpty ? nil : "- \(side.name) ran with " + values.joined(separator: ", ")
        }
        let line = command(result).map { "    " + $0.split(whereSeparator: \.isNewline).joined(separator: " ") }
        var parts = [line ?? "", plain(surroundings(result))]
        parts += [settings.map(plain).joined(separator: "\n")] + (isForTerminal ? result.notes.map(plain) : [])
        if isForTerminal, let curve = result.curve {
            let (head, lines) = curve.table(rows: result.rows)
            parts.append(padded(head, lines, numbers: curve.numberColumns, plain))
        } else {
            parts.append(table(result, plain))
        }
        if result.kind == .matrix { parts.append(matrix(result.rows)) }
        if let differences = result.profileDifferences, !differences.isEmpty {
            parts.append("\(ProfileDifference.heading). \(ProfileDifference.explanation)")
            let lines = differences.map(\.cells).map { plain("- \($0[0]) in \($0[1]) (\($0[2]))") }
            parts.append(lines.joined(separator: "\n"))
        }
        parts.append(failed.map(plain).joined(separator: "\n"))
        parts += result.loadAdvice.map { plain($0.text) }
        let overview = ComparisonOverview(result)
        let title = "# \(plain(overview.title))"
        let caveats = (result.failures.map { "Not measured: \($0)" } + remarks(result)).map(plain)
        let gate = RegressionGate(result).map { plain($0.summary) } ?? ""
        func joined(_ parts: [String]) -> String { parts.filter { !$0.isEmpty }.joined(separator: "\n\n") + "\n" }
        guard !isForTerminal else {
            return joined([title] + parts + caveats + [result.answer.map(plain).joined(separator: "\n"), gate])
        }
        let summary = padded(overview.head, overview.rows, numbers: overview.numbers, plain)
        let first = [title, plain(overview.subject ?? ""), plain(result.conclusion), gate, summary, overview.caption]
        return joined(first + caveats + result.notes.map(plain)) + "\n"
            + MarkdownReport.folded("All rows, and what was run", joined(parts))
    }

    private static func table(_ result: ComparisonReport, _ plain: (String) -> String) -> String {
        let head = ["row", result.baselineName, result.otherName, "ratio", "blocks", "\(result.otherName) is"]
        let rows = result.lines.map { line -> [String] in
            switch line {
            case .untouched(let row): return [row.row, "", "", "", "", row.reason]
            case .measured(let row):
                let names = result.isOnePair ? ["", ""] : [row.baselineSide + " ", row.otherSide + " "]
                let hasOnlyInterval = row.verdict == .none && row.low != nil
                return [
                    row.row, names[0] + figure(row.baseline, of: row), names[1] + figure(row.other, of: row),
                    NumberText.fixed(row.ratio, 3), String(row.samples.side.count),
                    row.shownFinding + (hasOnlyInterval ? " (ratio \(interval(row)))" : ""),
                ]
            }
        }
        return padded(head, rows, numbers: 1..<head.count - 1, plain)
    }

    /// A table whose columns are padded, because it is read on a terminal too.
    private static func padded(
        _ head: [String], _ rows: [[String]], numbers: Range<Int>, _ plain: (String) -> String
    ) -> String {
        guard !rows.isEmpty else { return "" }
        let cells = ([head] + rows).map { $0.map(plain) }
        let widths = head.indices.map { column in cells.map { $0[column].count }.max() ?? 0 }
        var lines = cells.map { line in
            line.enumerated().map { column, text in
                let padding = String(repeating: " ", count: widths[column] - text.count)
                return numbers.contains(column) ? padding + text : text + padding
            }
        }
        let rule = widths.enumerated().map { column, width in
            String(repeating: "-", count: max(1, width - 1)) + (numbers.contains(column) ? ":" : "-")
        }
        lines.insert(rule, at: 1)
        return lines.map { "| " + $0.joined(separator: " | ") + " |" }.joined(separator: "\n")
    }

    /// Keeps a user's text inside its cell.
    private static func cell(_ text: String) -> String {
        text.split(whereSeparator: \.isNewline).joined(separator: " ").replacing("|", with: "\\|")
    }

    /// Ratios by row and side. Significant differences are bold.
    private static func matrix(_ rows: [ComparisonRow]) -> String {
        let grid = ComparisonGrid(rows)
        guard let baseline = rows.first?.baselineSide else { return "" }
        var text = "Ratios to \(baseline); bold ones are proven differences:\n\n| row | "
        text += grid.sides.map(cell).joined(separator: " | ") + " |\n|---|" + grid.sides.map { _ in "--:|" }.joined()
        for name in grid.rows {
            let cells = grid.sides.map { side in
                guard let row = grid[name, side] else { return "–" }
                let ratio = NumberText.fixed(row.ratio, 2)
                return row.differs ? "**\(ratio)**" : ratio
            }
            text += "\n| \(cell(name)) | " + cells.joined(separator: " | ") + " |"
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
        gauge("ratio", "Ratio of a side to the baseline, paired within blocks; above 1 is better.") { $0.ratio }
        gauge("ratio_low", "Lower end of the ratio's interval.") { $0.low }
        gauge("ratio_high", "Upper end of the ratio's interval.") { $0.high }
        gauge("baseline", "Median of the baseline, in the unit of the row.") { $0.baseline }
        gauge("side", "Median of the side, in the unit of the row.") { $0.other }
        gauge("noise_ratio", "Standard deviation of one run, as a fraction.") { $0.noise }
        gauge("detectable_ratio", "Smallest difference that would have been seen, as a fraction.") { $0.detectable }
        text.family("loadgen_compare_verdict", .gauge, "1 for the verdict of a row.")
        for row in result.rows {
            let word = row.verdict == .unclear ? "unsure" : row.verdict == .none ? "none" : row.word
            text.sample("loadgen_compare_verdict", labels(row) + [("verdict", word)], 1)
        }
        return text.text + (result.curve?.prometheus(rows: result.rows, host: result.environment.host) ?? "")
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
