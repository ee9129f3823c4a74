// Puts a report into its folder. Each file is written under a temporary name, made durable and renamed, so that a
// reader never sees half a report and an interrupted writer leaves the old one.
internal import Foundation

/// The files of a run, in `<results>/runs/<run-id>/`, and those of all runs, beside `runs`.
public enum RunFiles {
    /// Where the report's files go.
    public static func folder(of report: RunReport, results: String) -> String {
        "\(results)/runs/\(report.run)"
    }

    /// Writes every form of a report that has just been made, and adds it to the history of `results`.
    ///
    /// `metrics` holds further families for run.prom and latest.prom, in the Prometheus text format.
    /// - Returns: the paths of the run's own files, report.html first.
    public static func write(
        _ report: RunReport, results: String, metrics: String = ""
    ) throws(LabError) -> [String] {
        let text = PrometheusReport.render(report) + metrics
        let paths = try write(report, folder: folder(of: report, results: results), metrics: text, keeping: [])
        try RunHistory.append(HistoryEntry(report), results: results)
        try replace(results + "/latest.prom", with: text)
        try writeIndex(results: results)
        return paths
    }

    /// Regenerates the files of a stored run.
    ///
    /// An existing run.json and run.prom are kept: the run may be replacing them right now, and run.prom may hold
    /// families that the report lacks. Their checksums are kept too. A run without checksums gets them only if both
    /// files are missing.
    /// - Returns: the paths written.
    public static func writeAgain(_ report: RunReport, folder: String) throws(LabError) -> [String] {
        let kept = ["run.json", "run.prom"].filter { FileManager.default.fileExists(atPath: folder + "/" + $0) }
        return try write(report, folder: folder, metrics: PrometheusReport.render(report), keeping: kept)
    }

    private static func write(
        _ report: RunReport, folder: String, metrics: String, keeping kept: [String]
    ) throws(LabError) -> [String] {
        do {
            try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        } catch {
            throw LabError("can't create \(folder) (\(error)); choose another place with --results or use --no-write")
        }
        let files: [(name: String, text: String?)] = [
            ("report.html", RunPage.render(report)), ("report.svg", RunFigures(report).slide),
            ("run.json", try JSONReport.encode(report)),
            ("run.prom", metrics), ("run.om", OpenMetricsReport.render(report)),
            ("run.hlog", HistogramLog.render(report)), ("bench.txt", BenchmarkText.render(report)),
            ("report.md", MarkdownReport.render(report)), ("run.csv", CSVReport.render(report)),
            ("junit.xml", JUnitReport.render(report)), ("profile.folded", report.profile?.folded),
        ]
        var paths: [String] = []
        for file in files where !kept.contains(file.name) {
            guard let text = file.text else { continue }
            try replace(folder + "/" + file.name, with: text)
            paths.append(folder + "/" + file.name)
        }
        if kept.isEmpty || RunChecksums.exist(in: folder) {
            try RunChecksums.write(files.filter { $0.text != nil }.map(\.name), keeping: kept, folder: folder)
        }
        return paths
    }

    /// Writes `index.html` and `history.om` from the history of all runs.
    public static func writeIndex(results: String) throws(LabError) {
        let entries = RunHistory.read(results: results)
        try replace(results + "/history.om", with: RunHistory.openMetrics(entries))
        try replace(results + "/index.html", with: IndexPage.render(entries))
    }

    /// Writes `text` to a temporary name beside `path`, syncs it, and renames it into place.
    public static func replace(_ path: String, with text: String) throws(LabError) {
        do {
            try Data(text.utf8).write(to: URL(fileURLWithPath: path), options: .atomic)
        } catch {
            let reason = error.localizedDescription
            throw LabError("can't write \(path) (\(reason)); free some space, or choose another --results")
        }
    }
}
