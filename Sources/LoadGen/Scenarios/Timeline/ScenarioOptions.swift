// The options that make a scenario of a workload: further loads, and faults. The first load is the command's own
// workload, so each option of the command line is about it.
import ArgumentParser
import Base
import LabCluster
package import LoadCore
import UserInput

/// The value of one `--load`: a workload and its options.
package struct LoadWords {
    /// The options that describe one load. None names an address, a path, a program or a server's flag, because a file
    /// from an untrusted source must be safe to run.
    package static let names: [String] = [
        "name", "protocol", "clients", "connections", "rate", "duration", "warmup", "threshold", "mix", "distribution",
        "keys", "key-size", "value-size", "ttl", "scan-length", "send-to", "topics", "partitions", "replicas",
        "topic-setting", "record-size", "record-keys", "batch", "compression", "acks", "readers", "tombstones",
        "compressibility",
    ]

    /// The words for the parser: all but the name and the start.
    package private(set) var words: [String]
    private(set) var name: String?
    private(set) var start: Moment?

    package init(_ text: String) throws(LoadGenError) {
        var rest = try ShellWords.split(text, of: "--load")[...]
        guard let workload = rest.popFirst().flatMap(Workload.init(argument:)) else {
            throw .usage("each --load begins with a workload, as in --load 'kv_a --name shop --rate 2k'")
        }
        guard workload.takesRate else {
            throw .usage("--load: \(workload.row) has no rate and ends by itself, so it runs only alone")
        }
        words = [workload.row]
        while let word = rest.popFirst() {
            guard let match = word.wholeMatch(of: /--([a-z-]+)(?:=(.*))?/),
                (Self.names + ["start"]).contains(String(match.1)),
                let value = match.2.map(String.init) ?? rest.popFirst()
            else { throw .usage("--load: \(TypedValue.quoted(word)) is not an option of one load with its value") }
            switch match.1 {
            case "name": name = value
            case "start": start = try Moment(parsing: value, of: "start")
            default: words.append("--\(match.1)=\(value)")
            }
        }
    }
}

struct ScenarioOptions: ParsableArguments {
    @Option(
        name: .customLong("load"), parsing: .unconditionalSingleValue,
        help: """
            In place of the workload, one of several loads that run together: 'produce --name bulk --rate 20k \
            --start 10s'. The other options are about the first load.
            """)
    var loads: [String] = []

    @Option(
        name: .customLong("at"),
        help: "A fault and its time: '30s kill leader for 5s', or with --allow-faults '50% run COMMAND'; repeatable.")
    var faults: [String] = []

    @Option(help: "With --endpoints: the command that does each fault of --at to the node $LOADGEN_LEADER.")
    var faultCommand: String?

    /// The most loads and faults of one scenario; more are refused.
    private static let loadsMax: Int = 16
    private static let faultsMax: Int = 1000
    /// The names of a run's own steps.
    private static let reservedNames: Set<String> = ["load", "fill", "verify", "failover", "search", "sweep"]

    private struct Load: ParsableArguments {
        @OptionGroup var workload: WorkloadOptions
        @OptionGroup var options: LabOptions
    }

    /// Adds the loads and the faults to a plan that has its first load.
    func describe(_ suite: inout SuitePlan, _ options: LabOptions) throws(LoadGenError) {
        guard loads.count <= Self.loadsMax, faults.count <= Self.faultsMax else {
            throw .usage("a scenario has at most \(Self.loadsMax) of --load and \(Self.faultsMax) of --at")
        }
        let all = try loads.map(LoadWords.init)
        guard all.first?.start == nil else { throw .usage("times count from the first load, so it has no --start") }
        suite.workload?.give(name: all.first?.name)
        for load in all.dropFirst() {
            let own = try plan(of: load, beside: suite, options)
            if !suite.serverArguments.contains("--history") { suite.serverArguments += own.serverArguments }
            suite.besides.append(own)
        }
        let names = suite.loads.compactMap(\.workload?.name)
        for name in names {
            guard (1...40).contains(name.count), name == name.printable, !Self.reservedNames.contains(name),
                names.count(where: { $0 == name || name.hasPrefix($0 + "_") }) == 1
            else {
                throw .usage(
                    "a load can't be called \(TypedValue.quoted(name)); give each --load its own name, of up to 40 "
                        + "characters and unlike those of a run's steps")
            }
        }
        try describeFaults(&suite, options)
    }

    private func plan(of words: LoadWords, beside first: SuitePlan, _ options: LabOptions) throws(LoadGenError)
        -> SuitePlan
    {
        var load = try LoadGenError.wrapping(Load.parse(words.words)) { .usage(Load.message(for: $0)) }
        (load.options.endpoints, load.options.quick) = (options.endpoints, options.quick)
        var own = try load.options.plan(.run, command: [])
        (own.seed, own.nodes) = (SeededRandom.mix(first.seed &+ UInt64(first.loads.count)), first.nodes)
        own.warmupSeconds = load.workload.warmup ?? first.warmupSeconds
        let left = first.loadSeconds - (words.start?.seconds(of: first.loadSeconds) ?? 0) - own.warmupSeconds
        own.writeSeconds = load.options.duration ?? left
        if left >= 0.1 { try load.workload.adjust(&own, load.options) }
        guard left >= 0.1, own.writeSeconds <= left + own.warmupSeconds else {
            throw .usage(
                "the load \(TypedValue.quoted(words.name ?? words.words[0])) would not end with the first one; give "
                    + "it an earlier --start, or the first load a longer --duration")
        }
        own.endsWithFirst = load.options.duration == nil && own.workload?.rateProfile == nil
        own.start = words.start ?? .seconds(0)
        own.workload?.give(name: words.name)
        return own
    }

    private func describeFaults(_ suite: inout SuitePlan, _ options: LabOptions) throws(LoadGenError) {
        (suite.faults, suite.faultCommand) = (try faults.map(PlannedFault.init(parsing:)), faultCommand)
        let ofLeader = suite.faults.compactMap(\.leaderFault)
        let whole = suite.loadSeconds
        if let late = suite.faults.firstIndex(where: { $0.moment.seconds(of: whole) >= whole }) {
            throw .usage("--at \(TypedValue.quoted(faults[late])) comes after the load; give a longer --duration")
        }
        guard faultCommand == nil || options.endpoints != nil && !ofLeader.isEmpty else {
            throw .usage("--fault-command does the leader's faults of a scenario on the cluster behind --endpoints")
        }
        if let command = suite.faults.firstIndex(where: { $0.leaderFault == nil }), !options.allowFaults {
            throw .usage("--at \(TypedValue.quoted(faults[command])) runs a command; add --allow-faults to permit it")
        }
        guard !faults.isEmpty else { return }
        guard options.endpoints != nil else { return try options.prepare(&suite, for: ofLeader) }
        let isStrata = ForeignSystem.named(in: [options.endpoints ?? ""]).0 == nil
        if let fault = ofLeader.first(where: { $0 != .transfer || !isStrata }), faultCommand == nil {
            throw .usage(
                "LoadGen can't do the fault '\(fault.rawValue)' to servers that it has not started; say how with "
                    + "--fault-command, such as 'kubectl delete pod $LOADGEN_LEADER'")
        }
        guard options.allowFaults || faultCommand != nil else {
            throw .usage("this scenario disturbs the cluster behind --endpoints; add --allow-faults to permit it")
        }
    }
}

extension SuitePlan {
    /// Returns the output of `--dry-run`: a file with every value.
    package var text: String {
        var text = workload?.text(in: self) ?? ""
        if !besides.isEmpty || workload?.givenName != nil {
            text = loads.reduce("loads:\n") { text, load in
                var lines = load.workload.map { "name: \($0.name.quotedForYAML)\n" + $0.text(in: load) } ?? ""
                if load != self { lines += "start: \(load.start.seconds(of: loadSeconds))s" }
                return text + "  - " + lines.split(separator: "\n").joined(separator: "\n    ") + "\n"
            }
        }
        let lines = faults.map { "  \($0.moment.seconds(of: loadSeconds))s: \($0.text.quotedForYAML)\n" }
        return text + (lines.isEmpty ? "" : "faults:\n" + lines.joined())
    }
}

extension String {
    /// In double quotes. YAML knows Swift's escapes, except that of an apostrophe.
    var quotedForYAML: String { debugDescription.replacing("\\'", with: "'") }
}
