// `LoadGen report`: regenerates the pages and files of stored runs, shows two runs side by side, or lists all runs. It
// measures nothing and changes no sample.
import ArgumentParser
import CommandOptions
import Foundation
import LabComparison
import LabKit
import LoadCore
import UserInput

struct ReportCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "report",
        abstract: "Regenerates the reports of stored runs. Subcommands: trend, verify, reproduce and merge.",
        discussion: ReportCommand.configuration.discussion + " 'report pages --help' lists the options, such as --svg.",
        subcommands: [
            ReportCommand.self, TrendCommand.self, VerifyCommand.self, ReproduceCommand.self, MergeCommand.self,
        ], defaultSubcommand: ReportCommand.self)
}

struct ReportCommand: ParsableCommand, DirectCommand {
    static let configuration = CommandConfiguration(
        commandName: "pages", abstract: "Regenerates the pages and files of stored runs and comparisons.",
        discussion: """
            Without arguments, it writes each missing report.html in the results folder, and an index.html of all \
            runs. With one run, it regenerates that run's files from its run.json. With two runs, it shows them side \
            by side in pair.html. With a stored comparison, it regenerates its page. Name a run by its id, its folder, \
            or the path of its run.json.
            """)

    @Argument(help: "Runs, or a comparison.")
    var runs: [String] = []

    @Flag(help: "Save each figure of the runs or the comparison as an SVG file of its own, too.")
    var svg = false

    @Option(help: "Rows of a comparison's figure: whole names or parts of names, separated by semicolons.")
    var rows: String?

    @Flag(help: "Judge the samples of a stored comparison by this version's rule, and store the new verdicts.")
    var judgeAgain = false

    @Option(help: "Folder for results.", typed: TypedOption.path)
    var results: String = "Results"

    func execute(_ arguments: [String]) throws(LoadGenError) -> ExitStatus {
        try write()
        return .success
    }

    /// Writes the requested files and prints their paths.
    func write() throws(LoadGenError) {
        guard runs.count <= 2 else { throw .usage("report takes at most two runs, not \(runs.count)") }
        guard !runs.isEmpty || !svg else { throw .usage("--svg needs a run: \(ProgramName.loadGen) report RUN --svg") }
        guard rows == nil || svg else { throw .usage("--rows chooses the rows of a figure; add --svg") }
        do {
            if runs.count == 1, let comparison = try comparison(runs[0]) { return say(comparison) }
            guard !judgeAgain else { throw LoadGenError.usage("--judge-again needs one result of compare or peers") }
            if runs.isEmpty { return say(try all()) }
            guard rows == nil else { throw LoadGenError.usage("--rows needs one stored result of compare or peers") }
            var paths: [String] = []
            var reports: [RunReport] = []
            for run in runs {
                let file = StoredRun.path(run, results: results)
                let report = try StoredRun.read(file)
                reports.append(report)
                if runs.count == 1 { paths += try Self.write(report, from: file) }
                if svg { paths += try Self.figures(report, from: file) }
            }
            if reports.count == 2 {
                paths.append(results + "/pair.html")
                try FileManager.default.createDirectory(atPath: results, withIntermediateDirectories: true)
                try RunFiles.replace(paths[paths.count - 1], with: PairPage.render(reports[0], reports[1]))
            }
            say(paths)
        } catch let error as LoadGenError {
            throw error
        } catch {
            throw .failed("the report could not be written: \(error)")
        }
    }

    private func say(_ paths: [String]) {
        StandardOutput.write(paths.map { $0 + "\n" }.joined())
    }

    /// A file not named run.json is a published run that shares its folder, so only a page is written beside it.
    private static func write(_ report: RunReport, from file: String) throws -> [String] {
        let url = URL(fileURLWithPath: file)
        if url.lastPathComponent == "run.json" {
            return try RunFiles.writeAgain(report, folder: url.deletingLastPathComponent().path)
        }
        let page = url.deletingPathExtension().path + ".html"
        try RunFiles.replace(page, with: RunPage.render(report))
        return [page]
    }

    private static func figures(_ report: RunReport, from file: String) throws -> [String] {
        let url = URL(fileURLWithPath: file)
        let isRun = url.lastPathComponent == "run.json"
        let stem = isRun ? url.deletingLastPathComponent().path + "/" : url.deletingPathExtension().path + "-"
        // A load may have any name, also that of another figure or of report.svg.
        var uses = ["report": 1]
        return try RunFigures(report).all.map { figure in
            let name = String(figure.name.filter { $0.isLetter || $0.isNumber || $0 == "_" || $0 == "-" }.prefix(60))
            let count = uses[name, default: 0] + 1
            uses[name] = count
            let path = stem + name + (count > 1 ? "-\(count)" : "") + ".svg"
            try RunFiles.replace(path, with: figure.drawing.file)
            return path
        }
    }

    /// Writes the page of a stored comparison again, and its figure if asked to; nil when `place` holds none.
    private func comparison(_ place: String) throws -> [String]? {
        let folders = [place, "\(results)/compare/\(place)", "\(results)/peers/\(place)"]
        let files = [place] + folders.flatMap { [$0 + "/result.json", $0 + "/peers.json"] }
        for file in files where file.hasSuffix(".json") {
            guard let text = try? StoredRun.text(of: file),
                var report = ComparisonReport.decoded(Data(text.utf8))
            else { continue }
            if judgeAgain { try report.judgeAgain(file: URL(fileURLWithPath: file)) }
            var drawn = report
            if let rows { drawn.rows = try ComparisonFigure.choose(rows, among: report.rows) }
            let url = URL(fileURLWithPath: file)
            let name = url.lastPathComponent == "peers.json" ? "peers.html" : "index.html"
            let folder = url.deletingLastPathComponent().path + "/"
            try RunFiles.replace(folder + name, with: ComparisonPage.render(report))
            guard svg else { return [folder + name] }
            var figures = report.curveCharts
            if figures.isEmpty || !drawn.rows.isEmpty {
                figures.append(("ratios.svg", ComparisonFigure.drawing(drawn).file))
            }
            for figure in figures { try RunFiles.replace(folder + figure.name, with: figure.file) }
            return [folder + name] + figures.map { folder + $0.name }
        }
        return nil
    }

    /// Adds runs that are missing from the history, such as those of older versions, and writes missing pages.
    private func all() throws -> [String] {
        let folder = results + "/runs"
        let known = Set(RunHistory.read(results: results).map(\.run))
        let names = ((try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []).sorted()
        guard !names.isEmpty || !known.isEmpty else {
            throw LoadGenError.usage("there is no run in \(folder); name another folder with --results")
        }
        for name in names {
            let run = folder + "/" + name
            let hasPage = FileManager.default.fileExists(atPath: run + "/report.html")
            if hasPage, known.contains(name) { continue }
            guard let report = try? StoredRun.read(run) else {
                StandardError.write("skipped a run whose run.json can't be read: \(run)\n")
                continue
            }
            if !hasPage { _ = try RunFiles.writeAgain(report, folder: run) }
            if !known.contains(report.run) { try RunHistory.append(HistoryEntry(report), results: results) }
        }
        try RunFiles.writeIndex(results: results)
        return [results + "/index.html"]
    }
}
