// Many comparisons at once: of twenty equal pairs, one looks different at 5 % by chance.

/// Holm's step-down correction with weights (Scandinavian Journal of Statistics 6, 1979). It holds however the rows
/// depend on each other, and rejects all that Bonferroni's does.
enum HolmCorrection {
    /// Tests all rows, so that the chance of any false rejection stays within `significance`.
    /// - Parameter rows: all comparisons, including those that showed no difference. Weights are above 0.
    /// - Returns: in the same order, the adjusted p-value and the level at which the row's own p-value was tested.
    /// - Complexity: O(n²).
    static func test(
        _ rows: [(pValue: Double, weight: Double)], significance: Double
    ) -> [(pValue: Double, level: Double)] {
        let order = rows.indices.sorted { rows[$0].pValue / rows[$0].weight < rows[$1].pValue / rows[$1].weight }
        var tests = [(pValue: Double, level: Double)](repeating: (1, significance), count: rows.count)
        var adjusted = 0.0
        // A rejected row leaves its share to the others. After the first row that is not rejected, shares are fixed.
        var sharedBy = 0.0
        for (step, index) in order.enumerated() {
            let remaining = order[step...].reduce(0.0) { $0 + rows[$1].weight }
            if adjusted < significance { sharedBy = remaining }
            adjusted = max(adjusted, min(1, rows[index].pValue * remaining / rows[index].weight))
            tests[index] = (adjusted, significance * rows[index].weight / sharedBy)
        }
        return tests
    }
}
