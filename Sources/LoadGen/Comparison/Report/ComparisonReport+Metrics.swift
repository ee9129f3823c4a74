// A comparison and its curve as samples for Prometheus.
import LabKit
import Telemetry

extension ComparisonReport {
    var prometheus: String {
        var text = PrometheusText()
        func gauge(_ name: String, _ help: String, _ samples: [(labels: [PrometheusText.Label], value: Double?)]) {
            if samples.contains(where: { $0.value != nil }) { text.family(name, .gauge, help) }
            for case (let labels, let value?) in samples {
                text.sample(name, [("host", environment.host)] + labels, value)
            }
        }
        func labels(_ row: ComparisonRow) -> [PrometheusText.Label] {
            [
                ("comparison", kind.rawValue), ("row", row.row), ("baseline", row.baselineSide),
                ("side", row.otherSide), ("unit", row.quantity.rawValue),
            ]
        }
        func ofRows(_ name: String, _ help: String, _ value: (ComparisonRow) -> Double?) {
            gauge(name, help, rows.map { (labels($0), value($0)) })
        }
        ofRows("loadgen_compare_ratio", "Ratio of a side to the baseline, paired within blocks; above 1 is better.") {
            $0.ratio
        }
        ofRows("loadgen_compare_ratio_low", "Lower end of the ratio's interval.") { $0.low }
        ofRows("loadgen_compare_ratio_high", "Upper end of the ratio's interval.") { $0.high }
        ofRows("loadgen_compare_baseline", "Median of the baseline, in the unit of the row.") { $0.baseline }
        ofRows("loadgen_compare_side", "Median of the side, in the unit of the row.") { $0.other }
        ofRows("loadgen_compare_noise_ratio", "Standard deviation of one run, as a fraction.") { $0.noise }
        ofRows("loadgen_compare_detectable_ratio", "Smallest difference that would have been seen, as a fraction.") {
            $0.detectable
        }
        let words = rows.map { $0.verdict == .unclear ? "unsure" : $0.verdict == .none ? "none" : $0.word }
        let verdicts: [[PrometheusText.Label]] = zip(rows, words).map { labels($0) + [("verdict", $1)] }
        gauge("loadgen_compare_verdict", "1 for the verdict of a row.", verdicts.map { ($0, 1) })
        guard let curve else { return text.text }

        func ofPoints(_ name: String, _ help: String, _ value: (Curve.Point, ComparisonRow?) -> Double?) {
            let samples = curve.points.map { point -> (labels: [PrometheusText.Label], value: Double?) in
                let labels: [PrometheusText.Label] = [
                    ("workload", curve.workload), ("option", curve.option.name), ("value", point.value),
                    ("side", point.side), ("figure", point.figure), ("unit", point.quantity.rawValue),
                ]
                return (labels, value(point, curve.comparison(at: point, among: rows)))
            }
            gauge(name, help, samples)
        }
        ofPoints("loadgen_curve_estimate", "A figure at one value of the option, in its unit.") { point, _ in
            point.estimate
        }
        ofPoints("loadgen_curve_low", "Lower end of the estimate's interval.") { point, _ in point.low }
        ofPoints("loadgen_curve_high", "Upper end of the estimate's interval.") { point, _ in point.high }
        ofPoints("loadgen_curve_ratio", "Ratio of a side to the first side at one value; above 1 is better.") {
            $1?.ratio
        }
        ofPoints("loadgen_curve_ratio_low", "Lower end of the ratio's interval.") { $1?.low }
        ofPoints("loadgen_curve_ratio_high", "Upper end of the ratio's interval.") { $1?.high }
        return text.text
    }
}
