// The confidence interval of a ratio of two quantities that may not be normally distributed.
import Base

/// The ratio of two means with its bootstrap interval: bias-corrected and accelerated (BCa; Efron, Journal of the
/// American Statistical Association 82, 1987). With fewer than ten values the interval is too narrow.
public struct BootstrapRatio: Sendable {
    private let numerators: [Double]
    private let denominators: [Double]

    /// Below this many values on a side, resampling only repeats them.
    public static let countMin = 3

    /// Creates the ratio of two independent samples. Fails if either has fewer than three values.
    /// - Precondition: every value is finite and above 0.
    public init?(_ numerators: [Double], by denominators: [Double]) {
        precondition(
            (numerators + denominators).allSatisfy { $0.isFinite && $0 > 0 }, "a ratio needs finite values above 0")
        guard min(numerators.count, denominators.count) >= Self.countMin else { return nil }
        self.numerators = numerators
        self.denominators = denominators
    }

    /// The mean of the numerators divided by the mean of the denominators.
    public var value: Double { Self.mean(numerators) / Self.mean(denominators) }

    /// Computes the confidence interval of 95 %. The same values and seed give the same interval.
    /// - Complexity: O(resamples · n).
    public func estimate(resamples: Int = 4000, seed: UInt64) -> Estimate {
        precondition(resamples >= 100, "an interval needs at least 100 resamples")
        let value = value
        var random = SeededRandom(seed: seed)
        let spread = Sample((0..<resamples).map { _ in resample(&random) })
        // How far the resamples lie to one side of the value, in standard deviations. Resamples that all lie on one
        // side have no finite distance; half a resample keeps it finite.
        let below = spread.sorted.reduce(0.0) { $0 + ($1 < value ? 1 : $1 == value ? 0.5 : 0) }
        let share = min(max(below, 0.5), Double(resamples) - 0.5) / Double(resamples)
        let bias = NormalDistribution.quantile(share)
        let acceleration = acceleration
        func end(_ part: Double) -> Double {
            let shifted = bias + NormalDistribution.quantile(part)
            let level = NormalDistribution.cumulative(bias + shifted / (1 - acceleration * shifted))
            return spread.quantile(level) ?? value
        }
        let tail = (1 - 0.95) / 2
        return Estimate(value: value, low: end(tail), high: end(1 - tail))
    }

    private func resample(_ random: inout SeededRandom) -> Double {
        func draw(_ values: [Double]) -> [Double] { values.map { _ in values[random.below(values.count)] } }
        return Self.mean(draw(numerators)) / Self.mean(draw(denominators))
    }

    /// The jackknife estimate of how the standard error changes with the value.
    private var acceleration: Double {
        let above = Self.mean(numerators)
        let below = Self.mean(denominators)
        let groups = [
            numerators.map { Self.mean(numerators, without: $0) / below },
            denominators.map { above / Self.mean(denominators, without: $0) },
        ]
        var cubes = 0.0
        var squares = 0.0
        for ratios in groups {
            let count = Double(ratios.count)
            let middle = Self.mean(ratios)
            for ratio in ratios {
                let pull = (count - 1) * (middle - ratio) / count
                cubes += pull * pull * pull
                squares += pull * pull
            }
        }
        return squares > 0 ? cubes / (6 * squares * squares.squareRoot()) : 0
    }

    private static func mean(_ values: [Double]) -> Double { values.reduce(0, +) / Double(values.count) }

    private static func mean(_ values: [Double], without one: Double) -> Double {
        (values.reduce(0, +) - one) / Double(values.count - 1)
    }
}
