// Audits a stored run without changing it: its files must match their checksums, and its numbers must follow LoadGen's
// measurement rules.
internal import Foundation
internal import Glibc

/// Checksums of a run's files, as `sha256sum --check` reads them.
public enum RunChecksums {
    /// The name of the checksum file in a run's folder.
    public static let name = "SHA256SUMS"

    static func exist(in folder: String) -> Bool { access(folder + "/" + name, F_OK) == 0 }

    /// Writes the sums of files in `folder`; nothing where there is no `sha256sum`.
    /// - Parameter kept: those of `names` that were not written now. Their sums stay what they were.
    static func write(_ names: [String], keeping kept: [String], folder: String) throws(LabError) {
        let path = folder + "/" + name
        let old = kept.isEmpty ? "" : (try? String(contentsOfFile: path, encoding: .utf8)) ?? ""
        let stay = old.split(separator: "\n").filter { line in kept.contains { line.hasSuffix("  " + $0) } }
        let written = names.filter { !kept.contains($0) }
        let line = ["sh", "-c", "cd \"$0\" && exec sha256sum -- \"$@\"", folder] + written
        guard let sums = CommandCapture.run(line), sums.status == 0 else { return }
        try RunFiles.replace(path, with: (stay.map(String.init) + [sums.text]).joined(separator: "\n") + "\n")
    }

    /// Verifies the checksums. If they can't be verified, the result is only a warning.
    static func check(folder: String) -> Check {
        func unknown(_ why: String) -> Check { Check("checksums", passed: false, detail: why, voidsRun: false) }
        guard exist(in: folder) else {
            return unknown("there is no \(name); older runs and unfinished runs have none")
        }
        let line = ["sh", "-c", "cd \"$0\" && exec sha256sum --check --quiet \(name) 2>/dev/null", folder]
        guard let found = CommandCapture.run(line, deadlineSeconds: 60), found.status != 127 else {
            return unknown("sha256sum can't be run here")
        }
        let changed = found.text.split(separator: "\n").compactMap { $0.split(separator: ":").first }
        return Check(
            "checksums", passed: found.status == 0,
            detail: found.status == 0
                ? "all files are as written" : "changed or missing: " + changed.joined(separator: ", "))
    }
}

/// The rules that a stored run has to keep.
public enum RunAudit {
    /// Allows for the rounding of stored numbers.
    private static let tolerance = 1e-6

    /// Returns one check per rule. Pass the run's folder to verify its checksums, or nil if only run.json is available.
    public static func checks(_ report: RunReport, folder: String?) -> [Check] {
        func rule(_ name: String, _ truth: String, _ problems: [String]) -> Check {
            Check(name, passed: problems.isEmpty, detail: problems.first ?? truth)
        }
        let latencies = report.scenarios.flatMap { result in
            [result.response, result.service].compactMap { $0.map { (result.scenario, $0) } }
        }
        var checks = [
            rule("clocks", "only open loops have response times", report.scenarios.compactMap(wrongClock)),
            rule(
                "one_window", "each rate equals the completed operations divided by the window",
                report.scenarios.compactMap(wrongRate)),
            rule(
                "percentiles", "each percentile has ten values beyond it, and all are in order",
                latencies.compactMap { name, latency in wrongPercentiles(latency).map { "\(name): \($0)" } }),
            rule("samples", "every stored interval can be read", wrongSamples(report)),
        ]
        if let folder { checks.insert(RunChecksums.check(folder: folder), at: 0) }
        return checks
    }

    private static func wrongClock(_ result: ScenarioResult) -> String? {
        guard result.loop != .open, result.response != nil else { return nil }
        return "\(result.scenario) is a closed loop and claims response times"
    }

    private static func wrongRate(_ result: ScenarioResult) -> String? {
        guard result.windowSeconds > 0 else { return "\(result.scenario) has no window" }
        // An open loop counts operations due in the window, but its rate uses those that completed in it.
        guard result.loop != .open else { return nil }
        let rate = Double(result.counts.ok) / result.windowSeconds
        guard abs(rate - result.operationsPerSecond) > tolerance * max(rate, 1) else { return nil }
        return "\(result.scenario) claims \(NumberText.rate(result.operationsPerSecond))/s and did "
            + "\(NumberText.rate(rate))/s"
    }

    private static func wrongPercentiles(_ latency: LatencySummary) -> String? {
        let quantiles = latency.quantiles
        if let bold = quantiles.first(where: {
            $0.quantile < 1 && Double(latency.count) * (1 - $0.quantile) < 10 - tolerance
        }) {
            return "\(latency.count) values are too few for the quantile \(bold.quantile)"
        }
        let values = [latency.minimum] + quantiles.map(\.seconds)
        let isRising = zip(values, values.dropFirst()).allSatisfy { $0 <= $1 * (1 + tolerance) }
        let counts = latency.buckets.map(\.count) + [latency.count]
        guard isRising, zip(counts, counts.dropFirst()).allSatisfy({ $0 <= $1 }) else {
            return "its quantiles or buckets are not in order"
        }
        return nil
    }

    private static func wrongSamples(_ report: RunReport) -> [String] {
        (report.series?.scenarios ?? []).compactMap { series in
            let broken = series.points.count { $0.histogram != nil && $0.latencies == nil }
            return broken > 0 ? "\(series.scenario): \(broken) of \(series.points.count) intervals can't be read" : nil
        }
    }
}
