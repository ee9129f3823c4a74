// One worker's latencies, in nanoseconds: an HDR histogram plus the exact minimum, maximum and sum. To combine workers,
// merge their histograms; never average their percentiles.
internal import Histogram

/// Latencies up to two minutes with 0.1 % resolution, or 1 % when it is coarse, but no finer than 64 ns. A value type:
/// each worker records into its own, and a reader merges copies. About 180 KB each, or 26 KB when it is coarse.
public struct LatencyHistogram: Sendable {
    /// The largest tracked latency. Percentiles clamp longer values to it; `maximum` stays exact.
    public static let trackedNanosecondsMax: UInt64 = 120_000_000_000

    /// Smaller values are indistinguishable from zero.
    static let lowestNanoseconds: UInt64 = 64

    /// How finely values are told apart. Only histograms of one resolution can be merged.
    public enum Resolution: Int, Sendable {
        /// Two digits: for the many short intervals of a run.
        case coarse = 2
        /// Three digits: for results.
        case fine = 3
    }

    /// The precision of the recorded values.
    public let resolution: Resolution
    private var histogram: Histogram<UInt64>
    /// The number of recorded values.
    public private(set) var count: UInt64 = 0
    /// The maximum in nanoseconds, exact unless the histogram was decoded; 0 while empty.
    public private(set) var maximum: UInt64 = 0
    private var smallest: UInt64 = .max
    /// The sum in nanoseconds, exact unless the histogram was decoded.
    public private(set) var sum: UInt64 = 0

    /// Creates an empty histogram.
    public init(_ resolution: Resolution = .fine) {
        self.resolution = resolution
        histogram = Histogram(
            lowestDiscernibleValue: LatencyHistogram.lowestNanoseconds,
            highestTrackableValue: LatencyHistogram.trackedNanosecondsMax,
            numberOfSignificantValueDigits: resolution == .fine ? .three : .two)
    }

    /// The minimum in nanoseconds, exact unless the histogram was decoded; 0 while empty.
    public var minimum: UInt64 { count == 0 ? 0 : smallest }

    /// The mean in nanoseconds; 0 while empty.
    public var mean: Double { count == 0 ? 0 : Double(sum) / Double(count) }

    /// Records one latency.
    /// - Complexity: O(1), without allocation unless a copy shares the storage.
    public mutating func record(_ nanoseconds: UInt64) {
        histogram.record(Swift.min(nanoseconds, LatencyHistogram.trackedNanosecondsMax))
        count += 1
        sum &+= nanoseconds
        maximum = Swift.max(maximum, nanoseconds)
        smallest = Swift.min(smallest, nanoseconds)
    }

    /// Records a value `times` times, as a reader of stored counts does.
    package mutating func record(_ nanoseconds: UInt64, times: UInt64) {
        guard times > 0 else { return }
        histogram.record(Swift.min(nanoseconds, LatencyHistogram.trackedNanosecondsMax), count: times)
        count += times
        sum &+= nanoseconds &* times
        maximum = Swift.max(maximum, nanoseconds)
        smallest = Swift.min(smallest, nanoseconds)
    }

    /// The value and count of each non-empty bucket, in ascending order.
    package var recorded: [(nanoseconds: UInt64, count: UInt64)] {
        histogram.recordedValues().map { ($0.value, $0.count) }
    }

    /// Adds another worker's values, which must have the same resolution.
    public mutating func merge(_ other: LatencyHistogram) {
        guard other.count > 0 else { return }
        histogram.add(other.histogram)
        count += other.count
        sum &+= other.sum
        maximum = Swift.max(maximum, other.maximum)
        smallest = Swift.min(smallest, other.smallest)
    }

    /// The value that a fraction `quantile` of all values does not exceed, in nanoseconds; 1 is the exact maximum.
    public func value(at quantile: Double) -> UInt64 {
        precondition((0...1).contains(quantile), "a quantile lies between 0 and 1")
        if count == 0 { return 0 }
        if quantile >= 1 { return maximum }
        return Swift.max(Swift.min(histogram.valueAtPercentile(quantile * 100), maximum), minimum)
    }

    /// Returns whether at least ten values lie beyond the quantile. The quantile 1, the maximum, needs only one value.
    public func supports(_ quantile: Double) -> Bool {
        quantile >= 1 ? count > 0 : Double(count) * (1 - quantile) >= 10 - 1e-6
    }

    /// How many values are at or below each of `bounds` (nanoseconds, rising).
    /// - Complexity: O(buckets) over all bounds together.
    public func cumulativeCounts(at bounds: [UInt64]) -> [UInt64] {
        var rest = recorded[...]
        var running: UInt64 = 0
        return bounds.map { bound in
            while let next = rest.first, next.nanoseconds <= bound { running += rest.removeFirst().count }
            return running
        }
    }
}
