// The advice of a preset, load by load: which side to choose, what was proven, and why. Where nothing was proven, it
// says how large a difference could still be.
import LabKit

/// A load for which a preset gives advice of its own.
struct AdvisedLoad: Codable, Hashable, Sendable {
    /// The name of the load's measurement. The names of its rows begin with this name.
    var name: String
    /// The load in plain words, as they follow "Use uring for" in the advice.
    var purpose: String
    /// Explains what the compared option changes under this load. The text must be true for any measured figures.
    var mechanism: String
    /// The arguments of LoadGen that all sides share.
    var command: String
    var windowSeconds: Double

    /// A tail counts for the advice only if a side's windows add up to this. In less time, a few stalls decide it.
    /// `SECONDS_MIN` in Scripts/lib/performance_page/tails.py must be equal; Tests/Scripts/check-performance checks it.
    private static let tailSecondsMin: Double = 30

    fileprivate func counts(_ row: ComparisonRow) -> Bool {
        let isLongEnough = windowSeconds * Double(row.samples.side.count) >= Self.tailSecondsMin
        return row.load == name && (isLongEnough || !row.row.hasPrefix(name + " p99"))
    }
}

/// What a comparison found for one load.
struct LoadAdvice {
    /// The name suffix of the row that holds the mean latency of a write.
    static let wholeWrite: String = "mean latency"

    let load: AdvisedLoad
    let conclusion: ComparisonConclusion

    /// The advice as a paragraph: the choice, each side's primary row, and the reasons.
    var text: String {
        let choice = conclusion.advice ?? [Self.tie([load])] + conclusion.small(in: conclusion.pairs.flatMap(\.rows))
        let intervals = conclusion.rows.filter(\.leads).map { row in
            let range = row.intervalEnds.map { "may be from \($0.low) to \($0.high)" }
            let speed = row.differs ? "is \(row.findingText)" : range ?? "needs more blocks for a verdict"
            return "Against \(row.baselineSide), \(row.otherSide) \(speed)."
        }
        return (choice + intervals + [stage, load.mechanism].compactMap(\.self)).joined(separator: " ")
    }

    fileprivate static func tie(_ loads: [AdvisedLoad]) -> String {
        "No clear choice was found \(ComparisonText.listed(loads.map { "for " + $0.purpose }))."
    }

    /// The medians of the one stage that the option changes, beside the whole time of a write.
    private var stage: String? {
        let stages = conclusion.rows.filter(\.isStage)
        guard let first = stages.first, let place = first.detail?.cause,
            let whole = conclusion.rows.first(where: { $0.row == "\(load.name) \(Self.wholeWrite)" })
        else { return nil }
        let others = stages.map { "\(NumberText.threeDigits($0.other)) ms with \($0.otherSide)" }
        return "With \(first.baselineSide), a write spends \(NumberText.threeDigits(first.baseline)) of its "
            + "\(NumberText.threeDigits(whole.baseline)) ms \(place). "
            + "That stage takes \(ComparisonText.listed(others))."
    }
}

extension ComparisonReport {
    /// The advice for each measured load that gets its own. Empty if the comparison is invalid or a measurement failed.
    var loadAdvice: [LoadAdvice] {
        guard isValid, failures.isEmpty else { return [] }
        return (loads ?? []).compactMap { load in
            var part = ComparisonConclusion(rows.filter(load.counts), subject: load.name, purpose: load.purpose)
            if load.name == "skiplist", part.choice?.preferred == "arena" {
                part.knownReason = "it allocates and frees a memtable's memory all at once, not entry by entry"
            }
            return part.rows.contains { $0.verdict != .none } ? LoadAdvice(load: load, conclusion: part) : nil
        }
    }

    /// The choice for each load, the most important first, then the findings of other rows. Nil if no load has advice.
    var choicesByLoad: [String]? {
        let advice = loadAdvice
        guard !advice.isEmpty else { return nil }
        let chosen = advice.map(\.conclusion).compactMap { part in part.choice.map { (part: part, pair: $0) } }
            .sorted { ComparisonRow.byWeight($0.pair.mattering[0], $1.pair.mattering[0]) }
        var given: Set<String?> = []
        var sentences = chosen.flatMap { part, pair in
            let reason = part.reasons(of: pair).first
            return part.statement(pair, isAdvice: true, reason: given.insert(reason).inserted ? reason : nil)
        }
        let ties = advice.filter { $0.conclusion.choice == nil }.map(\.load)
        if !ties.isEmpty { sentences.append(LoadAdvice.tie(ties)) }
        let winners = Self.distinct(chosen.map(\.pair.preferred))
        if advice.count > 1, winners.count == 1, winners[0] != baselineName,
            !sideRows.contains(where: { $0.otherSide == winners[0] && $0.verdict == .worse })
        {
            sentences.append("If in doubt, use \(winners[0]): it was not clearly worse under any load.")
        }
        let rest = ComparisonConclusion(rows.filter { $0.load == nil })
        return rest.differences.isEmpty ? sentences : sentences + ["Other rows differ too."] + rest.findings
    }
}
