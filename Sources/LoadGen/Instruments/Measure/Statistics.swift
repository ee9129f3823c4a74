// Statistics of small samples: trials, runs, probes. Latencies of many operations belong into LatencyHistogram.

/// A sorted sample of finite numbers.
public struct Sample: Hashable, Sendable {
    /// The values in ascending order.
    public let sorted: [Double]

    /// Creates a sample from values in any order.
    /// - Precondition: every value is finite.
    public init(_ values: some Sequence<Double>) {
        sorted = values.sorted()
        precondition(sorted.allSatisfy(\.isFinite), "a sample holds finite numbers only; count the others apart")
    }

    /// How many numbers there are.
    public var count: Int { sorted.count }
    /// The smallest value; nil when empty.
    public var minimum: Double? { sorted.first }
    /// The largest value; nil when empty.
    public var maximum: Double? { sorted.last }
    /// The median; nil when empty.
    public var median: Double? { quantile(0.5) }
    /// The arithmetic mean; nil when empty.
    public var mean: Double? { sorted.isEmpty ? nil : sorted.reduce(0, +) / Double(count) }

    /// The sample standard deviation, with Bessel's correction; nil for fewer than two values.
    public var standardDeviation: Double? {
        guard count > 1, let mean else { return nil }
        let squares = sorted.reduce(0) { $0 + ($1 - mean) * ($1 - mean) }
        return (squares / Double(count - 1)).squareRoot()
    }

    /// Linear interpolation between order statistics (type 7 of Hyndman and Fan 1996); nil when empty.
    public func quantile(_ quantile: Double) -> Double? {
        precondition((0...1).contains(quantile), "a quantile lies between 0 and 1")
        guard !sorted.isEmpty else { return nil }
        let position = quantile * Double(count - 1)
        let lower = Int(position)
        let upper = min(lower + 1, count - 1)
        return sorted[lower] + (position - Double(lower)) * (sorted[upper] - sorted[lower])
    }
}

extension Sample {
    /// Half the width of the mean's interval of 95 %, as a share of the mean; nil for fewer than three values.
    package var scatter: Double? {
        guard count > 2, let mean, mean > 0, let standardDeviation else { return nil }
        let factor = StudentDistribution(degrees: count - 1).point(twoSided: 0.05)
        return factor * standardDeviation / Double(count).squareRoot() / mean
    }
}
