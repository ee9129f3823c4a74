// Confidence intervals of medians and percentiles that assume nothing about the distribution: the number of values
// below a quantile is binomial, so two values of the sample are the ends of the interval (Conover, Practical
// Nonparametric Statistics, §3.2).
internal import Glibc

/// The ranks in a sorted sample that bound a quantile's confidence interval.
public struct QuantileRanks: Hashable, Sendable {
    /// The lower rank, counted from 1.
    public let low: Int
    /// The upper rank, counted from 1.
    public let high: Int
    /// The coverage; at least what was asked for.
    public let confidence: Double

    /// Larger samples use the normal approximation of the binomial distribution.
    static let exactMax = 10_000

    /// Computes the ranks for `count` values. Fails if they are too few: a median at 95 % confidence needs six.
    /// - Precondition: `quantile` and `confidence` lie between 0 and 1, both excluded.
    /// - Complexity: O(count) up to 10 000 values, O(1) beyond.
    public init?(count: Int, quantile: Double = 0.5, confidence: Double = 0.95) {
        precondition(quantile > 0 && quantile < 1, "a quantile with an interval lies between 0 and 1")
        precondition(confidence > 0 && confidence < 1, "a confidence lies between 0 and 1")
        guard count > 0 else { return nil }
        let tail = (1 - confidence) / 2
        guard count <= Self.exactMax else {
            let mean = Double(count) * quantile
            let reach = -NormalDistribution.quantile(tail) * (mean * (1 - quantile)).squareRoot()
            let low = Int((mean - reach).rounded(.down))
            let high = Int((mean + reach).rounded(.up)) + 1
            guard low >= 1, high <= count else { return nil }
            self.init(low: low, high: high, confidence: confidence)
            return
        }
        // The logarithm of the binomial probability that exactly `below` values lie under the quantile.
        var density = Double(count) * log1p(-quantile)
        var cumulative = 0.0
        var low: (rank: Int, missed: Double)?
        for below in 0..<count {
            let missed = cumulative
            cumulative += exp(density)
            if low == nil, cumulative >= tail { low = (below, missed) }
            if let low, 1 - cumulative <= tail {
                guard low.rank >= 1 else { return nil }
                self.init(low: low.rank, high: below + 1, confidence: cumulative - low.missed)
                return
            }
            density += log(Double(count - below) / Double(below + 1) * quantile / (1 - quantile))
        }
        return nil
    }

    private init(low: Int, high: Int, confidence: Double) {
        self.low = low
        self.high = high
        self.confidence = confidence
    }
}

extension Sample {
    /// The median with its interval between two values of the sample.
    /// - Returns: nil below six values at 95 %: the interval would have to reach beyond the extremes.
    public func medianInterval(confidence: Double = 0.95) -> Estimate? {
        guard let median, let ranks = QuantileRanks(count: count, confidence: confidence) else { return nil }
        return Estimate(
            value: median, low: sorted[ranks.low - 1], high: sorted[ranks.high - 1], confidence: ranks.confidence)
    }
}
