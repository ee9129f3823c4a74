// The advice of a preset, load by load: which side to choose, what was proven, and why. Where nothing was proven, it
// says how large a difference could still be.
import LabKit

/// A load for which a preset gives advice of its own.
struct AdvisedLoad: Codable, Hashable, Sendable {
    /// The name of its measurement, which begins the names of its rows.
    var name: String
    /// Follows "for" in a sentence.
    var purpose: String
    /// What the compared option changes under this load. It must hold whatever the figures are.
    var mechanism: String
    /// The arguments of LoadGen that all sides share.
    var command: String
    var windowSeconds: Double

    /// A tail counts for the advice only if a side's windows add up to this. In less time, a few stalls decide it.
    private static let tailSecondsMin: Double = 30

    fileprivate func counts(_ row: ComparisonRow) -> Bool {
        let isLongEnough = windowSeconds * Double(row.samples.side.count) >= Self.tailSecondsMin
        return row.load == name && (isLongEnough || !row.row.hasPrefix(name + " p99"))
    }
}

/// What a comparison found for one load.
struct LoadAdvice {
    let load: AdvisedLoad
    /// The comparison with only this load's rows; there is at least one.
    fileprivate let part: ComparisonReport

    /// The sides to choose. It is empty if nothing differs, and nil if every gain comes with a loss.
    fileprivate var choice: [String]? {
        let gaining = part.pairs.filter { !$0.rows(.better).isEmpty }.sorted { $0.score > $1.score }
        guard gaining.isEmpty else {
            let winners = gaining.filter { $0.rows(.worse).isEmpty }
            return winners.isEmpty ? nil : winners.map(\.side)
        }
        let equals = part.pairs.filter { $0.rows(.worse).isEmpty }
        return equals.count == part.pairs.count ? [] : [part.baselineName] + equals.map(\.side)
    }

    var text: String {
        let sentences = [Self.sentence(choice, for: [load])] + part.pairs.flatMap(findings)
        return (sentences + [stage, part.causes, load.mechanism].compactMap(\.self)).joined(separator: " ")
    }

    fileprivate static func sentence(_ choice: [String]?, for loads: [AdvisedLoad]) -> String {
        let purposes = ComparisonText.listed(loads.map { "for " + $0.purpose })
        guard let choice else { return "Each gain comes with a loss \(purposes)." }
        return choice.isEmpty
            ? "No side was clearly better \(purposes)." : "Choose \(choice.joined(separator: " or ")) \(purposes)."
    }

    /// The primary row with its interval, whatever its verdict; then every other proven difference.
    private func findings(of pair: SidePair) -> [String] {
        guard let main = pair.rows.first(where: \.leads) else { return [] }
        let speed =
            main.differs
            ? "is \(main.findingText)"
            : main.intervalEnds.map { "may be from \($0.low) to \($0.high)" } ?? "needs more blocks for a verdict"
        let others = [Verdict.better, .worse].compactMap { verdict -> String? in
            let rows = pair.rows(verdict).filter { !$0.leads }
            let parts = rows.map { "\($0.row.dropFirst(load.name.count + 1)) (\($0.size(of: $0.ratio)))" }
            return parts.isEmpty ? nil : "It is \(verdict.rawValue) in \(ComparisonText.listed(parts))."
        }
        return ["Against \(pair.baseline), \(pair.side) \(speed)."] + others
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

    /// Ends the name of the row with a write's mean time.
    static let wholeWrite: String = "mean latency"
}

extension ComparisonReport {
    /// One for each measured load that has advice. An invalid or failed comparison has none.
    var loadAdvice: [LoadAdvice] {
        guard isValid, failures.isEmpty else { return [] }
        return (loads ?? []).compactMap { load in
            var part = self
            part.rows = rows.filter(load.counts)
            return part.rows.contains { $0.verdict != .none } ? LoadAdvice(load: load, part: part) : nil
        }
    }

    /// The choices for all loads, then what differs in the other rows; nil without advice for a load.
    var choicesByLoad: String? {
        let advice = loadAdvice.sorted { $0.choice != [] && $1.choice == [] }
        guard !advice.isEmpty else { return nil }
        var sentences = Self.distinct(advice.map(\.choice)).map { choice in
            LoadAdvice.sentence(choice, for: advice.filter { $0.choice == choice }.map(\.load))
        }
        var rest = self
        rest.rows = rows.filter { $0.load == nil }
        if rest.rows.contains(where: \.differs) { sentences += ["Other rows differ too.", rest.findings] }
        return sentences.joined(separator: " ")
    }
}
