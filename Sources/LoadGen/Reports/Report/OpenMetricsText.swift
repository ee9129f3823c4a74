// Writes OpenMetrics 1.0 with timestamps, the format for backfilling Prometheus. Unlike in the text format 0.0.4, a
// counter's family has no `_total`, times are in seconds, and the text ends with `# EOF`. The samples of a series must
// be adjacent and in time order.
internal import Telemetry

/// Builds one OpenMetrics text.
struct OpenMetricsText {
    typealias Label = (name: String, value: String)

    private var body = ""

    var text: String { body + "# EOF\n" }

    /// - Parameter name: ends with the unit, if there is one.
    mutating func family(_ name: String, _ kind: PrometheusText.Kind, unit: String = "", _ help: String) {
        body += "# TYPE \(name) \(kind.rawValue)\n"
        if !unit.isEmpty { body += "# UNIT \(name) \(unit)\n" }
        body += "# HELP \(name) \(help)\n"
    }

    /// - Parameter time: in milliseconds since 1970.
    mutating func sample(_ name: String, rendered labels: String, _ value: Double, at time: Int64) {
        body += "\(name)\(labels) \(PrometheusText.number(value)) \(Self.seconds(time))\n"
    }

    /// `1795256110.250`
    static func seconds(_ milliseconds: Int64) -> String {
        let fraction = String(1000 + abs(milliseconds % 1000)).dropFirst()
        return "\(milliseconds / 1000).\(fraction)"
    }
}
