// Statistics for paired differences that assume only a symmetric distribution: Wilcoxon's
// signed-rank test (Biometrics Bulletin 1, 1945) and the estimate that belongs to it (Hodges and Lehmann, Annals of
// Mathematical Statistics 34, 1963). Both use the exact distribution up to 50 pairs; only the test allows for ties.
internal import Glibc

/// Wilcoxon's signed-rank test of differences around zero, two-sided.
public struct SignedRankTest: Hashable, Sendable {
    /// The sum of the ranks of the positive differences; equal sizes share the mean of their ranks.
    public let positiveRanks: Double
    /// The number of non-zero differences. Zeros are dropped, as Wilcoxon did.
    public let count: Int
    /// The probability of a result at least this extreme if there is no real difference.
    public let pValue: Double

    /// Runs the test. Fails if there is no non-zero difference.
    /// - Precondition: every value is finite.
    /// - Complexity: O(n³) up to 50 values, O(n log n) beyond, where the normal approximation with corrections for ties
    ///   and continuity is used.
    public init?(_ differences: [Double]) {
        precondition(differences.allSatisfy(\.isFinite), "differences are finite numbers")
        let sizes = differences.filter { $0 != 0 }.sorted { abs($0) < abs($1) }
        guard !sizes.isEmpty else { return nil }
        // Twice the ranks: whole numbers, ties or not.
        var ranks: [Int] = []
        var ties = 0.0
        while ranks.count < sizes.count {
            let first = ranks.count
            let equal = sizes[first...].prefix { abs($0) == abs(sizes[first]) }.count
            ranks.append(contentsOf: repeatElement(2 * first + equal + 1, count: equal))
            ties += Double(equal) * (Double(equal) * Double(equal) - 1)
        }
        let sum = zip(sizes, ranks).reduce(0) { $0 + ($1.0 > 0 ? $1.1 : 0) }
        count = sizes.count
        positiveRanks = Double(sum) / 2
        if count <= SignedRankDistribution.exactMax {
            pValue = SignedRankDistribution(ranks: ranks).twoSided(sum)
        } else {
            let distance = abs(positiveRanks - SignedRankDistribution.mean(count)) - 0.5
            let variance = SignedRankDistribution.variance(count) - ties / 48
            pValue = min(1, 2 * NormalDistribution.cumulative(-distance / variance.squareRoot()))
        }
    }
}

extension Sample {
    /// The centre of a symmetric distribution: the median of the means of all pairs, each value with itself included.
    /// It is robust against outliers and statistically more efficient than the median.
    /// - Returns: nil if the values are too few for this confidence: 95 % needs six.
    /// - Complexity: O(n² log n) in time, O(n²) in memory.
    public func hodgesLehmann(confidence: Double = 0.95) -> Estimate? {
        precondition(confidence > 0 && confidence < 1, "a confidence lies between 0 and 1")
        guard !sorted.isEmpty else { return nil }
        let tail = (1 - confidence) / 2
        // How many of the sorted means lie outside the interval on each side, plus one.
        let rank: Int
        var coverage = confidence
        if count <= SignedRankDistribution.exactMax {
            let cumulative = SignedRankDistribution(ranks: Array(1...count)).cumulative
            rank = cumulative.firstIndex { $0 >= tail } ?? 0
            if rank > 0 { coverage = 1 - 2 * cumulative[rank - 1] }
        } else {
            let reach = -NormalDistribution.quantile(tail) * SignedRankDistribution.variance(count).squareRoot()
            rank = Int((SignedRankDistribution.mean(count) - reach).rounded(.down))
        }
        guard rank >= 1 else { return nil }
        var means: [Double] = []
        means.reserveCapacity(count * (count + 1) / 2)
        for (index, first) in sorted.enumerated() {
            for second in sorted[index...] { means.append(first + (second - first) / 2) }
        }
        let spread = Sample(means)
        return Estimate(
            value: spread.median ?? 0, low: spread.sorted[rank - 1], high: spread.sorted[spread.count - rank],
            confidence: coverage)
    }
}

/// The sum of ranks when each one counts or not by the toss of a coin.
struct SignedRankDistribution {
    /// Larger samples use the normal approximation.
    static let exactMax = 50

    /// The cumulative probability, indexed by sum.
    let cumulative: [Double]

    /// - Complexity: O(n · sum of the ranks).
    init(ranks: [Int]) {
        var parts = [Double](repeating: 0, count: ranks.reduce(0, +) + 1)
        parts[0] = 1
        var reach = 0
        for rank in ranks {
            reach += rank
            for sum in stride(from: reach, through: 0, by: -1) {
                parts[sum] = (parts[sum] + (sum >= rank ? parts[sum - rank] : 0)) / 2
            }
        }
        var total = 0.0
        cumulative = parts.map { part in
            total += part
            return total
        }
    }

    /// How often a sum is at least as far from the middle as this one.
    func twoSided(_ sum: Int) -> Double {
        // The distribution is symmetric: above a sum lies as much as below its mirror image.
        min(1, 2 * cumulative[min(sum, cumulative.count - 1 - sum)])
    }

    /// The mean of the distribution for the ranks 1…count.
    static func mean(_ count: Int) -> Double { Double(count) * Double(count + 1) / 4 }

    /// The variance of the distribution for the ranks 1…count, without ties.
    static func variance(_ count: Int) -> Double { mean(count) * Double(2 * count + 1) / 6 }
}
