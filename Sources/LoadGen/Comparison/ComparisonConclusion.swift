// What a comparison means, in words: which side is faster for what, and which one to choose. It claims a difference
// only for rows that have that verdict.
import LabKit

extension ComparisonReport {
    /// Rows that one clause names. The others are counted.
    private static let namedRowsMax: Int = 3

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

    /// One sentence for each side, and one that says what to do.
    package var conclusion: String {
        guard !rows.isEmpty else { return "Nothing was measured." }
        return (otherNames.map(findings) + [advice].compactMap(\.self)).joined(separator: " ")
    }

    private static func distinct(_ names: [String]) -> [String] {
        names.reduce(into: []) { found, name in if !found.contains(name) { found.append(name) } }
    }

    private func findings(of side: String) -> String {
        // What the generator costs says nothing about a side.
        let own: [ComparisonRow] = rows.filter { $0.otherSide == side && !$0.row.hasSuffix("generator CPU") }
        func clause(_ verdict: Verdict, _ words: String = "") -> String? {
            let found: [ComparisonRow] = own.filter { $0.verdict == verdict }.sorted { $0.factor > $1.factor }
            guard !found.isEmpty else { return nil }
            var parts: [String] = found.prefix(Self.namedRowsMax).map { row in
                (words.isEmpty ? row.difference + " for " : "") + "“\(row.row)”"
            }
            if found.count > parts.count {
                let rest: String = NumberText.counted(found.count - parts.count, "more row")
                parts.append(words.isEmpty ? "\(verdict == .better ? "better" : "worse") for \(rest)" : rest)
            }
            let last: String = parts.removeLast()
            return words + (parts.isEmpty ? last : parts.joined(separator: ", ") + " and " + last)
        }
        let clauses: [String?] = [
            clause(.better), clause(.worse), clause(.same, "the same for "),
            clause(.unclear, "within the noise for "), clause(.none, "without a verdict for "),
        ]
        let baselines: [String] = Self.distinct(own.map(\.baselineSide))
        let against: String = baselines.count == 1 ? baselines[0] : "its peers"
        return "Against \(against), \(side) is \(clauses.compactMap(\.self).joined(separator: "; "))."
    }

    private func has(_ verdict: Verdict, _ side: String? = nil) -> Bool {
        rows.contains { $0.verdict == verdict && (side ?? $0.otherSide) == $0.otherSide }
    }

    private var advice: String? {
        guard isInterleaved else { return "Stored runs can't prove a difference; for that, compare commits." }
        let differs: Bool = has(.better) || has(.worse)
        if !differs, has(.none) { return "Measure again with more --blocks." }
        switch kind {
        case .peers, .runs: return nil
        case .aa:
            return differs
                ? "Equal sides were told apart, so don't trust a comparison on this machine."
                : "Equal sides were not told apart, so comparisons on this machine are sound."
        case .security: return has(.worse) ? "Plan for that cost when you secure a cluster." : "Secure the cluster."
        case .commits:
            return has(.worse) ? "Find out why \(otherName) is worse before you ship it." : "No regression was found."
        case .backends, .allocators, .engines, .transports, .matrix: return choice
        }
    }

    private var choice: String {
        let gaining: [String] = otherNames.filter { has(.better, $0) }
        let winners: [String] = gaining.filter { !has(.worse, $0) }
        if !winners.isEmpty { return "Choose \(winners.joined(separator: " or ")): it is ahead, and worse in no row." }
        if !gaining.isEmpty {
            return "Choose \(gaining.joined(separator: " or ")) if your load is like the rows that it wins; otherwise "
                + "choose \(baselineName)."
        }
        if has(.worse) { return "Choose \(baselineName): no row speaks against it." }
        guard has(.unclear) else { return "Any side will do." }
        return "Nothing speaks for a change; to see smaller differences, measure with more --blocks."
    }
}

extension ComparisonRow {
    /// The ratio or its inverse, whichever is above 1.
    fileprivate var factor: Double { ratio >= 1 ? ratio : 1 / ratio }

    /// `2.7× faster`, `1.04× worse`.
    fileprivate var difference: String {
        let direction: String = quantity.isSpeed ? word : verdict == .better ? "better" : "worse"
        return "\(NumberText.fixed(factor, factor < 1.2 ? 2 : 1))× \(direction)"
    }
}
