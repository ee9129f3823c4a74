// `LoadGen trend`: finds the runs at which a metric shifted to a new level. Reads the history only.
import ArgumentParser
import CommandOptions
import LabKit
import LoadCore
import UserInput

struct TrendCommand: ParsableCommand, DirectCommand {
    static let configuration = CommandConfiguration(
        commandName: "trend", abstract: "Finds the runs since which something is faster or slower.",
        discussion: """
            Looks at all valid runs of the results folder, each suite, configuration and host for itself. A change \
            needs four runs after it. Docs/Measure/Reports.md says how it is found.
            """,
        shouldDisplay: false)

    @Argument(help: "Only measures whose name holds this: kv_write, service_p50 (default: rates, p99 and gaps).")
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
