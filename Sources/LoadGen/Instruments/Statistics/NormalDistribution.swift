// The standard normal distribution, for approximations of large samples.
internal import Glibc

enum NormalDistribution {
    /// The part of the distribution below `point`.
    static func cumulative(_ point: Double) -> Double { erfc(-point / 2.0.squareRoot()) / 2 }

    /// The point below which `part` of the distribution lies, by bisection; within ±38, where `cumulative` ends.
    /// - Precondition: `part` lies between 0 and 1, both excluded.
    /// - Complexity: about 60 evaluations of `cumulative`.
    static func quantile(_ part: Double) -> Double {
        precondition(part > 0 && part < 1, "the normal distribution has quantiles between 0 and 1 only")
        var low = -38.0
        var high = 38.0
        while true {
            let middle = low + (high - low) / 2
            guard middle > low, middle < high else { return middle }
            if cumulative(middle) < part { low = middle } else { high = middle }
        }
    }
}
