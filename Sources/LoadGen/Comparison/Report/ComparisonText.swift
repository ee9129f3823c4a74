// The figures, names and standing texts of a comparison, as its reports word them.
import LabKit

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

    static func shortened(_ text: String, to count: Int) -> String {
        text.count <= count ? text : text.prefix(count - 1) + "…"
    }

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

    /// Caveats that a reader must know, besides those of the checks.
    static func remarks(_ result: ComparisonReport) -> [String] {
        // A gate names the outliers itself.
        var remarks = result.slowdownLimit == nil ? result.rows.compactMap(\.outlierText) : []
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
}
