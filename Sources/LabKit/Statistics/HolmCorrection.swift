// Many comparisons at once: of twenty equal pairs, one looks different at 5 % by chance.

/// Holm's step-down correction (Scandinavian Journal of Statistics 6, 1979). It holds however the rows depend on each
/// other, and rejects all that Bonferroni's does.
public enum HolmCorrection {
    /// Adjusts p-values for multiple comparisons.
    /// - Parameter pValues: the p-values of all comparisons, including those that showed no difference.
    /// - Returns: adjusted values in the same order. Rejecting below 0.05 keeps the family-wise error rate within 5 %.
    /// - Precondition: every value lies between 0 and 1.
    /// - Complexity: O(n log n).
    public static func adjust(_ pValues: [Double]) -> [Double] {
        precondition(pValues.allSatisfy { (0...1).contains($0) }, "a p-value lies between 0 and 1")
        var adjusted = pValues
        var least = 0.0
        for (index, place) in pValues.indices.sorted(by: { pValues[$0] < pValues[$1] }).enumerated() {
            least = max(least, min(1, pValues[place] * Double(pValues.count - index)))
            adjusted[place] = least
        }
        return adjusted
    }
}
