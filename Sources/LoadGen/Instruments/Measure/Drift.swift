// Whether something that is sampled during a long run keeps growing: memory, open files, space on the disk.

/// The trend of a measured quantity: the median of the slopes between all pairs of samples (Theil 1950, Sen 1968). One
/// spike, or a saw-tooth of many periods as in a log with retention, has little effect on it.
public struct Drift: Hashable, Sendable {
    /// The growth from the first to the last sample, in units of the quantity.
    public let growth: Double
    /// The median of the samples.
    public let level: Double

    /// Fits a trend to evenly spaced samples. Fails for fewer than three, where any trend would be chance.
    /// - Precondition: every value is finite.
    /// - Complexity: O(n² · log n).
    public init?(_ values: [Double]) {
        guard values.count >= 3, let level = Sample(values).median else { return nil }
        var slopes: [Double] = []
        slopes.reserveCapacity(values.count * (values.count - 1) / 2)
        for (first, start) in values.enumerated() {
            for last in values.indices[(first + 1)...] { slopes.append((values[last] - start) / Double(last - first)) }
        }
        growth = (Sample(slopes).median ?? 0) * Double(values.count - 1)
        self.level = level
    }

    /// Whether the quantity grew by no more than a share of its level, or by no more than a fixed amount.
    public func isFlat(share: Double, amount: Double) -> Bool { growth <= max(share * level, amount) }
}
