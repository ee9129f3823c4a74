// One row of a comparison's result: a quantity of one side against the baseline's, with its samples and its verdict.
package import LabKit

package struct ComparisonRow: Codable, Hashable, Sendable {
    /// The measured values in the row's unit, in the order of the blocks.
    struct Samples: Codable, Hashable, Sendable {
        var baseline: [Double] = []
        /// The baseline's second run in the same blocks. Only results of earlier versions have one.
        var again: [Double] = []
        var side: [Double] = []
    }

    var row: String
    var quantity: Quantity
    var baselineSide: String
    var otherSide: String
    /// The medians of the two sides.
    var baseline: Double
    var other: Double
    /// Above 1: better than the baseline, whether more or less of the quantity is better.
    var ratio: Double
    var low: Double?
    var high: Double?
    /// The standard deviation of one run, as a fraction.
    var noise: Double?
    /// The smallest relative difference that these blocks would detect in about three of four cases, as a fraction.
    var detectable: Double?
    /// The p-value, corrected for the number of rows (Holm).
    var pValue: Double?
    package var verdict: Verdict
    var samples: Samples
    /// The sides whose rate was limited by the load generator; nil if there is none.
    var generatorLimited: [String]?
    /// Nil in results of earlier versions, whose rates count as primary.
    var isPrimary: Bool?
    /// ``findingText``, for readers of the file.
    var finding: String?
    var detail: RowDetail?
    /// The name of its load, if that has advice of its own.
    var load: String?
}

extension ComparisonRow {
    /// From this factor on, a difference reads better as a factor than in percent.
    private static let factorMin = 2.0
    /// An interval that spans more than this factor says nothing.
    private static let spanMax = 10.0

    /// A row that is not judged yet; nil without samples.
    init?(_ row: ComparedRow, baseline: String, other: String, samples: Samples, load: String? = nil) {
        guard let before = Sample(samples.baseline).median, let after = Sample(samples.side).median else { return nil }
        self.init(
            row: row.name, quantity: row.quantity, baselineSide: baseline, otherSide: other, baseline: before,
            other: after, ratio: row.quantity.isLessBetter ? before / after : after / before, verdict: .none,
            samples: samples, isPrimary: row.isPrimary, detail: row.detail, load: load)
    }

    var leads: Bool { isPrimary ?? (quantity == .rate) }
    var differs: Bool { verdict == .better || verdict == .worse }
    /// Whether this is the time of one write in one of its stages.
    var isStage: Bool { detail?.cause != nil && quantity == .latency }
    /// How far the medians are apart.
    var change: Double { abs(other - baseline) }
    /// The ratio or its inverse, whichever is above 1.
    var factor: Double { max(ratio, 1 / ratio) }

    /// Nil if the blocks are too few. Two runs of the baseline in a block count as their geometric mean.
    var comparison: PairedComparison? {
        let hasTwoRuns = samples.again.count == samples.baseline.count
        return PairedComparison(
            baseline: hasTwoRuns
                ? zip(samples.baseline, samples.again).map { ($0 * $1).squareRoot() } : samples.baseline,
            other: samples.side, isLessBetter: quantity.isLessBetter, isPrimary: leads)
    }

    mutating func accept(_ judged: Judgement, noise: Double) {
        (ratio, low, high) = (judged.ratio.value, judged.ratio.low, judged.ratio.high)
        (detectable, pValue, verdict) = (judged.detectable, judged.pValue, judged.verdict)
        self.noise = noise
    }

    /// The verdict in the words of the quantity.
    var word: String {
        switch verdict {
        case .better, .worse: direction(isBetter: verdict == .better)
        case .same: "same"
        case .unclear: "not clear"
        case .none: "no verdict"
        }
    }

    private func direction(isBetter: Bool) -> String {
        quantity.isSpeed ? (isBetter ? "faster" : "slower") : (isBetter ? "less" : "more")
    }

    /// `slower by 23 % (10 … 34 %)`, `5.6× faster (5.2 … 6.3×)`, `not clear (8 % slower … 12 % faster)`.
    var findingText: String {
        guard low != nil, high != nil, verdict != .none else { return word }
        guard !differs else { return difference(word, hasInterval: true) }
        return intervalEnds.map { "\(word) (\($0.low) … \($0.high))" } ?? word
    }

    /// The finding. Without a verdict, it also gives the ratio, and its interval if there is one.
    var shownFinding: String {
        let range = low == nil ? "" : ", " + ComparisonText.interval(self)
        return findingText + (verdict == .none ? " (ratio \(NumberText.fixed(ratio, 3))\(range))" : "")
    }

    /// `8 % slower` and `12 % faster`; nil without an interval that says something.
    var intervalEnds: (low: String, high: String)? {
        guard let low, let high, high / low <= Self.spanMax else { return nil }
        let ends = [low, high].map { "\(size(of: $0)) \(direction(isBetter: $0 >= 1))" }
        return (ends[0], ends[1])
    }

    /// The size of a difference, with `word` for its direction.
    func difference(_ word: String, hasInterval: Bool) -> String {
        let isFactor = factor >= Self.factorMin
        let unit = isFactor ? "×" : " %"
        let middle = number(ratio, isFactor: isFactor) + unit
        let text = isFactor ? "\(middle) \(word)" : "\(word) by \(middle)"
        guard hasInterval, let low, let high else { return text }
        let ends = (ratio >= 1 ? [low, high] : [high, low]).map { number($0, isFactor: isFactor) }
        return "\(text) (\(ends.joined(separator: " … "))\(unit))"
    }

    /// How far a ratio is from 1: `12 %` or `2.5×`.
    func size(of ratio: Double) -> String {
        let isFactor = max(ratio, 1 / ratio) >= Self.factorMin
        return number(ratio, isFactor: isFactor) + (isFactor ? "×" : " %")
    }

    /// A percentage is the change of the quantity itself: a latency of 13 ms against 10 ms is slower by 30 %.
    private func number(_ ratio: Double, isFactor: Bool) -> String {
        let value = isFactor ? max(ratio, 1 / ratio) : 100 * abs((quantity.isLessBetter ? 1 / ratio : ratio) - 1)
        return NumberText.fixed(value, value < (isFactor ? 10 : 1) ? 1 : 0)
    }
}
