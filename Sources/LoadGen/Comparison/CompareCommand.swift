// `LoadGen compare`: compares any sides under one workload, or runs a preset. The command line is
// validated before anything is built or started.
package import ArgumentParser
import Foundation
import LabKit
package import LoadCore
import UserInput

extension ComparisonKind: TypedArgument {}

package struct CompareCommand: ParsableCommand, DirectCommand {
    package static let configuration = CommandConfiguration(
        commandName: "compare",
        abstract: "Measures two or more things in turn and says whether they differ, or whether it is noise.",
        usage: """
            \(ProgramName.loadGen) compare run <workload> [<options of run>] --side <side> --side <side> [<options>]
            \(ProgramName.loadGen) compare run <workload> --vary <option>=<values> [--side <side> ...] [<options>]
            \(ProgramName.loadGen) compare programs --side <command> --side <command> [--figure <figure>] [<options>]
            \(ProgramName.loadGen) compare <preset> [<workload> [<options of run>]] [<options>]
            """,
        discussion: """
            \(ProgramName.loadGen) compare run kv_a --side '--io posix' --side '--io uring' --quick
            \(ProgramName.loadGen) compare run kv_write --side '' --side 'name=old --server PATH'
            \(ProgramName.loadGen) compare run kv_b --side '--endpoints redis://localhost:6379' --side '--nodes 1'
            \(ProgramName.loadGen) compare run kv_write --vary clients=1,8,64,512 --quick
            \(ProgramName.loadGen) compare allocators --quick
            \(ProgramName.loadGen) compare backends kv_a --rate 5k

            run takes the workloads and options of `\(ProgramName.loadGen) run`, and the workload failover. Each side \
            adds options of its own. A flag that run does not know goes to the servers. For one that both know, write \
            --side '--server-options "--compression zstd"'.

            programs runs a command for each sample. The last line that it prints has one number for each --figure.

            Presets. With a workload or a file, a preset measures its sides under that load, not under its own:
            backends: posix, uring
            allocators: system, arena, jemalloc
            engines: lsm, hashlog
            transports: tcp, grpc
            security: off, tls, full
            matrix: backends with allocators
            keys: what expiry, history and a large store cost
            records: each way to write and read records, by gRPC and by Kafka's protocol
            commits A B: release builds of two commits
            runs A B: stored runs
            aa: two identical sides, to see this machine's noise
            peers SUITE: other systems; `\(ProgramName.loadGen) help peers` has its options
            kafka: Kafka's protocol, or your brokers; see `\(ProgramName.loadGen) help kafka`

            The first side is the baseline. Docs/Measure/Comparing.md says how to read the result.
            """)

    @Argument(help: "run, programs, or a preset.")
    package var kind: ComparisonKind

    @Argument(
        parsing: .allUnrecognized,
        help: "A workload or a file, and its options. For commits and runs, two sides come first: BASELINE OTHER.")
    package var words: [String] = []

    @Option(
        name: .customLong("side"), parsing: .unconditionalSingleValue,
        help: """
            One side of the comparison, in quotes; give two or more. For run: the side's options ('' means the \
            defaults). For programs: the side's command. name=WORD labels a side.
            """)
    package var sides: [String] = []

    @Option(parsing: .unconditionalSingleValue, help: ArgumentHelp("For a workload: " + CompareCommand.varyHelp))
    var vary: [String] = []

    package static let varyHelp: String =
        "a curve over an option of the load or of the servers, such as clients=1,8,64,512."

    @Option(
        name: .customLong("figure"),
        help: "For programs: NAME=UNIT of each number that they print, the primary one first (default: rate=ops/s).")
    var figures: [String] = []

    @OptionGroup package var options: BlockOptions

    package init() {}

    package func execute(_ arguments: [String]) throws(LoadGenError) -> ExitStatus {
        try check()
        if let own = try ownCommand() { return try own.execute(arguments) }
        return try ComparisonStage.run(self, arguments: arguments)
    }

    /// The command of a preset that has options of its own; nil for the others.
    func ownCommand() throws(LoadGenError) -> (any DirectCommand)? {
        do {
            switch kind {
            case .peers:
                var command = try PeersCommand.parse(words)
                command.options = options
                return command
            case .kafka:
                var command = try KafkaCommand.parse(words)
                command.options = options
                return command
            default: return nil
            }
        } catch {
            throw .usage("\(Self.message(for: error)); see \(ProgramName.loadGen) help \(kind.rawValue)")
        }
    }

    /// The user's workload and its options.
    private var load: [String] { kind == .commits ? Array(words.dropFirst(2)) : words }

    /// Whether the sides get the user's load, and not those of a preset.
    var hasOwnLoad: Bool { kind == .run || !load.isEmpty && ![.runs, .peers, .kafka].contains(kind) }

    /// The measurements that were asked for. A curve without `--side` gets one side with the default options.
    /// - Parameters:
    ///   - loadgen: takes the samples. It may be left out to check the command line.
    ///   - commits: the sides of `compare commits`, once they are built.
    func measurements(by loadgen: String = "", commits: [ComparisonSide]? = nil) throws(LoadGenError) -> [Measurement] {
        let compared: [ComparisonSide] =
            switch kind {
            case .run: try ComparisonSide.parse(sides.isEmpty ? [""] : sides, executable: loadgen)
            case .commits: commits ?? words.prefix(2).map { ComparisonSide(name: $0, executable: "") }
            default: kind.sides(executable: loadgen)
            }
        let sampler = Sampler(sides: compared, size: options.size)
        if let text = vary.first { return try sampler.curve(over: VariedOption(parsing: text), typed: load) }
        let all = hasOwnLoad ? [try sampler.workload(typed: load)] : sampler.preset(kind)
        guard !runsOnlyMainRows else { return all.filter { Sampler.mainRows(of: kind).contains($0.name) } }
        return try options.choose(among: all, name: \.name)
    }

    /// Whether only the main measurements of a preset run.
    var runsOnlyMainRows: Bool { !hasOwnLoad && options.quick && options.rows == nil }

    /// Validates the arguments.
    package func check() throws(LoadGenError) {
        let name = "\(ProgramName.loadGen) compare"
        guard kind == .run || kind == .programs || sides.isEmpty else {
            throw .usage("\(kind.rawValue) has its own sides; for yours write \(name) run WORKLOAD --side … --side …")
        }
        guard kind == .programs || figures.isEmpty else { throw .usage("--figure is only for \(name) programs") }
        guard hasOwnLoad || vary.isEmpty else { throw .usage("--vary needs a workload: \(name) run WORKLOAD --vary …") }
        switch kind {
        case .programs:
            guard sides.count >= 2, words.isEmpty, options.rows == nil, options.loadgen == nil else {
                throw .usage(
                    "programs takes two or more commands in quotes, and no workload, --rows or --loadgen: "
                        + "\(name) programs --side './bench old' --side './bench new'")
            }
        case _ where !vary.isEmpty:
            guard vary.count == 1 else {
                throw .usage("a curve has one --vary; to vary a second option, give a --side for each of its values")
            }
            guard options.rows == nil else { throw .usage("--vary names the values: leave --rows out") }
            guard options.failIfSlower == nil || kind != .run || sides.count >= 2 else {
                throw .usage("--fail-if-slower compares sides at each value: give --side twice or more")
            }
        case .run:
            guard sides.count >= 2 else {
                throw .usage(
                    "give --side twice or more, or --vary: \(name) run kv_write --side '' --side '--io uring'")
            }
        default: break
        }
        if kind == .commits || kind == .runs,
            words.prefix(2).count(where: { !$0.hasPrefix("-") }) < 2 || kind == .runs && words.count > 2
        {
            throw .usage("\(kind.rawValue) needs two sides, as in \(name) \(kind.rawValue) BASELINE OTHER")
        }
        if kind == .keys, hasOwnLoad {
            throw .usage(
                "each side of keys has its own load; leave out \(TypedValue.quoted(words[0])) and what follows")
        }
        if kind == .runs, options.isAboutMeasuring {
            throw .usage("compare runs only reads stored runs: leave out the options that say how to measure")
        }
        if kind == .commits, options.loadgen != nil {
            throw .usage("compare commits builds its own programs: leave --loadgen out")
        }
        try options.check()
    }
}
