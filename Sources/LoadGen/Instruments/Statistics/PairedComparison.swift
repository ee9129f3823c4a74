// Compares two sides that ran in blocks. A block runs each side once, close together in time, so a disturbance of a
// whole block cancels in its ratio. The estimate is a trimmed mean of the ratios' logarithms, with the t interval of
// Tukey and McLaughlin (Sankhyā A 25, 1963). ``VerdictRule`` turns it into a verdict.
internal import Glibc

/// One quantity of one side against the baseline's.
public struct PairedComparison: Hashable, Sendable {
    /// The smallest relative difference of interest. Smaller ones are called the same even when they are certain.
    public static let leastEffect = 0.03
    /// The fewest blocks that give an interval.
    package static let blocksMin = 3
    /// Below this many blocks, trimming loses more than it gains.
    private static let trimmedBlocksMin = 10
    /// One block in this many is trimmed from each end.
    private static let blocksPerTrimmed = 7
    /// Figures are rounded, to MiB or to clock ticks, so equal ratios in all blocks don't prove that there is no noise.
    private static let deviationMin = 0.005
    /// An outlier is worse than the estimate by more than this many standard deviations, and by this fraction.
    private static let outlierMin: (deviations: Double, fraction: Double) = (3, 0.1)
    /// Bounds the logarithm of a ratio, so that every result is finite.
    private static let logarithmMax = 20.0

    package let blocks: Int
    /// Whether this is the main figure of its measurement.
    package let isPrimary: Bool
    /// The logarithm of the ratio. Above 0 is better, even where less is better.
    let effect: Double
    let standardError: Double
    /// The p-value without a correction for other rows or for repeated tests.
    let pValue: Double
    let distribution: StudentDistribution
    /// The ratios of the trimmed blocks that are far worse than the estimate, the worst first.
    package let badOutliers: [Double]
    /// The geometric mean of the ratios of all blocks.
    package let untrimmedRatio: Double

    /// Fails unless both sides have a finite value above 0 in each of at least ``blocksMin`` blocks.
    package init?(baseline: [Double], other: [Double], isLessBetter: Bool, isPrimary: Bool) {
        let count = other.count
        guard count >= Self.blocksMin, baseline.count == count else { return nil }
        let ratios = zip(other, baseline).map { (isLessBetter ? -1 : 1) * (log($0) - log($1)) }.sorted()
        guard ratios.allSatisfy(\.isFinite) else { return nil }
        let trimmed = count < Self.trimmedBlocksMin ? 0 : count / Self.blocksPerTrimmed
        let kept = ratios[trimmed..<count - trimmed]
        let winsorized = ratios.map { min(max($0, ratios[trimmed]), ratios[count - trimmed - 1]) }
        let middle = winsorized.reduce(0, +) / Double(count)
        let squares = winsorized.reduce(0) { $0 + ($1 - middle) * ($1 - middle) }
        let deviation = max((squares / Double(kept.count - 1)).squareRoot(), Self.deviationMin)
        blocks = count
        self.isPrimary = isPrimary
        effect = kept.reduce(0, +) / Double(kept.count)
        standardError = deviation / Double(kept.count).squareRoot()
        distribution = StudentDistribution(degrees: kept.count - 1)
        pValue = distribution.twoSided(effect / standardError)
        let usualMin = effect - max(Self.outlierMin.deviations * deviation, log(1 + Self.outlierMin.fraction))
        badOutliers = ratios[..<trimmed].filter { $0 < usualMin }.map(Self.ratio)
        untrimmedRatio = Self.ratio(ratios.reduce(0, +) / Double(count))
    }

    /// The standard deviation of one run, as a fraction. A ratio has the variance of two runs.
    package var noise: Double { Self.ratio(standardError * (Double(blocks) / 2).squareRoot()) - 1 }

    /// Whether the estimate exceeds ``leastEffect``.
    var isOfInterest: Bool { abs(effect) > log(1 + Self.leastEffect) }

    /// Half the width of the interval, as a logarithm.
    /// - Parameter level: the probability that the interval misses the true ratio.
    func reach(level: Double) -> Double { distribution.point(twoSided: level) * standardError }

    static func ratio(_ logarithm: Double) -> Double { exp(min(max(logarithm, -logarithmMax), logarithmMax)) }
}
