// Where a series changed its level: E-divisive (Matteson and James, "A Nonparametric Approach for Multiple Change Point
// Analysis of Multivariate Data", JASA 2014), which MongoDB uses on its benchmarks (Daly et al., ICPE 2020). It assumes
// no distribution and tolerates outliers. The same series always gives the same answer.
import Base

/// A point at which a series shifts to another level.
public struct ChangePoint: Hashable, Sendable {
    /// The index of the first value of the new level.
    public var index: Int
    /// The median of the old level, back to the previous change.
    public var before: Double
    /// The median of the new level.
    public var after: Double

    /// The new level divided by the old one.
    public var ratio: Double { after / before }
}

/// The search for changes in a series.
public enum ChangePoints {
    /// The minimum number of values in a level.
    static let levelMin = 3
    /// The number of random permutations. A split counts if it scores higher than all of them: p ≤ 0.005.
    private static let orders = 199

    /// Returns the significant changes, in order. Detecting one reliably takes about fourteen values or more.
    /// Changes below ``PairedComparison/leastEffect`` are left out.
    /// - Parameter values: the series; all values must be positive.
    /// - Complexity: O(count²), and about 200 times as much for each change.
    public static func find(_ values: [Double]) -> [ChangePoint] {
        var random = SeededRandom(seed: UInt64(values.count))
        var starts: [Int] = []
        var open = [0..<values.count]
        while let range = open.popLast() {
            guard let split = split(Array(values[range]), &random) else { continue }
            let start = range.lowerBound + split
            starts.append(start)
            open += [range.lowerBound..<start, start..<range.upperBound]
        }
        var points: [ChangePoint] = []
        let ends = starts.sorted() + [values.count]
        var level = 0..<(ends.first ?? 0)
        for (start, end) in zip(ends, ends.dropFirst()) {
            let (before, after) = (Sample(values[level]).median ?? 1, Sample(values[start..<end]).median ?? 1)
            guard max(after / before, before / after) >= 1 + PairedComparison.leastEffect else {
                level = level.lowerBound..<end
                continue
            }
            points.append(ChangePoint(index: start, before: before, after: after))
            level = start..<end
        }
        return points
    }

    /// Returns the index of a statistically significant change, if any.
    private static func split(_ values: [Double], _ random: inout SeededRandom) -> Int? {
        guard let best = bestSplit(values) else { return nil }
        for _ in 0..<orders {
            // Equal sets of values may differ in the last digits.
            guard let other = bestSplit(values.shuffled(using: &random)), other.distance < best.distance * (1 - 1e-9)
            else { return nil }
        }
        return best.index
    }

    /// The split whose sides are farthest apart by their energy distance (Székely and Rizzo), weighted by their sizes.
    static func bestSplit(_ values: [Double]) -> (index: Int, distance: Double)? {
        guard values.count >= 2 * levelMin else { return nil }
        // Sums of the distances between two values: one on each side, both left, both right.
        var (between, left, right) = (0.0, 0.0, 0.0)
        for (index, value) in values.enumerated() {
            for other in values[..<index] { right += abs(value - other) }
        }
        var best = (index: 0, distance: 0.0)
        for index in 1...values.count - levelMin {
            let moved = values[index - 1]
            let toLeft = values[..<(index - 1)].reduce(0) { $0 + abs($1 - moved) }
            let toRight = values[index...].reduce(0) { $0 + abs($1 - moved) }
            between += toRight - toLeft
            left += toLeft
            right -= toRight
            guard index >= levelMin else { continue }
            let (before, after) = (Double(index), Double(values.count - index))
            let distance =
                (2 * between - 2 * left * after / before - 2 * right * before / after) / Double(values.count)
            if distance > best.distance { best = (index, distance) }
        }
        return best.distance > 0 ? best : nil
    }
}
