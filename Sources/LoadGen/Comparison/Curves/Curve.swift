// The result of `--vary`: each figure of each side at each value, with its samples and its interval. A block measures
// every value once, so the n-th samples of any two points belong together.
import LabKit

/// Where a measurement lies on a curve.
struct CurvePlace {
    let option: VariedOption
    let value: String
    let workload: String
}

struct Curve: Codable, Hashable, Sendable {
    struct Point: Codable, Hashable, Sendable {
        var side: String
        var value: String
        /// Such as `rate` or `p99`.
        var figure: String
        var quantity: Quantity
        /// The name of the rows that compare the sides here.
        var row: String
        /// One for each block; nil where the run did not have the figure.
        var samples: [Double?]
        /// The trimmed geometric mean; the median if the blocks are too few for an interval.
        var estimate: Double
        var low: Double?
        var high: Double?
    }

    var workload: String
    var option: VariedOption
    /// The baseline comes first.
    var sides: [String]
    /// At each value, the points of the primary figure come first.
    var points: [Point]

    var figures: [String] { ComparisonReport.distinct(points.map(\.figure)) }
    var title: String { "\(workload) over \(option.name)" }

    /// The points of one figure and side, in the order of the values.
    func line(_ figure: String, of side: String) -> [Point] { points.filter { $0.figure == figure && $0.side == side } }

    func point(_ figure: String, of side: String, at value: String) -> Point? {
        line(figure, of: side).first { $0.value == value }
    }
}

extension Curve {
    /// Nil unless the measurements are those of a curve.
    /// - Parameter figures: for each measurement by block, side and row.
    init?(_ measurements: [Measurement], figures: [[[[Double?]]]]) {
        guard let first = measurements.first, let place = first.place else { return nil }
        self.init(
            workload: place.workload, option: place.option, sides: first.sides,
            points: zip(measurements, figures).flatMap { Self.points(of: $0, blocks: $1) })
    }

    /// - Parameter blocks: by block, side and row.
    static func points(of measurement: Measurement, blocks: [[[Double?]]]) -> [Point] {
        guard let place = measurement.place else { return [] }
        let rows = measurement.rows.enumerated().sorted { $0.element.isPrimary && !$1.element.isPrimary }
        return rows.flatMap { index, row in
            let parts = row.name.split(separator: " at " + place.option.label(place.value), maxSplits: 1)
            let own =
                parts.count > 1 ? String(parts[1].dropFirst()) : row.quantity == .rate ? "rate" : "time without a write"
            return measurement.sides.enumerated().compactMap { number, side -> Point? in
                let samples = blocks.map { $0[number][index] }
                let known = samples.compactMap(\.self)
                guard let median = Sample(known).median else { return nil }
                // The comparison with a constant gives the interval of the figure itself.
                let interval = PairedComparison(
                    baseline: known.map { _ in median }, other: known, isLessBetter: false, isPrimary: true
                ).map { VerdictRule.judge([$0])[0].ratio.map { $0 * median } }
                return Point(
                    side: side, value: place.value, figure: row.load.map { "\(own) of \($0)" } ?? own,
                    quantity: row.quantity, row: row.name, samples: samples, estimate: interval?.value ?? median,
                    low: interval?.low, high: interval?.high)
            }
        }
    }
}

extension Curve.Point {
    /// With fewer blocks, the noise is too often underestimated.
    private static let narrowBlocksMin: Int = 5

    /// Whether the interval reaches at most this fraction to each side.
    func isNarrow(precision: Double) -> Bool {
        samples.count >= Self.narrowBlocksMin && high ?? .infinity <= estimate * (1 + precision)
    }

    /// Whether this point is better than the other, over the blocks that have both.
    func comparison(with other: Curve.Point) -> PairedComparison? {
        let pairs = zip(other.samples, samples).compactMap { before, after in
            before.flatMap { before in after.map { (before, $0) } }
        }
        return PairedComparison(
            baseline: pairs.map(\.0), other: pairs.map(\.1), isLessBetter: quantity.isLessBetter, isPrimary: true)
    }
}
