// Says which side to use, in one sentence with the size of its lead and the reason. Only a proven difference that
// matters chooses a side. The advice always names the chosen side's most important loss too.
import LabKit

/// The rows of one side against one baseline.
struct SidePair {
    let side: String
    let baseline: String
    let rows: [ComparisonRow]

    /// The side, as a sentence names it.
    var name: String { ComparisonText.named(side) }

    /// The rows whose difference matters, the most important first.
    var mattering: [ComparisonRow] { rows.filter(\.matters).sorted(by: ComparisonRow.byWeight) }

    /// The products of the ratios that matter: of the primary rows, and of all. An unproven ratio may be noise.
    var score: (primary: Double, all: Double) {
        (mattering.filter(\.leads).reduce(1) { $0 * $1.ratio }, mattering.reduce(1) { $0 * $1.ratio })
    }

    /// `hashlog is 22 % slower than lsm in “fill”. It is worse in 1 more row. But it needs 13 % less memory …`
    func findings(within subject: String?, reason: String? = nil) -> [String] {
        guard let lead = mattering.first else { return [] }
        func more(like row: ComparisonRow) -> [String] {
            let count = mattering.count { $0.verdict == row.verdict } - 1
            return count > 0 ? ["It is \(row.verdict.rawValue) in \(NumberText.counted(count, "more row"))."] : []
        }
        let first = "\(name) \(lead.claim(within: subject))\(reason.map { ", because " + $0 } ?? "")."
        guard let opposite = mattering.first(where: { $0.verdict != lead.verdict }) else {
            return [first] + more(like: lead)
        }
        return [first] + more(like: lead) + ["But it \(opposite.claim(within: subject, namesBaseline: false))."]
            + more(like: opposite)
    }
}

struct ComparisonChoice {
    /// The pair whose difference decides. Its side is chosen if ``lead`` is a gain, and otherwise its baseline.
    let pair: SidePair
    let lead: ComparisonRow
    /// The most important difference that speaks against the choice.
    let drawback: ComparisonRow?

    private static let listedMax: Int = 3

    var side: String { lead.verdict == .better ? pair.side : pair.baseline }

    /// Nil if no difference matters. The pairs must have one baseline.
    init?(among pairs: [SidePair]) {
        let gaining = pairs.filter { $0.mattering.first?.verdict == .better }.sorted { $0.score > $1.score }
        // A side without a loss goes first, unless only another one gains in a primary row.
        let safe = gaining.first { pair in
            pair.mattering.allSatisfy { $0.verdict == .better }
                && (pair.score.primary > 1 || gaining[0].score.primary <= 1)
        }
        let losing = pairs.filter { !$0.mattering.isEmpty }.min { $0.score < $1.score }
        guard let pair = safe ?? gaining.first ?? losing, let lead = pair.mattering.first else { return nil }
        (self.pair, self.lead) = (pair, lead)
        drawback = pair.mattering.first { $0.verdict != lead.verdict }
    }

    /// The choice, and its drawback if it has one.
    /// - Parameters:
    ///   - purpose: follows "for".
    ///   - subject: the measurement that `purpose` stands for.
    func sentences(for purpose: String?, within subject: String?, reason: String?) -> [String] {
        let isGain = lead.verdict == .better
        var text = "Use \(ComparisonText.named(side))" + (purpose.map { " for " + $0 } ?? "")
        if let drawback { text += ", unless \(drawback.topic(within: subject)) matters most" }
        text += ": \(isGain ? "it" : pair.name) \(lead.claim(within: subject, namesBaseline: isGain))"
        text += (reason.map { ", because " + $0 } ?? "") + "."
        guard let drawback else { return [text] }
        return [text, "But \(pair.name) \(drawback.claim(within: subject, namesBaseline: false))."]
    }

    /// Sentences about the pair's other differences, and about losses of the chosen side that are small or unproven.
    func remarks(within subject: String?) -> [String] {
        let further = [lead, drawback].compactMap(\.self).compactMap { named -> String? in
            let rows = pair.mattering.filter { $0.verdict == named.verdict }.dropFirst()
            var parts = rows.prefix(Self.listedMax).map { "\($0.topic(within: subject)) (\($0.size(of: $0.ratio)))" }
            if rows.count > parts.count { parts.append(NumberText.counted(rows.count - parts.count, "more row")) }
            return parts.isEmpty
                ? nil : "\(pair.name) is also \(named.verdict.rawValue) in \(ComparisonText.listed(parts))."
        }
        let small = Self.smallDifference(in: pair.rows.filter { $0.verdict != lead.verdict }, within: subject)
        let doubt = Self.doubt(in: pair.rows, ofBaseline: lead.verdict == .worse, within: subject)
        return further + [small, doubt].compactMap(\.self)
    }

    /// Names the most important loss and gain that are proven but too small to matter; nil if there is none.
    static func smallDifference(in rows: [ComparisonRow], within subject: String?) -> String? {
        let clauses = [Verdict.worse, .better].compactMap { verdict in
            rows.filter { $0.verdict == verdict && !$0.matters }.min(by: ComparisonRow.byWeight)
        }.map { "\(ComparisonText.named($0.otherSide)) \($0.claim(within: subject))" }
        guard !clauses.isEmpty else { return nil }
        return "\(clauses.count == 1 ? "One difference is" : "Two differences are") proven but small: "
            + clauses.joined(separator: ", and ") + "."
    }

    /// `A loss of up to 12 % in “writes” is not ruled out.`; nil if the intervals exclude a loss that matters.
    static func doubt(in rows: [ComparisonRow], ofBaseline: Bool = false, within subject: String?) -> String? {
        // The worst ratio that the interval allows for the advised side; 0 without an interval.
        func worst(_ row: ComparisonRow) -> Double { (ofBaseline ? row.high.map { 1 / $0 } : row.low) ?? 0 }
        let open = rows.filter { [.unclear, .none].contains($0.verdict) && worst($0) < 1 / (1 + $0.effectMin) }
        guard let first = open.min(by: { $0.leads == $1.leads ? worst($0) < worst($1) : $0.leads }) else { return nil }
        let size = worst(first) > 0 ? " of up to \(first.size(of: worst(first)))" : ""
        return "A loss\(size) in \(first.topic(within: subject)) is not ruled out."
    }
}
