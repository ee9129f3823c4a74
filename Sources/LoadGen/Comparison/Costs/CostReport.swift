// The result of `LoadGen costs`, with every sample, and its output formats.
import LabKit
import LoadCore
import Telemetry

/// One figure with its samples and limits.
struct CostRow: Codable, Hashable, Sendable {
    var cost: String
    var measure: String
    var unit: String
    /// One sample per node or round, in order, or a single one for the whole measurement.
    var samples: [Double]
    /// The value that is checked against the limits.
    var value: Double
    /// With `high`, the 95 % confidence interval of the median. Needs at least six samples.
    var low: Double?
    var high: Double?
    var atMost: Double?
    var atLeast: Double?

    /// A row whose value is the greatest sample, e.g. that of the busiest node.
    static func greatest(
        _ cost: CostsCommand.Cost, _ measure: String, _ unit: String, _ samples: [Double], atMost: Double? = nil
    ) -> CostRow {
        CostRow(
            cost: cost.rawValue, measure: measure, unit: unit, samples: samples, value: samples.max() ?? 0,
            atMost: atMost)
    }

    /// The median of all rounds.
    static func median(
        _ cost: CostsCommand.Cost, _ measure: String, _ unit: String, _ samples: [Double], atLeast: Double? = nil
    ) -> CostRow {
        let sample = Sample(samples)
        let interval = sample.medianInterval()
        return CostRow(
            cost: cost.rawValue, measure: measure, unit: unit, samples: samples, value: sample.median ?? 0,
            low: interval?.low, high: interval?.high, atLeast: atLeast)
    }

    /// Whether it is within its limits, if it has any.
    var isKept: Bool { value <= atMost ?? .infinity && value >= atLeast ?? -.infinity }

    /// `≤ 0.05`; nil without one.
    var limit: String? {
        atMost.map { "≤ " + ComparisonText.figure($0) } ?? atLeast.map { "≥ " + ComparisonText.figure($0) }
    }

    /// The table cells for Markdown and HTML.
    fileprivate var cells: [String] {
        let interval = low.flatMap { low in
            high.map { "\(ComparisonText.figure(low)) … \(ComparisonText.figure($0))" }
        }
        return [
            cost, measure, "\(ComparisonText.figure(value)) \(unit)", interval ?? "–",
            samples.map(ComparisonText.figure).joined(separator: ", "), limit ?? "–",
            limit == nil ? "" : isKept ? "kept" : "over",
        ]
    }
}

struct CostReport: Codable, Sendable {
    var schema = "strata.costs/2"
    var id: String
    var state = RunReport.State.complete
    var started: String
    var environment: RunEnvironment
    var backend: String
    var transport: String
    var seed: UInt64
    var failures: [String] = []
    var rows: [CostRow] = []

    /// The rows that miss their limit.
    var missed: [CostRow] { rows.filter { !$0.isKept } }

    private static let columns = ["cost", "what", "value", "interval", "each", "limit", ""]

    private var summary: String {
        if !missed.isEmpty { return "Over the limit: " + missed.map(\.measure).joined(separator: "; ") + "." }
        if rows.isEmpty { return "Nothing was measured." }
        guard state == .complete, failures.isEmpty else {
            return "Not everything was measured; the measured costs are within their limits."
        }
        return "Every cost is within its limit."
    }

    private var surroundings: String {
        "\(environment.host): \(environment.cpu), \(environment.processorsText), Linux \(environment.kernel); commit "
            + environment.shortCommit + (environment.dirty ? " with changes" : "")
            + "; disk \(backend), peers \(transport), quorum and fsync; seed \(seed)"
    }

    var markdown: String {
        var text = "# Costs\n\n**\(summary)**\n\n\(surroundings)\n\n"
        text += "| \(Self.columns.joined(separator: " | ")) |\n|---|---|--:|--:|--:|--:|---|\n"
        text += rows.map { "| \($0.cells.joined(separator: " | ")) |\n" }.joined()
        return text + failures.map { "\nNot measured: \($0)\n" }.joined()
    }

    var page: String {
        let columns = Self.columns.enumerated().map { Page.Column($1, isText: [0, 1, 6].contains($0)) }
        var text = "<h1>Costs</h1>\n<p class=\"summary\">\(Page.escaped(summary))</p>\n"
        text += "<p>\(Page.escaped(surroundings))</p>\n"
        text += Page.table(columns, rows.map { $0.cells.map(Page.escaped) })
        text += failures.map { "<p>Not measured: \(Page.escaped($0))</p>\n" }.joined()
        return Page.html(title: "Costs", body: text)
    }

    var prometheus: String {
        var text = PrometheusText()
        func gauge(_ name: String, _ help: String, _ value: (CostRow) -> Double?) {
            text.family("loadgen_cost_" + name, .gauge, help)
            for row in rows {
                guard let value = value(row) else { continue }
                let labels = [
                    ("host", environment.host), ("cost", row.cost), ("measure", row.measure), ("unit", row.unit),
                ]
                text.sample("loadgen_cost_" + name, labels, value)
            }
        }
        gauge("value", "A cost, in its unit.") { $0.value }
        gauge("limit", "The upper or lower limit of a cost, in its unit.") { $0.atMost ?? $0.atLeast }
        gauge("kept", "1 when the cost is within its limit.") { $0.limit == nil ? nil : $0.isKept ? 1 : 0 }
        return text.text
    }

    /// Writes all forms.
    /// - Returns: the folder.
    func write(results: String) throws(LoadGenError) -> String {
        let folder = "\(results)/costs/\(id)"
        try ResultFolder.write(
            [
                ("result.json", try ResultFolder.json(self)), ("report.md", markdown), ("index.html", page),
                ("metrics.prom", prometheus),
            ], to: folder)
        return folder
    }
}
