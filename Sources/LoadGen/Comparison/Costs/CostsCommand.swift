// `LoadGen costs`: measures the resources that a cluster and a store need, in counts rather than rates. The command
// line is validated before anything is built or started.
package import ArgumentParser
import CommandOptions
import LabKit
import LabScenarios
package import LoadCore
import UserInput

package struct CostsCommand: ParsableCommand, DirectCommand {
    package static let configuration = CommandConfiguration(
        commandName: "costs",
        abstract: "Measures the resources that a three-node cluster and a store use, and compares them with limits.",
        discussion: """
            syncs: durable writes for each committed write · idle: processor time of a thousand idle groups · catchup: \
            the transfer to a member that lacks a gibibyte while clients write · memory: a store under a mixed load \
            against its budget, with each allocator.

            The default is syncs, idle and catchup, because memory takes half an hour.
            """)

    enum Cost: String, ExpressibleByArgument, CaseIterable {
        case syncs, idle, catchup, memory

        init?(argument: String) { self.init(typed: argument) }
    }

    @Argument(help: "What to count (default: syncs idle catchup).")
    var costs: [Cost] = []

    @Option(help: "For syncs: clients, each with one write under way.", typed: TypedOption.count)
    var clients: Int = 64

    @Option(help: "For syncs: the number of writes.", typed: TypedOption.count)
    var writes: Int = 200_000

    @Option(help: "For idle: the number of groups.", typed: TypedOption.count)
    package var groups: Int = 1000

    @Option(help: "For catchup: MiB that the member lacks.", typed: TypedOption.mebibytes)
    var mib: Int = 1024

    @Option(help: "For catchup: rounds, each in a new cluster. Six or more give confidence intervals.")
    var rounds = 5

    @Option(help: "For memory: minutes for each allocator.", typed: TypedOption.minutes)
    var minutes: Double = 10.0

    @Option(help: "For memory: the budget in MiB.", typed: TypedOption.mebibytes)
    var budget: Int = 256

    @Option(help: "For memory: operations per second.", typed: TypedOption.count)
    package var rate: Int = 20_000

    @Option(help: "For memory: keys, each of 16 + 400 bytes.", typed: TypedOption.count)
    var keys: Int = 1_500_000

    @Flag(help: "For memory: measure all allocators at the same time.")
    var together = false

    @Option(help: "The servers' disk I/O backend: posix, uring or auto.", typed: OptionValue.ioName)
    package var io: String = "posix"

    @Option(help: "How the servers talk to each other: tcp or grpc.", typed: TypedValue.word)
    package var transport: String = "tcp"

    @Option(help: "Seed of keys and values (default: random).")
    package var seed: UInt64?

    @Option(help: "A release build of LoadGen with Server beside it (default: this one).", transform: TypedOption.path)
    var loadgen: String?

    @Option(help: "Where the data goes.", typed: TypedOption.path)
    package var folder: String = ".bench-data"

    @Option(help: "Folder for results.", typed: TypedOption.path)
    package var results: String = "Results"

    /// The costs to measure, in order.
    var chosen: [Cost] { costs.isEmpty ? [.syncs, .idle, .catchup] : costs }

    package init() {}

    /// Validates the options.
    package func check() throws(LoadGenError) {
        try OptionValue.check("clients", clients, 1...SuitePlan.clientsMax)
        try OptionValue.check("writes", writes, 1000...100_000_000)
        try OptionValue.check("groups", groups, 1...100_000)
        try OptionValue.check("mib", mib, 64...1 << 20)
        try OptionValue.check("rounds", rounds, 1...1000)
        try OptionValue.check("budget", budget, 8...1 << 20)
        try OptionValue.check("rate", rate, 1...1_000_000_000)
        try OptionValue.check("keys", keys, 1000...1_000_000_000)
        guard (0.01...1440).contains(minutes) else { throw .usage("--minutes must be between 0.01 and 1440") }
        if let loadgen { try BlockOptions.check(loadgen: loadgen) }
    }

    package func execute(_ arguments: [String]) throws(LoadGenError) -> ExitStatus {
        try check()
        if loadgen == nil { try ReleaseBuild.enter(arguments: arguments, isDebugAllowed: false) }
        return try CostLab(self).run()
    }
}
