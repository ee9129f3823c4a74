// A curve as a table and as charts.
import LabKit

extension Curve {
    static let method: String =
        "A block measures every value and side once, in random order, each time in new processes. A point is the "
        + "geometric mean of its runs; from ten blocks on, the extreme ones are trimmed. Its 97.5 % interval also "
        + "includes the machine's drift. Verdicts are paired within blocks, so sides can differ where intervals "
        + "overlap."

    /// A line for each value and side. Only the first two figures have their intervals.
    /// - Parameters:
    ///   - rows: the comparisons of the sides.
    ///   - isNarrow: leaves out the figures that a terminal has no space for.
    func table(rows: [ComparisonRow], isNarrow: Bool = false) -> ReportTable {
        let hasSides = sides.count > 1
        let figures = figures.prefix(!isNarrow ? .max : hasSides ? 2 : 4)
        let units = figures.map { name in
            let unit = points.first { $0.figure == name }?.quantity.rawValue ?? ""
            return "\(name) (\(unit.trimmingPrefix("CPU ")))"
        }
        let lines = option.values.flatMap { value in
            sides.compactMap { side -> [String]? in
                let found = figures.map { point($0, of: side, at: value) }
                guard let primary = found.first ?? nil else { return nil }
                let cells = found.enumerated().map { column, point in
                    point.map { column < 2 ? $0.intervalText : ComparisonText.figure($0.estimate) } ?? "–"
                }
                let finding = comparison(at: primary, among: rows)?.findingText ?? ""
                return hasSides ? [value, side] + cells + [finding] : [value] + cells
            }
        }
        let head = hasSides ? [option.name, "side"] + units + ["against \(sides[0])"] : [option.name] + units
        let first = hasSides ? 2 : 1
        return ReportTable(head: head, rows: lines, numbers: first..<first + figures.count)
    }

    /// A chart for each figure, the primary one first.
    var charts: [(figure: String, drawing: Drawing)] { figures.map { ($0, CurveChart(self, figure: $0).drawing) } }
}

extension ComparisonReport {
    /// A chart for each figure of a curve, with a name for its file; none for another comparison.
    package var curveCharts: [(name: String, file: String)] {
        (curve?.charts ?? []).map { ("curve-\($0.lowercased().replacing(/[^a-z0-9]+/, with: "-")).svg", $1.file) }
    }
}
