// bench.txt: a run in the text format of Go's benchmarks. `benchstat -table pkg old.txt new.txt` compares runs; without
// -table, each commit gets its own table. To combine repeated runs, concatenate their files.

/// Rendering of bench.txt.
public enum BenchmarkText {
    /// Returns the configuration and a benchmark line for each scenario with successful operations.
    public static func render(_ report: RunReport) -> String {
        var text = "pkg: strata/\(report.suite)\ncpu: \(report.environment.cpu)\n"
        for label in report.identity.labels where label.name != "host" { text += "\(label.name): \(label.value)\n" }
        text += "commit: \(report.environment.shortCommit)\n"
        for result in report.scenarios where result.counts.ok > 0 && result.operationsPerSecond > 0 {
            var figures = [
                (1e9 / result.operationsPerSecond, "ns/op"), (result.operationsPerSecond, "ops/s"),
                (result.payloadBytesPerSecond / 1e6, "MB/s"),
            ]
            for (quantile, name) in [(0.5, "p50-ns"), (0.99, "p99-ns"), (1, "max-ns")] {
                if let seconds = result.latency?.value(at: quantile) { figures.append((seconds * 1e9, name)) }
            }
            let cells = figures.map { "\(NumberText.fixed($0.0, $0.0 < 100 ? 3 : 0)) \($0.1)" }
            text += "Benchmark\(name(result.scenario))-\(report.environment.vcpus)\t\(result.counts.ok)\t"
            text += cells.joined(separator: "\t") + "\n"
        }
        return text
    }

    /// Converts `kv_write` to `KvWrite`: Go allows no lower-case letter after `Benchmark`.
    static func name(_ scenario: String) -> String {
        scenario.split { !$0.isLetter && !$0.isNumber }.map { $0.prefix(1).uppercased() + $0.dropFirst() }.joined()
    }
}
