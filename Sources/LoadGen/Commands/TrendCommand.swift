// `LoadGen report trend`: finds the runs at which a metric shifted to a new level. Reads the history only.
import ArgumentParser
import CommandOptions
import LabKit
import LoadCore
import UserInput

struct TrendCommand: ParsableCommand, DirectCommand {
    static let configuration = CommandConfiguration(
        commandName: "trend", abstract: "Finds the stored runs at which a result became faster or slower.",
        discussion: """
            Compares valid runs of the results folder that have the same suite, options and host, and says which \
            runs it could not compare. It needs 14 such runs, four of them after a change. The sides of \
            'compare --fail-if-slower' count as runs. Docs/Internals/Lab.md describes the method.
            """)

    @Argument(help: "A part of the measures' names, such as kv_write or service_p50 (default: rates, p99 and gaps).")
    var metric: String?

    @Option(help: "Compare runs although they differ in these, such as host,server. The answer names what differs.")
    var ignore: [String] = []

    @Option(help: "Folder for results.", typed: TypedOption.path)
    var results: String = "Results"

    func execute(_ arguments: [String]) throws(LoadGenError) -> ExitStatus {
        let entries = RunHistory.read(results: results)
        guard !entries.isEmpty else { throw .usage("there is no run in \(results)/history.ndjson") }
        let ignored = ignore.flatMap { $0.split { $0 == "," || $0 == " " } }.map { String($0.drop { $0 == "-" }) }
        StandardOutput.write(RunTrend.text(entries, metric: metric, ignoring: ignored))
        return .success
    }
}
