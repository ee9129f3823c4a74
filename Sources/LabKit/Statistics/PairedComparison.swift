// Compares two configurations that ran interleaved, in blocks. A block runs each configuration once and the baseline
// twice, close together in time. A disturbance of a whole block cancels in its ratios. The ratio of the two baseline
// runs measures the noise (an A/A test).
internal import Glibc

/// What a row of a comparison shows.
public enum Verdict: String, Codable, Hashable, Sendable {
    /// Better than the baseline, beyond the noise and the least effect of interest.
    case better
    /// Worse than the baseline, beyond the noise and the least effect of interest.
    case worse
    /// The whole interval lies within the noise or the least effect of interest, and within 10 %. If the interval
    /// excludes 1, it must lie within the least effect of interest.
    case same
    /// No difference was found beyond the noise, and one of interest can't be excluded.
    case unclear
    /// There is no verdict: the blocks are too few for the number of rows, or the runs were not interleaved.
    case none
}

/// One quantity of one configuration against the baseline's.
public struct PairedComparison: Hashable, Sendable {
    /// Below this many blocks no test can reach 5 %, so there is no verdict.
    public static let blocksMin = 6
    /// The smallest relative difference of interest. Smaller ones are ignored even when they are certain.
    public static let leastEffect = 0.03
    /// An interval wider than this is never called the same, however noisy the row is.
    static let sameMax = 0.10
    static let significance = 0.05
    /// The margin beyond significance, in half-widths of the 95 % interval, that raises the chance of detecting a
    /// difference from one half to about three quarters: 0.84 / 1.96.
    private static let power = 0.43

    /// The ratio of configuration to baseline, paired by block. Above 1 is better, even where less is better.
    public let ratio: Estimate
    /// The largest relative difference within the confidence interval of the two baseline runs, as a fraction.
    public let noise: Double
    /// How many blocks there were.
    public let blocks: Int
    /// The p-value of Wilcoxon's signed-rank test.
    public let pValue: Double
    /// The p-value after ``PairedComparison/judge(_:)`` has corrected it for all rows of the table.
    public private(set) var adjustedPValue: Double
    /// The smallest relative difference that these blocks would detect in about three of four cases, if no other row
    /// differs. Nil if the blocks are too few to prove any difference.
    public private(set) var detectable: Double?
    /// The verdict, set by ``PairedComparison/judge(_:)``.
    public private(set) var verdict = Verdict.none
    /// The logarithm of each block's ratio.
    private let ratios: Sample

    /// Compares a configuration with the baseline. Fails for fewer than two blocks.
    /// - Parameters:
    ///   - baseline: one value per block, all above 0.
    ///   - again: the baseline's second run in the same blocks.
    ///   - other: the configuration's values in the same blocks.
    ///   - isLessBetter: whether smaller values are better, as for memory.
    public init?(baseline: [Double], again: [Double], other: [Double], isLessBetter: Bool = false) {
        precondition(baseline.count == again.count && again.count == other.count, "each block has all three runs")
        precondition((baseline + again + other).allSatisfy { $0 > 0 && $0.isFinite }, "ratios need values above 0")
        blocks = other.count
        // Both runs measure the baseline; their mean halves its share of the noise.
        let sign = isLessBetter ? -1.0 : 1.0
        ratios = Sample(zip(other, zip(baseline, again)).map { sign * (log($0) - (log($1.0) + log($1.1)) / 2) })
        // Few blocks can't reach 95 %; their interval goes from the least to the greatest ratio, at the level it has.
        let confidence = min(0.95, 1 - 3 / exp2(Double(blocks)))
        guard blocks >= 2, let middle = ratios.hodgesLehmann(confidence: confidence),
            let floor = Sample(zip(again, baseline).map { log($0 / $1) }).hodgesLehmann(confidence: confidence)
        else { return nil }
        ratio = middle.map(exp)
        noise = exp(max(-floor.low, floor.high)) - 1
        pValue = SignedRankTest(ratios.sorted)?.pValue ?? 1
        adjustedPValue = pValue
    }

    /// Returns the fewest blocks that can prove a difference in a table with `rows` rows.
    ///
    /// The smallest p-value of n blocks is 2 / 2ⁿ, and Holm's correction multiplies it by the number of rows.
    public static func blocksNeeded(rows: Int) -> Int {
        var blocks = blocksMin
        while Double(rows) * 2 / exp2(Double(blocks)) >= significance { blocks += 1 }
        return blocks
    }

    /// Gives every row of a table its verdict. Rows are judged together, because many rows give many chances to be
    /// wrong.
    public static func judge(_ rows: [PairedComparison]) -> [PairedComparison] {
        zip(rows, HolmCorrection.adjust(rows.map(\.pValue))).map { row, adjusted in
            var row = row
            row.adjustedPValue = adjusted
            row.detectable = row.detectable(rows: rows.count)
            row.verdict = row.judged
            return row
        }
    }

    /// A verdict needs a difference beyond the noise whose Bonferroni-corrected interval excludes 1.
    private func detectable(rows: Int) -> Double? {
        guard let strict = ratios.hodgesLehmann(confidence: 1 - Self.significance / Double(rows)) else { return nil }
        let edge = max((strict.high - strict.low) / 2, log(1 + max(noise, Self.leastEffect)))
        return exp(edge + Self.power * log(ratio.high / ratio.low) / 2) - 1
    }

    private var judged: Verdict {
        guard blocks >= Self.blocksMin else { return .none }
        let band = 1 + max(noise, Self.leastEffect)
        if adjustedPValue < Self.significance {
            if ratio.low > 1, ratio.value > band { return .better }
            if ratio.high < 1, ratio.value < 1 / band { return .worse }
        }
        // If the interval excludes 1, the row counts as the same only within `leastEffect`.
        let isApart = ratio.low > 1 || ratio.high < 1
        let limit = isApart ? 1 + Self.leastEffect : min(band, 1 + Self.sameMax)
        if max(1 / ratio.low, ratio.high) <= limit { return .same }
        return detectable == nil ? .none : .unclear
    }
}
