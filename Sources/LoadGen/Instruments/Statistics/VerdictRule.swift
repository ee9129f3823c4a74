// Decides what a table of paired comparisons shows, and when a measurement may stop. It must keep the chance of any
// false verdict in a table within 3 %, however many rows there are and however often it is asked.
//
// The chance is spent in two parts, as in the group-sequential design of Haybittle (1971) and Peto (1976). The final
// verdicts get 2.5 %, and the interim analyses ("looks"), one after each block, share 0.5 %. A measurement stops early
// only if every difference that it would claim passes the much stricter level of that analysis.
internal import Glibc

/// What a row of a comparison shows.
public enum Verdict: String, Codable, Hashable, Sendable {
    /// The interval lies above 1, and the difference exceeds the least effect of interest.
    case better
    /// The interval lies below 1, and the difference exceeds the least effect of interest.
    case worse
    /// The interval lies within 5 %, or it excludes 1 and the difference is below the least effect of interest.
    case same
    /// The interval includes 1 and a difference of interest.
    case unclear
    /// There is no interval: the blocks are too few, or the runs were not interleaved.
    case none
}

/// A row with its verdict.
package struct Judgement: Hashable, Sendable {
    /// Above 1 is better. The interval excludes 1 exactly if the row is significant.
    package let ratio: Estimate
    /// The p-value, corrected for testing all rows.
    package let pValue: Double
    /// The relative difference that these blocks would detect in about three of four cases.
    package let detectable: Double
    package let verdict: Verdict
}

package struct VerdictRule: Sendable {
    /// How much a measurement needs more blocks, most urgent first.
    package enum Progress: Comparable, Sendable {
        /// A primary row hints at a difference that is not proven yet.
        case promising
        case undecided
        /// Its primary rows differ; more blocks would only narrow their intervals.
        case decided
        case narrow
    }

    /// The chance of a false verdict at the end, over all rows.
    package static let significance = 0.025
    /// An interval within this fraction of 1 means that the sides are the same.
    package static let sameMax = 0.05
    /// The chance of a false verdict over all rows and all interim analyses.
    private static let earlySignificance = 0.005
    /// The block of the first interim analysis. With fewer blocks, the noise is too often underestimated.
    private static let firstLook = 5
    /// Below this p-value, a row hints at a difference.
    private static let hintMax = 0.1
    /// Primary rows together weigh at least this many times as much as all others.
    private static let primaryLead = 4.0
    /// Without a requested precision, an interval is also narrow if it is within this share of the difference.
    private static let shareOfEffect = 0.25
    /// The upper quartile of the normal distribution.
    private static let threeOfFour = 0.674

    /// A primary row weighs 1.
    private let otherWeight: Double
    private let totalWeight: Double

    /// Counts the rows of the whole table, each once for every side but the baseline.
    package init(primaryRows: Int, otherRows: Int) {
        let share = Double(primaryRows) / (Self.primaryLead * Double(max(otherRows, 1)))
        otherWeight = primaryRows == 0 ? 1 : min(1, share)
        totalWeight = Double(primaryRows) + otherWeight * Double(otherRows)
    }

    private func weight(_ row: PairedComparison) -> Double { row.isPrimary ? 1 : otherWeight }

    /// Gives every row of a table its verdict. Rows are judged together, because each is a chance to be wrong.
    package static func judge(_ rows: [PairedComparison]) -> [Judgement] {
        let primaryRows = rows.count(where: \.isPrimary)
        let rule = VerdictRule(primaryRows: primaryRows, otherRows: rows.count - primaryRows)
        let tests = HolmCorrection.test(rows.map { ($0.pValue, rule.weight($0)) }, significance: significance)
        return zip(rows, tests).map { row, test in
            let reach = row.reach(level: test.level)
            let verdict: Verdict
            if test.pValue < significance {
                verdict = !row.isOfInterest ? .same : row.effect > 0 ? .better : .worse
            } else {
                verdict = abs(row.effect) + reach <= log(1 + sameMax) ? .same : .unclear
            }
            let logarithms = Estimate(value: row.effect, low: row.effect - reach, high: row.effect + reach)
            let detectable = PairedComparison.ratio(reach + threeOfFour * row.standardError) - 1
            return Judgement(
                ratio: logarithms.map(PairedComparison.ratio), pValue: test.pValue,
                detectable: max(detectable, PairedComparison.leastEffect), verdict: verdict)
        }
    }

    /// The interim analysis of one measurement's rows after a block.
    /// - Parameter precision: how far a narrow interval may reach to each side, as a fraction. Nil means 5 %, or a
    ///   quarter of the difference if that is more.
    package func progress(of rows: [PairedComparison], precision: Double?) -> Progress {
        let primary = rows.filter(\.isPrimary)
        guard !primary.isEmpty, primary.allSatisfy({ $0.blocks >= Self.firstLook }) else { return .undecided }
        // Holm's procedure can raise the level of any row up to `significance`.
        let claims = rows.filter { $0.pValue < Self.significance && $0.isOfInterest }
        let isPromising = primary.contains { $0.pValue < Self.hintMax && $0.isOfInterest && !isProvenEarly($0) }
        let open: Progress = isPromising ? .promising : .undecided
        guard claims.allSatisfy(isProvenEarly) else { return open }
        if primary.allSatisfy({ isNarrow($0, precision: precision) }) { return .narrow }
        return primary.allSatisfy { isProvenEarly($0) || isNarrow($0, precision: precision) } ? .decided : open
    }

    /// The analysis after block n gets the share m / (n (n + 1)), where m is `firstLook`. All shares add up to 1.
    private func isProvenEarly(_ row: PairedComparison) -> Bool {
        let share = Double(Self.firstLook) / Double(row.blocks * (row.blocks + 1))
        return row.pValue < Self.earlySignificance * share * weight(row) / totalWeight
    }

    private func isNarrow(_ row: PairedComparison, precision: Double?) -> Bool {
        let reach = precision.map { log(1 + $0) } ?? max(log(1 + Self.sameMax), Self.shareOfEffect * abs(row.effect))
        return row.distribution.twoSided(reach / row.standardError) <= Self.significance * weight(row) / totalWeight
    }
}
