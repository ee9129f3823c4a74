// Draws the runs of one row, so that a reader sees outliers, and runs that fall into two groups.
import LabKit

/// The runs of one row as dots: the baseline's above, the other side's below, each with a tick at its median.
enum SamplePlot {
    private static let width: Double = 220
    private static let laneHeight: Double = 15

    static var head: Drawing {
        var drawing = Drawing(width: width, height: 20, label: "each run")
        drawing.text("", "each run; the baseline's are on top", (6, 15))
        return drawing
    }

    static func drawing(_ row: ComparisonRow) -> Drawing {
        let lanes = [
            (style: "c1", values: row.samples.baseline + row.samples.again, median: row.baseline),
            (style: "c2", values: row.samples.side, median: row.other),
        ]
        let all = lanes.flatMap { $0.values + [$0.median] }
        let (least, most) = (all.min() ?? 1, all.max() ?? 1)
        // At least ± 10 %, so that a small difference looks small.
        let margin = max(0, (0.1 * (most + least) - (most - least)) / 2)
        let scale = Scale(.linear, (least - margin)...(most + margin), from: 6, to: width - 6)
        var drawing = Drawing(
            width: width, height: 2 * laneHeight,
            label: "runs from \(ComparisonText.figure(least)) to \(ComparisonText.figure(most, of: row))")
        for (number, lane) in lanes.enumerated() {
            let y = (Double(number) + 0.5) * laneHeight
            drawing.line("rule", (0, y), (width, y))
            for value in lane.values {
                drawing.dot(
                    lane.style + " sample", (scale.place(value), y), title: ComparisonText.figure(value, of: row))
            }
            drawing.line(lane.style, (scale.place(lane.median), y - 6), (scale.place(lane.median), y + 6))
        }
        return drawing
    }
}
