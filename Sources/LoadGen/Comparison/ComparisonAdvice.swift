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
    let load: AdvisedLoad
    /// The comparison, reduced to this load's rows. It has at least one row.
    let part: ComparisonReport
    /// Nil if no difference matters.
    let choice: ComparisonChoice?

    /// The name suffix of the row that holds the mean latency of a write.
    static let wholeWrite: String = "mean latency"

    fileprivate init(load: AdvisedLoad, part: ComparisonReport) {
        (self.load, self.part, choice) = (load, part, ComparisonChoice(among: part.pairs))
    }

    /// The advice as a paragraph: the choice, each difference that matters, each side's primary row, and the reasons.
    var text: String {
        var sentences = choice?.sentences(for: load.purpose, within: load.name, reason: reason) ?? [Self.tie([load])]
        sentences += choice?.remarks(within: load.name) ?? []
        let further = causes.filter { $0 != reason }
        if let side = choice?.pair.side, !further.isEmpty {
            sentences.append("With \(side), \(further.joined(separator: ", and ")).")
        }
        for pair in part.pairs {
            if pair.side != choice?.pair.side {
                sentences += pair.findings(within: load.name)
                sentences += [ComparisonChoice.smallDifference(in: pair.rows, within: load.name)].compactMap(\.self)
            }
            sentences += [interval(of: pair)].compactMap(\.self)
        }
        return (sentences + [stage, load.mechanism].compactMap(\.self)).joined(separator: " ")
    }

    fileprivate static func tie(_ loads: [AdvisedLoad]) -> String {
        "No clear choice was found \(ComparisonText.listed(loads.map { "for " + $0.purpose }))."
    }

    private var causes: [String] { choice.map { ComparisonCause(of: $0.lead, among: part.rows).clauses } ?? [] }

    /// Why the chosen side wins: a known mechanism for this load, or else the first cause that the counters show.
    fileprivate var reason: String? {
        guard let choice, choice.lead.verdict == .better else { return causes.first }
        switch (part.kind, choice.side, load.name) {
        case (.allocators, "arena", "skiplist"):
            return "it allocates and frees a memtable's memory all at once, not entry by entry"
        default: return causes.first
        }
    }

    /// A sentence with the pair's primary row and its interval, for any verdict.
    private func interval(of pair: SidePair) -> String? {
        guard let main = pair.rows.first(where: \.leads) else { return nil }
        let speed =
            main.differs
            ? "is \(main.findingText)"
            : main.intervalEnds.map { "may be from \($0.low) to \($0.high)" } ?? "needs more blocks for a verdict"
        return "Against \(pair.baseline), \(pair.side) \(speed)."
    }

    /// The medians of the one stage that the option changes, beside the whole time of a write.
    private var stage: String? {
        let stages = part.rows.filter(\.isStage)
        guard let first = stages.first, let place = first.detail?.cause,
            let whole = part.rows.first(where: { $0.row == "\(load.name) \(Self.wholeWrite)" })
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
            var part = self
            part.rows = rows.filter(load.counts)
            return part.rows.contains { $0.verdict != .none } ? LoadAdvice(load: load, part: part) : nil
        }
    }

    /// The choice for each load, the most important first, then the findings of other rows. Nil if no load has advice.
    var choicesByLoad: [String]? {
        let advice = loadAdvice
        guard !advice.isEmpty else { return nil }
        let chosen = advice.compactMap { each in each.choice.map { (advice: each, choice: $0) } }
            .sorted { ComparisonRow.byWeight($0.choice.lead, $1.choice.lead) }
        var (sentences, reasons): ([String], Set<String?>) = ([], [])
        for (each, choice) in chosen {
            let reason = reasons.insert(each.reason).inserted ? each.reason : nil
            sentences += choice.sentences(for: each.load.purpose, within: each.load.name, reason: reason)
        }
        let ties = advice.filter { $0.choice == nil }.map(\.load)
        if !ties.isEmpty { sentences.append(LoadAdvice.tie(ties)) }
        let winners = Self.distinct(chosen.map(\.choice.side))
        if advice.count > 1, winners.count == 1, winners[0] != baselineName,
            !sideRows.contains(where: { $0.otherSide == winners[0] && $0.verdict == .worse })
        {
            sentences.append("If in doubt, use \(winners[0]): it was not clearly worse under any load.")
        }
        var rest = self
        rest.rows = rows.filter { $0.load == nil }
        return rest.sideRows.contains(where: \.matters)
            ? sentences + ["Other rows differ too."] + rest.findings : sentences
    }
}
