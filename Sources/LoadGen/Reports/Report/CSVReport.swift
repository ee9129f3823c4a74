// run.csv: one line for each scenario, for spreadsheets and data frames. Numbers are not rounded, and an unknown value
// is an empty field. Fields are quoted as RFC 4180 says; lines end with a line feed.

/// Rendering of run.csv.
public enum CSVReport {
    private static let columns = [
        "run", "valid", "scenario", "operation", "loop", "clock", "clients", "ok", "error", "unknown", "retries",
        "window_seconds", "offered_per_second", "operations_per_second", "payload_bytes_per_second", "p50_seconds",
        "p99_seconds", "p999_seconds", "max_seconds", "cpu_seconds_per_operation", "device_bytes_per_operation",
        "syncs_per_operation", "title",
    ]

    /// Returns the names of the columns and a line for each scenario.
    public static func render(_ report: RunReport) -> String {
        var text = line(columns)
        for result in report.scenarios {
            let (latency, counts) = (result.latency, result.counts)
            var fields = [
                report.run, "\(report.valid)", result.scenario, result.operation, result.loop.rawValue,
                result.response != nil ? "response" : result.service != nil ? "service" : "", "\(result.clients)",
            ]
            fields += [counts.ok, counts.error, counts.unknown, counts.retries].map { "\($0)" }
            let numbers = [
                result.windowSeconds, result.offeredPerSecond, result.operationsPerSecond, result.payloadBytesPerSecond,
                latency?.value(at: 0.5), latency?.value(at: 0.99), latency?.value(at: 0.999), latency?.maximum,
                result.cost?.cpuSeconds, result.cost?.deviceBytes, result.cost?.syncs,
            ]
            fields += numbers.map { $0?.description ?? "" }
            text += line(fields + [result.title])
        }
        return text
    }

    private static func line(_ fields: [String]) -> String { fields.map(quoted).joined(separator: ",") + "\n" }

    private static func quoted(_ field: String) -> String {
        guard field.contains(where: { $0 == "," || $0 == "\"" || $0.isNewline }) else { return field }
        return "\"" + field.replacing("\"", with: "\"\"") + "\""
    }
}
