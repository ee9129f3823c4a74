// The command line of LoadGen. Without arguments it runs the main suite against a cluster of its own.
import ArgumentParser
import LabCluster
import LabComparison
import LabKit
import LabScenarios
import LoadCore
import StorageLab
import UserInput

struct LoadGenCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: ProgramName.loadGen,
        abstract: "Benchmarks Strata, injects faults, and checks for lost writes.",
        discussion: """
            \(examples.map { "# \($0.purpose)\n\(ProgramName.loadGen) \($0.line)" }.joined(separator: "\n"))

            Add --endpoints localhost:9092 to 'run', 'search' or 'compare run' to measure a running cluster. Add \
            --vary clients=1,8,64 to 'run' or 'compare run' to measure a curve.

            Without arguments, LoadGen starts three servers on this machine, measures them for about a minute, and \
            kills the leader three times. Then it restarts the servers, and reads back the acknowledged keys and the \
            records of the ingest scenario.

            '\(ProgramName.loadGen) list' describes all suites, workloads and faults, and these further commands: \
            \(unlisted.map { $0._commandName }.joined(separator: ", ")). 'compare peers' and 'compare kafka' \
            compare Strata with other systems.

            Exit codes:
              0    success
              1    failure
              2    wrong usage
              3    acknowledged data was lost or wrong
              4    the run is not valid (only with --strict)
              5    --fail-if-slower could not decide
              99   a --threshold or --fail-if-slower was missed
              130  interrupted
            """,
        version: RunEnvironment.version,
        subcommands: unlisted + [GroupMemberCommand.self],
        groupedSubcommands: [
            CommandGroup(
                name: "Main",
                subcommands: [
                    SuiteCommand.self, RunCommand.self, SearchCommand.self, CompareCommand.self, ReportCommands.self,
                ]),
            CommandGroup(
                name: "Further",
                subcommands: [
                    SweepCommand.self, FailoverCommand.self, ChaosCommand.self, StorageCommand.self,
                    DoctorCommand.self, ClusterCommand.self, PeersCommand.self, KafkaCommand.self,
                ]),
        ],
        defaultSubcommand: SuiteCommand.self)

    static let examples: [(purpose: String, line: String)] = [
        ("Measure a cluster of three nodes in half a minute:", "suite quick"),
        ("Run one workload, and fail if it is too slow:", "run kv_a --rate 5k --threshold 'p99<20ms'"),
        ("Find the highest sustainable rate for a workload file:", "search Workloads/ycsb-b.yaml"),
        ("Compare two settings of the server:", "compare run kv_a --side '--io posix' --side '--io uring'"),
        ("Write the HTML reports of all stored runs:", "report"),
    ]

    /// Commands for special questions. The help only names them.
    private static let unlisted: [any ParsableCommand.Type] = [
        BrokerCommand.self, GroupsCommand.self, PartitionsCommand.self, SoakCommand.self, KubernetesCommand.self,
        DiskCommand.self, ListCommand.self,
    ]

    /// As `parseAsRoot(_:)`, but starts from the subcommand that the line names. Each time, the parser inspects every
    /// command below the one that it starts from, which is slow in a debug build.
    static func parseSubcommand(_ line: [String]) throws -> any ParsableCommand {
        guard let named = configuration.subcommands.first(where: { $0.configuration.commandName == line.first }) else {
            return try parseAsRoot(line)
        }
        return try named.parseAsRoot(Array(line.dropFirst()))
    }
}

/// A command that runs the lab.
protocol LabCommand {
    var options: LabOptions { get }
    var kind: SuitePlan.Kind { get }
    /// Adapts the plan that was built from the shared options.
    func adjust(_ plan: inout SuitePlan) throws(LoadGenError)
}

extension LabCommand {
    func adjust(_ plan: inout SuitePlan) throws(LoadGenError) {}
}

struct FailoverCommand: ParsableCommand, LabCommand {
    static let configuration = CommandConfiguration(
        commandName: "failover",
        abstract: "Measures how long writes stop after a fault of the leader (--fault), then verifies the data.")

    @OptionGroup var options: LabOptions

    var kind: SuitePlan.Kind { .failover }

    func adjust(_ plan: inout SuitePlan) throws(LoadGenError) {
        guard options.quick else { return }
        options.shorten(&plan)
        if options.trials == nil { plan.trials = SuitePlan.trialsQuick }
    }
}

struct ChaosCommand: ParsableCommand, LabCommand {
    static let configuration = CommandConfiguration(
        commandName: "chaos",
        abstract: "Injects random faults into a cluster under load, then checks its answers and its data.")

    @Option(help: "The length of the run (default: 1).", transform: TypedOption.minutes)
    var minutes: Double?

    @Option(
        help: """
            Which faults, separated by commas (default: all): \
            \(ChaosFault.allCases.map(\.rawValue).joined(separator: ", ")).
            """)
    var faults: String?

    @Option(help: "The servers' --history: on or off.", transform: TypedValue.word)
    var history: String?

    @Option(help: "The servers' --log-retained. With 65536, a returning node gets a snapshot.")
    var logRetained: String?

    @Flag(help: "Write the record log to a compacted topic, so that faults also hit its cleaning.")
    var compacted: Bool = false

    @Flag(help: "Also run transactions on topics: producers, a consume-transform-produce chain, and readers.")
    var transactions: Bool = false

    @OptionGroup var options: LabOptions

    var kind: SuitePlan.Kind { .chaos }

    static let minutesMax = 24.0 * 60

    func adjust(_ plan: inout SuitePlan) throws(LoadGenError) {
        if let faults { plan.chaosFaults = try ChaosFault.parse(faults) }
        plan.compactsRecordLog = compacted
        plan.hasTransactions = transactions
        if let history { plan.serverArguments += ["--history", history] }
        if let logRetained { plan.serverArguments += ["--log-retained", logRetained] }
        guard let minutes else { return }
        guard minutes > 0, minutes <= Self.minutesMax else {
            throw LoadGenError.usage("--minutes must be above 0 and at most \(NumberText.fixed(Self.minutesMax, 0))")
        }
        plan.chaosSeconds = minutes * 60
    }
}
