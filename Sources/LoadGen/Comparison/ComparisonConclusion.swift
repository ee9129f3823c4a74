// Words what some rows mean: those of a whole comparison, or of one of its loads. It claims a difference only for rows
// that have that verdict, and it always names the most important loss of a side that it advises.
import LabKit

struct ComparisonConclusion {
    /// The most pairs or rows that a sentence names. Further ones are only counted.
    private static let namedMax: Int = 3

    /// With the details that explain the others.
    let rows: [ComparisonRow]
    let pairs: [SidePair]
    /// The measurement that begins the names of all rows, if there is one.
    let subject: String?
    /// The load in plain words, as they follow "Use uring for".
    let purpose: String?
    /// Replaces the cause that the counters show for the advised side.
    var knownReason: String?

    init(_ rows: [ComparisonRow], subject: String? = nil, purpose: String? = nil) {
        (self.rows, self.subject, self.purpose) = (rows, subject, purpose)
        pairs = SidePair.all(in: rows.filter(\.judgesSides))
    }

    /// The pair whose difference decides; nil if no difference matters.
    var choice: SidePair? { SidePair.deciding(among: pairs) }

    /// Why the pair's most important row differs, as clauses that can follow "because".
    func reasons(of pair: SidePair) -> [String] {
        let known = pair.side == choice?.side ? knownReason : nil
        return [known].compactMap(\.self) + ComparisonCause(of: pair.mattering[0], among: rows).clauses
    }

    /// The pair's most important difference, and the most important one in the other direction if there is one.
    func statement(_ pair: SidePair, isAdvice: Bool, reason: String?) -> [String] {
        let lead = pair.mattering[0]
        var text = "\(pair.name) \(lead.claim(within: subject))"
        if isAdvice {
            let isGain = lead.verdict == .better
            text = "Use \(ComparisonText.named(pair.preferred))" + (purpose.map { " for " + $0 } ?? "")
            if let drawback = pair.drawback { text += ", unless \(drawback.topic(within: subject)) matters most" }
            text += ": \(isGain ? "it" : pair.name) \(lead.claim(within: subject, namesBaseline: isGain))"
        }
        let opposite = pair.drawback.map { "But \(pair.name) \($0.claim(within: subject, namesBaseline: false))." }
        return [text + (reason.map { ", because " + $0 } ?? "") + "."] + [opposite].compactMap(\.self)
    }

    /// The statement with its causes, and then the pair's other differences.
    private func explanation(_ pair: SidePair, isAdvice: Bool) -> [String] {
        let reasons = reasons(of: pair)
        var sentences = statement(pair, isAdvice: isAdvice, reason: reasons.first)
        if reasons.count > 1 { sentences.insert("Also, with \(pair.name) \(reasons[1]).", at: 1) }
        if reasons.isEmpty, ComparisonCause(of: pair.mattering[0], among: rows).hasCounters {
            sentences.insert("The servers' own counters don't show why.", at: 1)
        }
        for verdict in ComparisonReport.distinct(pair.mattering.map(\.verdict)) {
            let further = pair.mattering.filter { $0.verdict == verdict }.dropFirst()
            var parts = further.prefix(Self.namedMax).map { "\($0.topic(within: subject)) (\($0.size(of: $0.ratio)))" }
            if further.count > parts.count { parts.append(NumberText.counted(further.count - parts.count, "more row")) }
            guard !parts.isEmpty else { continue }
            sentences.append("\(pair.name) is also \(verdict.rawValue) in \(ComparisonText.listed(parts)).")
        }
        return sentences
    }

    /// Which side to use and why, with its losses that are small or unproven. Nil if no difference matters.
    var advice: [String]? {
        guard let pair = choice, let lead = pair.mattering.first else { return nil }
        let others = pairs.filter { $0.side != pair.side }
        return explanation(pair, isAdvice: true) + small(in: pair.rows.filter { $0.verdict != lead.verdict })
            + doubt(in: pair.rows, ofBaseline: lead.verdict == .worse) + statements(others) + equals(among: others)
    }

    /// The differences that matter, without advice; empty if there is none.
    var differences: [String] {
        let differing = pairs.filter { !$0.mattering.isEmpty }
        return differing.first.map { explanation($0, isAdvice: false) + statements(Array(differing.dropFirst())) } ?? []
    }

    /// What differs and what does not, without advice.
    var findings: [String] {
        let all = pairs.flatMap(\.rows)
        // Mention a small difference only if no large one goes in the same direction.
        let told = all.filter(\.matters).map(\.verdict)
        return (told.isEmpty ? noDifference : differences + equals(among: pairs))
            + small(in: all.filter { !told.contains($0.verdict) })
    }

    private func statements(_ others: [SidePair]) -> [String] {
        let differing = others.filter { !$0.mattering.isEmpty }
        let named = differing.prefix(Self.namedMax - 1)
        let more = NumberText.counted(differing.count - named.count, "more side")
        return named.flatMap { statement($0, isAdvice: false, reason: nil) }
            + (differing.count > named.count ? ["The table has \(more)."] : [])
    }

    /// Names the sides without a difference, so that no side seems forgotten.
    private func equals(among others: [SidePair]) -> [String] {
        let equal = others.filter(\.mattering.isEmpty).map { "\($0.name) against \(ComparisonText.named($0.baseline))" }
        let listed = equal.count > Self.namedMax ? "\(equal.count) other sides" : ComparisonText.listed(equal)
        return equal.isEmpty ? [] : ["No difference that matters was found for \(listed)."]
    }

    private var noDifference: [String] {
        let names = ComparisonReport.distinct(pairs.map(\.baseline) + pairs.map(\.side)).map(ComparisonText.named)
        let first = "No difference that matters was found between \(ComparisonText.listed(names))"
        let unclear = pairs.flatMap(\.rows).filter { $0.verdict == .unclear }
        let candidates = unclear.contains(where: \.leads) ? unclear.filter(\.leads) : unclear
        let ends = candidates.flatMap { row in [row.low, row.high].compactMap(\.self).map { (row: row, ratio: $0) } }
        let widest = ends.max { max($0.ratio, 1 / $0.ratio) < max($1.ratio, 1 / $1.ratio) }.map {
            "A difference of up to \($0.row.size(of: $0.ratio)) in \($0.row.topic(within: subject)) is not ruled out."
        }
        return [first + (purpose.map { " for " + $0 } ?? "") + "."] + [widest].compactMap(\.self)
    }

    /// Names the most important loss and gain that are proven but too small to matter; empty if there is none.
    func small(in rows: [ComparisonRow]) -> [String] {
        let clauses = [Verdict.worse, .better].compactMap { verdict in
            rows.filter { $0.verdict == verdict && !$0.matters }.min(by: ComparisonRow.byWeight)
        }.map { "\(ComparisonText.named($0.otherSide)) \($0.claim(within: subject))" }
        let count = clauses.count == 1 ? "One difference is" : "Two differences are"
        return clauses.isEmpty ? [] : ["\(count) proven but small: \(clauses.joined(separator: ", and "))."]
    }

    /// `A loss of up to 12 % in “writes” is not ruled out.`; empty if the intervals exclude a loss that matters.
    func doubt(in rows: [ComparisonRow], ofBaseline: Bool = false) -> [String] {
        // The worst ratio that the interval allows for the advised side; 0 without an interval.
        func worst(_ row: ComparisonRow) -> Double { (ofBaseline ? row.high.map { 1 / $0 } : row.low) ?? 0 }
        let open = rows.filter { [.unclear, .none].contains($0.verdict) && worst($0) < 1 / (1 + $0.effectMin) }
        guard let first = open.min(by: { $0.leads == $1.leads ? worst($0) < worst($1) : $0.leads }) else { return [] }
        let size = worst(first) > 0 ? " of up to \(first.size(of: worst(first)))" : ""
        return ["A loss\(size) in \(first.topic(within: subject)) is not ruled out."]
    }
}
