// A latency histogram as reports store it: a few exact numbers, the usual quantiles, and fixed buckets that Prometheus
// can aggregate.

/// Latencies of one kind of operation. All values in seconds.
public struct LatencySummary: Codable, Hashable, Sendable {
    /// The latency at one quantile.
    public struct Quantile: Codable, Hashable, Sendable {
        /// The quantile, between 0 and 1.
        public var quantile: Double
        /// The latency at this quantile.
        public var seconds: Double
    }

    /// A cumulative histogram bucket.
    public struct Bucket: Codable, Hashable, Sendable {
        /// Upper bound, included.
        public var seconds: Double
        /// Values at or below the bound.
        public var count: UInt64
    }

    /// The number of latencies.
    public var count: UInt64
    /// The sum of all latencies, in seconds.
    public var sum: Double
    /// The shortest latency, in seconds.
    public var minimum: Double
    /// The mean latency, in seconds.
    public var mean: Double
    /// The longest latency, in seconds.
    public var maximum: Double
    /// Only quantiles with at least ten values beyond them, and 1 for the exact maximum.
    public var quantiles: [Quantile]
    /// Cumulative buckets, in 1-2-5 steps from 10 µs to 10 s.
    public var buckets: [Bucket]
    /// All values in nanoseconds, as ``LatencyHistogram/encoded`` gives them; nil if empty or from an older version.
    public var histogram: String?

    /// The quantiles that a summary reports if it has enough values.
    public static let quantileLadder: [Double] = [0.5, 0.9, 0.99, 0.999, 0.9999, 1]

    /// Upper bounds of the buckets, in nanoseconds.
    public static let bucketLadder: [UInt64] = [
        10_000, 20_000, 50_000, 100_000, 200_000, 500_000, 1_000_000, 2_000_000, 5_000_000, 10_000_000, 20_000_000,
        50_000_000, 100_000_000, 200_000_000, 500_000_000, 1_000_000_000, 2_000_000_000, 5_000_000_000, 10_000_000_000,
    ]

    /// Summarizes a histogram.
    public init(_ histogram: LatencyHistogram) {
        count = histogram.count
        sum = Double(histogram.sum) / 1e9
        minimum = Double(histogram.minimum) / 1e9
        mean = histogram.mean / 1e9
        maximum = Double(histogram.maximum) / 1e9
        quantiles = LatencySummary.quantileLadder.filter { histogram.supports($0) }.map {
            Quantile(quantile: $0, seconds: Double(histogram.value(at: $0)) / 1e9)
        }
        let ladder = LatencySummary.bucketLadder
        buckets = zip(ladder, histogram.cumulativeCounts(at: ladder)).map {
            Bucket(seconds: Double($0) / 1e9, count: $1)
        }
        self.histogram = histogram.count > 0 ? histogram.encoded : nil
    }

    /// Returns the latency at a quantile in seconds, or nil if `quantiles` doesn't include it.
    public func value(at quantile: Double) -> Double? {
        quantiles.first { $0.quantile == quantile }?.seconds
    }

    /// Returns the latency at any quantile, in seconds. With too few values beyond it, or without a stored histogram,
    /// it is that of the next higher one of `quantiles`.
    package func upperBound(at quantile: Double) -> Double {
        if let stored = value(at: quantile) { return stored }
        if let histogram, let values = try? LatencyHistogram(encoded: histogram), values.supports(quantile) {
            return min(Double(values.value(at: quantile)) / 1e9, maximum)
        }
        return quantiles.first { $0.quantile > quantile }?.seconds ?? maximum
    }
}
