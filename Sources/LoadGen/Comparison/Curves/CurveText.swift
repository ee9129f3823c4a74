// A curve as a table, as charts on a page, and as samples for Prometheus.
import LabKit
import Telemetry

extension Curve {
    static let method: String =
        "A block measures every value and side once, in random order, each time in new processes. A point is the "
        + "geometric mean of its runs; from ten blocks on, the extreme ones are trimmed. Its 97.5 % interval also "
        + "includes the machine's drift. Verdicts are paired within blocks, so sides can differ where intervals "
        + "overlap."

    /// The head, and a line for each value and side. Only the first two figures have their intervals.
    /// - Parameter rows: the comparisons of the sides.
    func table(rows: [ComparisonRow]) -> (head: [String], lines: [[String]]) {
        let (figures, hasSides) = (figures, sides.count > 1)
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
                let finding = hasSides ? [comparison(at: primary, among: rows)?.findingText ?? ""] : []
                return [value] + (hasSides ? [side] : []) + cells + [String(primary.samples.count)] + finding
            }
        }
        let verdict = hasSides ? ["against \(sides[0])"] : []
        return ([option.name] + (hasSides ? ["side"] : []) + units + ["blocks"] + verdict, lines)
    }

    /// The columns of the table that hold numbers.
    var numberColumns: Range<Int> {
        let first = sides.count > 1 ? 2 : 1
        return first..<first + figures.count + 1
    }

    /// A chart for each figure, for the body of a page.
    var html: String {
        let charts = figures.map { figure in
            "<figure><h3>\(Page.escaped(figure))</h3>\(CurveChart(self, figure: figure).drawing.inline)</figure>\n"
        }
        return "<div class=\"figures charts\">\(charts.joined())</div>\n"
    }

    /// The curve as samples for Prometheus. The option's value is a label.
    func prometheus(rows: [ComparisonRow], host: String) -> String {
        var text = PrometheusText()
        func gauge(_ name: String, _ help: String, _ value: (Point) -> Double?) {
            let found = points.compactMap { point in value(point).map { (point, $0) } }
            if !found.isEmpty { text.family(name, .gauge, help) }
            for (point, value) in found {
                let labels: [PrometheusText.Label] = [
                    ("host", host), ("workload", workload), ("option", option.name), ("value", point.value),
                    ("side", point.side), ("figure", point.figure), ("unit", point.quantity.rawValue),
                ]
                text.sample(name, labels, value)
            }
        }
        gauge("loadgen_curve_estimate", "A figure at one value of the option, in its unit.") { $0.estimate }
        gauge("loadgen_curve_low", "Lower end of the estimate's interval.") { $0.low }
        gauge("loadgen_curve_high", "Upper end of the estimate's interval.") { $0.high }
        gauge("loadgen_curve_ratio", "Ratio of a side to the first side at one value; above 1 is better.") {
            comparison(at: $0, among: rows)?.ratio
        }
        gauge("loadgen_curve_ratio_low", "Lower end of the ratio's interval.") { comparison(at: $0, among: rows)?.low }
        gauge("loadgen_curve_ratio_high", "Upper end of the ratio's interval.") {
            comparison(at: $0, among: rows)?.high
        }
        return text.text
    }
}

extension ComparisonReport {
    /// A chart for each figure of a curve, with a name for its file; none for another comparison.
    package var curveCharts: [(name: String, file: String)] {
        guard let curve else { return [] }
        return curve.figures.map { figure in
            let name = figure.lowercased().replacing(/[^a-z0-9]+/, with: "-")
            return ("curve-\(name).svg", CurveChart(curve, figure: figure).drawing.file)
        }
    }
}
