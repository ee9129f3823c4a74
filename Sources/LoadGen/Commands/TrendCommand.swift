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
            Compares valid runs of the results folder that have the same suite, configuration and host. A change is \
            found only with four runs after it. Docs/Internals/Lab.md describes the method.
            """)

    @Argument(help: "A part of the measures' names, such as kv_write or service_p50 (default: rates, p99 and gaps).")
    var metric: String?

    @Option(help: "Folder for results.", typed: TypedOption.path)
    var results: String = "Results"

    func execute(_ arguments: [String]) throws(LoadGenError) -> ExitStatus {
        let entries = RunHistory.read(results: results)
        guard !entries.isEmpty else { throw .usage("there is no run in \(results)/history.ndjson") }
        let changes = RunTrend.changes(entries, metric: metric)
        let valid = NumberText.counted(entries.count(where: \.isValid), "valid run")
        StandardOutput.write(
            changes.isEmpty ? "no change in \(valid)\n" : RunTrend.markdown(changes))
        return .success
    }
}
