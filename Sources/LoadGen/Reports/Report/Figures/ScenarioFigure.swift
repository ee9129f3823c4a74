// One scenario over time. The upper panel shows throughput, the lower one a latency heat map with percentile lines.
// Bands mark faults. Percentiles come from merged histograms only.
internal import Foundation

/// Throughput and latency of one scenario over time.
public struct ScenarioFigure: Sendable {
    /// The ends of both vertical axes, so that the figures of two runs can stand side by side.
    public struct Range: Hashable, Sendable {
        /// The highest throughput to show, in operations per second.
        public var perSecond: Double
        /// The latency range in nanoseconds; nil without latencies.
        public var latency: ClosedRange<UInt64>?

        /// Returns the smallest range that contains both ranges.
        public func union(_ other: Range) -> Range {
            let ranges = [latency, other.latency].compactMap(\.self)
            let low = ranges.map(\.lowerBound).min()
            let high = ranges.map(\.upperBound).max()
            return Range(
                perSecond: max(perSecond, other.perSecond),
                latency: low.flatMap { low in high.map { low...$0 } })
        }
    }

    /// The maximum number of heat map columns. A longer series has its neighbouring points merged.
    private static let columnsMax = 120
    private static let rowsPerDecade = 8.0
    private static let width = 480.0
    private static let left = 52.0
    private static let right = 442.0

    private let series: ScenarioSeries
    private let points: [ScenarioPoint]
    private let latencies: [LatencyHistogram?]
    private let faults: [FaultBand]
    private let begin: Double
    private let end: Double

    /// Creates the figure. Faults outside the scenario's time are ignored.
    public init(_ series: ScenarioSeries, faults: [FaultBand] = []) {
        self.series = series
        var points = series.points
        while points.count > Self.columnsMax {
            points = points.halved { $0.joined(with: $1) }
        }
        self.points = points
        latencies = points.map(\.latencies)
        let (begin, end) = (points.first?.fromSeconds ?? 0, points.last?.untilSeconds ?? 1)
        (self.begin, self.end) = (begin, end)
        self.faults = faults.filter { $0.untilSeconds > begin && $0.fromSeconds < end }
    }

    /// The axis ranges that fit this scenario.
    public var range: Range {
        let known = latencies.compactMap(\.self).filter { $0.count > 0 }
        let low = known.map { $0.value(at: 0.001) }.min()
        let high = known.map { $0.value(at: 1) }.max()
        return Range(
            perSecond: points.map(\.perSecond).max() ?? 0,
            latency: low.flatMap { low in high.map { min(low, $0)...$0 } })
    }

    /// Draws the figure with the given axis ranges, or with the scenario's own if `range` is nil.
    public func drawing(_ range: Range? = nil) -> Drawing {
        let range = range ?? self.range
        var drawing = Drawing(
            width: Self.width, height: range.latency == nil ? 124 : 258,
            label: "\(series.scenario): operations per second and latencies over time")
        let time = Scale(.linear, 0...max(end - begin, 0.1), from: Self.left, to: Self.right)
        let rate = Scale.fromZero(to: range.perSecond, from: 96, to: 18)
        bands(time, rate, &drawing)
        throughput(time, rate, &drawing)
        if let latency = range.latency {
            let bounds = Double(latency.lowerBound) / 1.15...Double(latency.upperBound) * 1.15
            let scale = Scale(.logarithmic, bounds, from: 232, to: 116)
            bands(time, scale, &drawing)
            axis(scale, ticks: 5, "latency", &drawing) { Scale.label($0 / 1e9, .duration) }
            heat(time, scale, &drawing)
            percentiles(time, scale, &drawing)
        }
        let bottom = range.latency == nil ? 96.0 : 232
        drawing.marks(time, count: 6, bottom: bottom) { Scale.label($0, .seconds) + ($0 == 0 ? " s" : "") }
        return drawing
    }

    private func bands(_ time: Scale, _ scale: Scale, _ drawing: inout Drawing) {
        for fault in faults {
            drawing.rectangle(
                "fault", (time.place(max(fault.fromSeconds - begin, 0)), scale.from),
                (time.place(fault.untilSeconds - begin), scale.to), title: fault.fault)
        }
    }

    private func throughput(_ time: Scale, _ rate: Scale, _ drawing: inout Drawing) {
        axis(rate, ticks: 3, "operations/s", &drawing) { Scale.label($0, .count) }
        // The line has steps, because a rate is the mean of its whole interval.
        let steps = points.flatMap { point in
            [point.fromSeconds, point.untilSeconds].map { moment in
                (x: time.place(moment - begin), y: rate.place(point.perSecond))
            }
        }
        drawing.area("c1", steps, base: rate.from)
        drawing.curve("c1", steps)
        let failed = points.filter { $0.error + $0.unknown > 0 }
        for point in failed {
            drawing.dot(
                "c2", (time.place(point.fromSeconds + point.seconds / 2 - begin), rate.from), radius: 2.5,
                title: "\(point.error) refused, \(point.unknown) without an answer")
        }
    }

    private func axis(_ scale: Scale, ticks: Int, _ title: String, _ drawing: inout Drawing, label: (Double) -> String)
    {
        drawing.rules(scale, count: ticks, left: Self.left, right: Self.right, label: label)
        drawing.text("strong", title, (Self.left, scale.to - 6))
    }

    /// Shades each cell by its share of the interval, so a quiet one shows its distribution as well as a busy one.
    private func heat(_ time: Scale, _ scale: Scale, _ drawing: inout Drawing) {
        let rows = max(1, Int((log10(scale.high / scale.low) * Self.rowsPerDecade).rounded(.up)))
        let height = (scale.from - scale.to) / Double(rows)
        var levels = [[(corner: Drawing.Point, width: Double, height: Double)]](repeating: [], count: 5)
        for (point, histogram) in zip(points, latencies) {
            guard let histogram, histogram.count > 0 else { continue }
            var counts = [UInt64](repeating: 0, count: rows)
            for step in histogram.recorded {
                let above = (scale.from - scale.place(Double(step.nanoseconds))) / height
                counts[min(max(Int(above), 0), rows - 1)] += step.count
            }
            let left = time.place(point.fromSeconds - begin)
            let width = time.place(point.untilSeconds - begin) - left
            for (row, count) in counts.enumerated() where count > 0 {
                let share = Double(count) / Double(histogram.count)
                let level = share > 0.2 ? 4 : share > 0.05 ? 3 : share > 0.01 ? 2 : share > 0.001 ? 1 : 0
                let corner = (x: left, y: scale.from - Double(row + 1) * height)
                levels[level].append((corner, width, height))
            }
        }
        for (level, cells) in levels.enumerated() { drawing.cells("heat h\(level + 1)", cells) }
    }

    private func percentiles(_ time: Scale, _ scale: Scale, _ drawing: inout Drawing) {
        let lines: [(name: String, style: String, value: (ScenarioPoint) -> Double?)] = [
            ("max", "c4 thin", { $0.maximumSeconds }), ("p99", "c2", { $0.p99Seconds }),
            ("p50", "c3", { $0.p50Seconds }),
        ]
        var lowest = -Double.infinity
        for line in lines {
            let places = points.map { point in
                line.value(point).map {
                    (x: time.place(point.fromSeconds + point.seconds / 2 - begin), y: scale.place($0 * 1e9))
                }
            }
            drawing.curve(line.style, places)
            guard let last = places.last(where: { $0 != nil }) ?? nil else { continue }
            // Labels are placed from the top down, so that they don't overlap.
            lowest = max(last.y + 4, lowest + 12)
            drawing.text(String(line.style.prefix(2)), line.name, (Self.right + 4, lowest))
        }
    }
}
