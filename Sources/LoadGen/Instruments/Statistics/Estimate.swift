// The result type of this folder. All statistics here are pure functions of their inputs and a seed; none measures,
// prints or rounds.

/// An estimate with its confidence interval.
public struct Estimate: Codable, Hashable, Sendable {
    /// The point estimate, in the unit of the sample.
    public var value: Double
    /// The lower end of the interval.
    public var low: Double
    /// The upper end of the interval.
    public var high: Double

    /// Applies a non-decreasing function, such as `exp`, to the value and both ends.
    public func map(_ transform: (Double) -> Double) -> Estimate {
        Estimate(value: transform(value), low: transform(low), high: transform(high))
    }
}
