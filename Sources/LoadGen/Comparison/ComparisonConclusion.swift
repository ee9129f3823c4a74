// What a comparison means, in two sentences: what differs, and what to do. It claims a difference only for rows that
// have that verdict, and never advises a side without naming a row in which that side is or may be worse.
import LabKit

/// The rows of one side against one baseline.
struct SidePair {
    let side: String
    let baseline: String
    let rows: [ComparisonRow]

    /// The rows with this verdict: primary ones first, then by the size of the difference.
    func rows(_ verdict: Verdict) -> [ComparisonRow] {
        rows.filter { $0.verdict == verdict }.sorted { $0.leads == $1.leads ? $0.factor > $1.factor : $0.leads }
    }

    /// The products of the proven ratios: of the primary rows, and of all. An unproven ratio may be noise.
    var score: (primary: Double, all: Double) {
        let proven = rows.filter(\.differs)
        return (proven.filter(\.leads).reduce(1) { $0 * $1.ratio }, proven.reduce(1) { $0 * $1.ratio })
    }

    /// `hashlog is slower by 22 % in “fill” (and worse in 1 more row) but better by 13 % in “memory”`.
    func findings(hasIntervals: Bool) -> String {
        let groups = [rows(.better), rows(.worse)].filter { !$0.isEmpty }.sorted { $0[0].leads && !$1[0].leads }
        let clauses = groups.map { rows in
            let (first, verdict) = (rows[0], rows[0].verdict.rawValue)
            let size = first.difference(first.quantity.isSpeed ? first.word : verdict, hasInterval: hasIntervals)
            let rest = rows.count > 1 ? " and \(verdict) in \(NumberText.counted(rows.count - 1, "more row"))" : ""
            return "\(size) in “\(first.row)”\(rest)"
        }
        return "\(side) is " + clauses.joined(separator: ", but ")
    }
}

extension ComparisonReport {
    /// The pairs of sides that the conclusion describes. The others are counted.
    private static let namedPairsMax: Int = 3
    private static let causesMax: Int = 2

    private var baselineNames: [String] { Self.distinct(rows.map(\.baselineSide)) }
    private var otherNames: [String] { Self.distinct(rows.map(\.otherSide)) }

    /// The baseline's name, or a word for it if the rows have several.
    var baselineName: String { baselineNames.count == 1 ? baselineNames[0] : kind == .peers ? "peer" : "baseline" }
    /// The name of the side that is compared with the baseline, or a word for it if there are several.
    var otherName: String { otherNames.count == 1 ? otherNames[0] : kind == .peers ? "Strata" : "other side" }
    /// Whether all rows compare the same two sides.
    var isOnePair: Bool { baselineNames.count == 1 && otherNames.count == 1 }

    /// `uring against posix`; the kind if nothing was measured.
    var sidesText: String {
        guard !rows.isEmpty else { return kind.rawValue }
        return "\(otherNames.joined(separator: ", ")) against \(baselineNames.joined(separator: ", "))"
    }

    /// A few sentences. A comparison that is not valid says so first, and gives no advice.
    package var conclusion: String {
        guard !rows.isEmpty else { return "Nothing was measured." }
        guard isInterleaved else { return "Stored runs can't prove a difference; for that, compare commits." }
        if let choicesByLoad { return choicesByLoad }
        let sentences = isValid ? [inequality, findings, stages, causes, advice] : [validity, inequality, findings]
        return sentences.compactMap(\.self).joined(separator: " ")
    }

    static func distinct<Name: Equatable>(_ names: [Name]) -> [Name] {
        names.reduce(into: []) { found, name in if !found.contains(name) { found.append(name) } }
    }

    /// What the generator costs says nothing about a side, and details only explain.
    private var sideRows: [ComparisonRow] { rows.filter { !$0.row.hasSuffix("generator CPU") && $0.detail == nil } }

    /// The proven difference that the conclusion explains.
    private var mainRow: ComparisonRow? {
        sideRows.first { $0.leads && $0.differs } ?? sideRows.first(where: \.differs)
    }

    /// The stages of a write that account for most of the main difference; nil if no such stage is proven to differ.
    private var stages: String? {
        guard let main = mainRow else { return nil }
        let all = rows.filter { $0.otherSide == main.otherSide && $0.isStage }.sorted { $0.change > $1.change }
        // A small stage can double without any effect.
        let least = (all.first?.change ?? 0) / 2
        let clauses = all.filter { $0.verdict == main.verdict && $0.change >= least }.prefix(Self.causesMax).map {
            row in
            "\(NumberText.milliseconds(row.change / 1000)) ms \(main.verdict == .worse ? "more" : "less") "
                + (row.detail?.cause ?? "")
        }
        guard !clauses.isEmpty else { return nil }
        return "With \(main.otherSide), a write spends " + clauses.joined(separator: ", and ") + "."
    }

    /// The costs that differ in the same direction as the main difference; nil if there are none.
    var causes: String? {
        guard let main = mainRow else { return nil }
        let costs = rows.filter { $0.otherSide == main.otherSide && $0.verdict == main.verdict && $0.canBeCause }
        let clauses = costs.sorted { $0.factor > $1.factor }.prefix(Self.causesMax).map { row in
            "\(row.detail?.cause ?? "") from \(ComparisonText.figure(row.baseline)) to "
                + "\(ComparisonText.figure(row.other))\(row.quantity == .cost ? " µs" : "")"
        }
        guard !clauses.isEmpty else { return nil }
        return "For one operation, \(main.otherSide) \(main.verdict == .worse ? "raises" : "lowers") "
            + clauses.joined(separator: ", and ") + "."
    }

    var pairs: [SidePair] {
        Self.distinct(sideRows.map { [$0.otherSide, $0.baselineSide] }).map { names in
            SidePair(
                side: names[0], baseline: names[1], rows: sideRows.filter { [$0.otherSide, $0.baselineSide] == names })
        }
    }

    private func has(_ verdict: Verdict) -> Bool { sideRows.contains { $0.verdict == verdict } }

    var findings: String {
        let differing = pairs.filter { $0.rows.contains(where: \.differs) }
        guard !differing.isEmpty else { return noDifference }
        var parts: [String] = []
        for (index, pair) in differing.prefix(Self.namedPairsMax).enumerated() {
            let isNewBaseline = index == 0 || differing[index - 1].baseline != pair.baseline
            let against = isNewBaseline ? "\(index == 0 ? "Against" : "against") \(pair.baseline), " : ""
            parts.append(against + pair.findings(hasIntervals: differing.count == 1))
        }
        if differing.count > parts.count {
            parts.append("the table has \(NumberText.counted(differing.count - parts.count, "more side"))")
        }
        return (parts + [unproven].compactMap(\.self)).joined(separator: "; ") + "."
    }

    /// Names the sides without a proven difference, which a reader would otherwise miss.
    private var unproven: String? {
        let names = pairs.filter { !$0.rows.contains(where: \.differs) }.map { pair in
            pair.side + (baselineNames.count == 1 ? "" : " against \(pair.baseline)")
        }
        guard !names.isEmpty else { return nil }
        let listed = names.count > Self.namedPairsMax ? "\(names.count) other sides" : names.joined(separator: " and ")
        return "no difference was found for \(listed)"
    }

    private var noDifference: String {
        guard has(.same) || has(.unclear) else { return "There are too few blocks for a verdict." }
        let sides = ComparisonText.listed(baselineNames + otherNames)
        let unclear = sideRows.filter { $0.verdict == .unclear }
        let candidates = unclear.contains(where: \.leads) ? unclear.filter(\.leads) : unclear
        let ends = candidates.flatMap { row in [row.low, row.high].compactMap(\.self).map { (row: row, ratio: $0) } }
        guard let widest = ends.max(by: { max($0.ratio, 1 / $0.ratio) < max($1.ratio, 1 / $1.ratio) }) else {
            return "No difference was found between \(sides)."
        }
        return "No difference was found between \(sides), but one of up to \(widest.row.size(of: widest.ratio)) in "
            + "“\(widest.row.row)” is possible."
    }

    private var advice: String? {
        guard failures.isEmpty else {
            return "\(NumberText.counted(failures.count, "measurement")) failed, so there is no advice."
        }
        guard has(.better) || has(.worse) || has(.same) || has(.unclear) else {
            return "Measure at least \(PairedComparison.blocksMin) blocks."
        }
        switch kind {
        case .peers, .kafka, .keys, .runs: return nil
        case .aa:
            return rows.contains(where: \.differs)
                ? "These sides are equal, so repeat this before you trust a comparison on this machine."
                : "That is right, because these sides are equal."
        case .security:
            return has(.worse)
                ? "Plan for that cost when you secure a cluster." : "Secure the cluster\(doubt(in: sideRows))."
        case .commits:
            return has(.worse)
                ? "Find out why \(otherName) is worse before you ship it."
                : "\(otherName) shows no regression\(doubt(in: sideRows))."
        default: return choice
        }
    }

    private var choice: String {
        let gaining = pairs.filter { !$0.rows(.better).isEmpty }.sorted { $0.score > $1.score }
        if let winner = gaining.first(where: { $0.rows(.worse).isEmpty }) {
            return "Choose \(winner.side)\(doubt(in: winner.rows))."
        }
        if let pair = gaining.first, let win = pair.rows(.better).first, let loss = pair.rows(.worse).first {
            return "Choose \(pair.side) only if “\(win.row)” matters more to you than “\(loss.row)”."
        }
        if has(.worse) { return "Choose \(baselineName)\(doubt(in: sideRows, ofBaseline: true))." }
        return has(.unclear) || has(.none) ? "To see smaller differences, give a larger --budget." : "Any side will do."
    }

    /// `, but it may be worse by up to 12 % in “writes”`; empty if the rows exclude a loss of interest.
    private func doubt(in rows: [ComparisonRow], ofBaseline: Bool = false) -> String {
        // The worst ratio that the interval allows for the advised side; 0 without an interval.
        func worst(_ row: ComparisonRow) -> Double { (ofBaseline ? row.high.map { 1 / $0 } : row.low) ?? 0 }
        let open = rows.filter { [.unclear, .none].contains($0.verdict) && worst($0) < 1 / (1 + VerdictRule.sameMax) }
        guard let first = open.min(by: { $0.leads == $1.leads ? worst($0) < worst($1) : $0.leads }) else { return "" }
        let size = worst(first) > 0 ? " by up to \(first.size(of: worst(first)))" : ""
        let others = Set(open.map(\.row)).count - 1
        let rest = others > 0 ? ". A loss is also possible in \(NumberText.counted(others, "other row"))" : ""
        return ", but it may be worse\(size) in “\(first.row)”\(rest)"
    }
}
