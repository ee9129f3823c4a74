// The options shared by the commands that measure a cluster. All are optional. Those that LoadGen only passes on, such
// as `--io`, are validated by the server's program before anything starts.
package import ArgumentParser
import Base
import CommandOptions
import Foundation
import LabCluster
import LabKit
package import LoadCore
import UserInput

package struct LabOptions: ParsableArguments {
    @Option(
        help: """
            Use this running cluster instead of starting one: any address of any node, host:port,… For a workload on \
            another system, write redis://, etcd:// or kafka:// before its addresses.
            """)
    package var endpoints: String?

    @Option(
        help: "With --endpoints: wait up to this long for a Strata cluster that is still starting.",
        transform: TypedOption.seconds)
    var wait: Double?

    /// For the self-test: the address of a server that only knows SET and GET.
    @Option(help: .hidden)
    var scriptedServer: String?

    /// Measures only the headline rows, so that `compare security` has time for more blocks.
    @Flag(help: .hidden)
    var headlineOnly = false

    @Option(help: "Nodes of the embedded cluster (default: 3).")
    package var nodes: Int?

    @Option(help: "Seconds of each measured window (default: the suite's).", transform: TypedOption.seconds)
    package var duration: Double?

    @Option(help: "Operations in flight at most, also with --rate (default: 64).", transform: TypedOption.count)
    package var clients: Int?

    @Option(
        help: "Bytes of a key-value value, or a range such as 100..4KiB (default: 256).", transform: LabOptions.sizes)
    var valueSize: ClosedRange<Int>?

    @Option(help: "Partitions that ingest writes to at once (default: 6).", transform: TypedOption.count)
    package var partitions: Int?

    @Option(help: "Faults to inject (default: 3, failover: 30).", transform: TypedOption.count)
    package var trials: Int?

    @Option(help: "The servers' disk I/O backend: posix, uring or auto.", transform: OptionValue.ioName)
    package var io: String?

    @Option(help: "The allocator of the servers' stores: arena, jemalloc or system.", transform: TypedValue.word)
    package var allocator: String?

    @Option(help: "The servers' storage engine: lsm or hashlog.", transform: TypedValue.word)
    package var engine: String?

    @Option(help: "How the servers talk to each other: tcp or grpc.", transform: TypedValue.word)
    package var transport: String?

    @OptionGroup(title: "The servers that LoadGen starts") package var servers: ServerOptions

    @Option(
        help: """
            With --endpoints: the process ids of all servers, for their processor time and memory (default: the \
            processes of this machine that listen there).
            """)
    var serverProcesses: String?

    @Option(help: "The embedded cluster's security: none, TLS alone, or TLS with a user and permissions.")
    package var security = SecurityLevel.off

    @OptionGroup(title: "A secured cluster that runs already") var access: AccessOptions

    @Option(
        help: """
            The servers' disk faults, in the words of their own --fault. For failover, also the fault of the leader: \
            kill, pause, partition, partition-in, partition-out, graceful, transfer, disk-stall; or of each node in \
            turn: rolling-restart.
            """)
    package var fault: String?

    @Option(
        help: "The nodes' network: loopback, proxy (can cut, delay, break links) or namespaces (can cut; needs root).",
        transform: TypedValue.word)
    package var network: String?

    @Option(help: "Seed of keys, values and choices (default: random, printed).")
    package var seed: UInt64?

    @Option(help: "Folder for results.", typed: TypedOption.path)
    package var results: String = "Results"

    @Option(help: "A name by which to find the run later.")
    package var name: String?

    @Option(help: "The style of the progress display on standard error.")
    package var progress = ProgressStyle.auto

    @OptionGroup(title: "Live figures") package var live: LiveOptions

    @Flag(help: "Write no result files.")
    package var noWrite = false

    @Flag(help: "Print the results as JSON, as in run.json, in place of the table.")
    package var json = false

    @Flag(
        name: [.customLong("verbose"), .customLong("details")],
        help: "Print every scenario of a suite below its headline figures, as when the output is a pipe.")
    package var details: Bool = false

    /// Whether only the headline figures are printed. Scripts/run sets `LOADGEN_BRIEF`, because people read its output
    /// also in a log.
    package var isBrief: Bool {
        !details && (StandardOutput.isTerminal || ProcessInfo.processInfo.environment["LOADGEN_BRIEF"] == "1")
    }

    @Flag(help: "Shorter windows: about half a minute.")
    package var quick = false

    @Flag(help: "Don't kill leaders under load. Every node is still restarted before the data is read back.")
    var noFailover = false

    @Flag(help: "Permit a scenario's commands, and transfers of the leadership behind --endpoints.")
    var allowFaults = false

    @Option(
        help: "With --endpoints: the MiB to write at most if a server does not tell its free space (default: 1024).",
        transform: TypedOption.mebibytes)
    var writeLimit: Int?

    @Flag(help: "Keep the embedded cluster's data and logs.")
    package var keepData = false

    @Flag(help: "Exit with 4 when the run is not valid.")
    package var strict = false

    @Flag(help: "Run a debug build as it is; the run is marked invalid.")
    package var debugOk = false

    /// For a comparison: a file for run.json, in place of all other results.
    @Option(help: .hidden)
    package var sample: String?

    /// For a process of `--workers`: the options that say where it sends its load, and that it reports nothing itself.
    @Option(help: .hidden)
    var worker: String?

    /// The options for the target and the results.
    package var ofProcess: LabOptions {
        get throws(LoadGenError) {
            guard let worker else { return self }
            return try LoadGenError.wrapping(Self.parse(ShellWords.split(worker, of: "--worker")))
        }
    }

    /// For a comparison: a sample reads its writes back, also from the embedded cluster.
    @Flag(help: .hidden)
    var readBack: Bool = false

    /// For a comparison: checks the command line and the servers' settings, and measures nothing.
    @Flag(help: .hidden)
    package var checkOnly: Bool = false

    package init() {}

    /// Returns the options to pass to the servers, which validate the values.
    /// - Parameter diskFaults: for the servers' --fault.
    private func serverArguments(diskFaults: [String]) throws(LoadGenError) -> [String] {
        let further = try servers.arguments()
        if further.contains(where: { $0.drop { $0 == "-" }.prefix { $0 != "=" } == "fault" }) {
            throw .usage("LoadGen adds faults of its own: give --fault outside of --server-options")
        }
        let disk = diskFaults.isEmpty ? nil : diskFaults.joined(separator: ",")
        return [("io", io), ("allocator", allocator), ("engine", engine), ("transport", transport), ("fault", disk)]
            .flatMap { name, word in word.map { ["--" + name, $0] } ?? [] } + further
    }

    /// Splits the values of --fault into leader faults and disk faults.
    private func faults(_ kind: SuitePlan.Kind) -> (leader: [LeaderFault], disk: [String]) {
        let words = TypedValue.list(fault ?? "").map { text in
            let word = TypedValue.word(text)
            return LeaderFault(rawValue: word) == nil ? text : word
        }
        guard kind == .failover else { return ([], words) }
        return (words.compactMap(LeaderFault.init(rawValue:)), words.filter { LeaderFault(rawValue: $0) == nil })
    }

    /// The plans that these options ask for: one for each fault of a failover.
    package func plans(_ kind: SuitePlan.Kind, command: [String]) throws(LoadGenError) -> [SuitePlan] {
        var plan = try plan(kind, command: command)
        let faults = faults(kind).leader
        guard !faults.isEmpty else { return [plan] }
        var plans: [SuitePlan] = []
        for fault in faults {
            plan.fault = fault
            var own = plan
            try prepare(&own, for: [fault])
            plans.append(own)
        }
        return plans
    }

    /// Gives the embedded cluster the network and the disks that these faults need.
    func prepare(_ plan: inout SuitePlan, for leaderFaults: [LeaderFault]) throws(LoadGenError) {
        let disk = faults(plan.kind).disk
        let added = try plan.serverArguments.dropFirst(serverArguments(diskFaults: disk).count)
        plan.network = try network(needsPartitions: leaderFaults.contains(where: \.needsPartitions))
        plan.serverArguments = try serverArguments(diskFaults: disk + Set(leaderFaults.flatMap(\.diskFaults))) + added
        try checkServers(plan)
    }

    /// Returns the requested network, or by default the simplest one that is sufficient.
    private func network(needsPartitions: Bool) throws(LoadGenError) -> NetworkKind {
        guard let network else { return needsPartitions || servers.linkDelay != nil ? .proxy : .loopback }
        guard let kind = NetworkKind(rawValue: network) else {
            let words = NetworkKind.allCases.map(\.rawValue).joined(separator: ", ")
            throw LoadGenError.usage("'\(network)' is not a --network; use one of \(words)")
        }
        guard !needsPartitions || kind != .loopback else {
            throw LoadGenError.usage("--network loopback can't be cut, and these faults need cuts; leave it out")
        }
        guard kind == .proxy || servers.linkDelay == nil else { throw .usage("--link-delay needs --network proxy") }
        guard kind != .namespaces || NamespaceNetwork.isPossible else {
            throw LoadGenError.usage("--network namespaces needs root and iproute2; --network proxy needs neither")
        }
        return kind
    }

    /// The plan that these options ask for.
    package func plan(_ kind: SuitePlan.Kind, command: [String]) throws(LoadGenError) -> SuitePlan {
        let seed = seed ?? UInt64.random(in: 0..<1_000_000_000)
        var plan = SuitePlan(kind, seed: seed, command: command)
        plan.nodes = nodes ?? 3
        plan.clients = clients ?? plan.clients
        plan.valueBytes = valueSize?.upperBound ?? plan.valueBytes
        if let valueSize, valueSize.lowerBound < valueSize.upperBound { plan.valueBytesLeast = valueSize.lowerBound }
        plan.trials = trials ?? (kind == .failover ? 30 : SuitePlan.trialsQuick)
        plan.partitions = partitions ?? plan.partitions
        plan.injectsFaults = !noFailover
        plan.keepData = keepData
        try OptionValue.check("write-limit", writeLimit, 1...1 << 30)
        plan.writeLimit = writeLimit.map { $0 << 20 } ?? plan.writeLimit
        plan.progress = progress == .auto && isBrief && !StandardError.isTerminal ? .steps : progress
        if endpoints != nil, kind == .failover { plan.fault = .transfer }
        plan.name = name
        plan.isHeadlineOnly = headlineOnly
        plan.security = security
        plan.isSample = sample != nil
        plan.isReadBack = readBack
        plan.serverArguments = try serverArguments(diskFaults: faults(kind).disk)
        plan.network = try network(needsPartitions: kind == .chaos)
        if kind == .chaos {
            plan.serverArguments = try serverArguments(
                diskFaults: (fault == nil ? ["power-loss"] : faults(kind).disk) + ["disk-control"])
        }
        applyDuration(to: &plan)
        try check(plan)
        return plan
    }

    /// Applies `--quick`. An explicit `--duration` still wins.
    package func shorten(_ plan: inout SuitePlan) {
        guard quick else { return }
        plan.shorten()
        applyDuration(to: &plan)
    }

    private func applyDuration(to plan: inout SuitePlan) {
        guard let duration else { return }
        plan.chaosSeconds = duration
        plan.ingestSeconds = duration
        plan.writeSeconds = duration
        plan.readSeconds = duration
        plan.rowSeconds = duration
    }

    private func check(_ plan: SuitePlan) throws(LoadGenError) {
        try live.check()
        try SocketAddress.refuseCredentials(in: endpoints ?? "")
        try OptionValue.check("nodes", plan.nodes, 1...SuitePlan.nodesMax)
        try OptionValue.check("clients", plan.clients, 1...SuitePlan.clientsMax)
        for size in [plan.valueSizes.lowerBound, plan.valueBytes] {
            try OptionValue.check("value-size", size, KeyValueCodec.valueBytesMin...SuitePlan.valueBytesMax)
        }
        try OptionValue.check("trials", plan.trials, 1...SuitePlan.trialsMax)
        let hasWorkload = [.run, .search, .sweep].contains(plan.kind)
        try OptionValue.check(
            "partitions", plan.partitions, 1...(hasWorkload ? WorkloadPlan.partitionsMax : SuitePlan.partitionsMax))
        if plan.isAboutFaults, noFailover {
            throw LoadGenError.usage("\(plan.kind.rawValue) injects faults, so leave --no-failover out")
        }
        guard plan.writeSeconds >= 0.1, plan.writeSeconds <= Double(WorkloadPlan.windowSecondsMax) else {
            throw LoadGenError.usage("--duration must be between 0.1 and \(WorkloadPlan.windowSecondsMax) seconds")
        }
        if endpoints != nil, nodes != nil {
            throw LoadGenError.usage("--nodes starts a cluster and --endpoints uses one: give one of them")
        }
        if endpoints != nil, security != .off {
            throw .usage(
                "--security is for servers that LoadGen starts; with --endpoints give --ca-file and credentials")
        }
        if endpoints == nil, let flag = access.arguments.first {
            throw .usage("\(flag) needs --endpoints; LoadGen secures its own cluster with --security")
        }
        if allowFaults, !hasWorkload, endpoints == nil || plan.kind != .failover {
            throw LoadGenError.usage(
                "--allow-faults is for scenarios, and for failover with --endpoints: leave it out")
        }
        if endpoints != nil, plan.kind == .failover {
            guard allowFaults else {
                throw LoadGenError.usage(
                    "failover moves the leadership of the cluster behind --endpoints; add --allow-faults to permit it")
            }
            guard faults(.failover).leader.allSatisfy({ $0 == .transfer }) else {
                throw LoadGenError.usage("in a running cluster --fault can only be transfer")
            }
        } else if endpoints != nil, plan.isAboutFaults || plan.kind == .partitions || plan.kind == .soak {
            throw LoadGenError.usage(
                "\(plan.kind.rawValue) kills nodes, so it needs the embedded cluster: leave --endpoints out")
        }
        if plan.isAboutFaults, endpoints == nil, plan.nodes < 3 {
            throw LoadGenError.usage("\(plan.kind.rawValue) needs at least three nodes")
        }
        try checkServers(plan)
    }

    private func checkServers(_ plan: SuitePlan) throws(LoadGenError) {
        if endpoints != nil, let flag = servers.given ?? plan.serverArguments.first {
            throw .usage("\(flag) is for servers that LoadGen starts; those behind --endpoints have their own options")
        }
        if endpoints == nil, serverProcesses != nil { throw .usage("--server-processes needs --endpoints") }
        if let wait, endpoints == nil || !(0...3600).contains(wait) {
            throw .usage("--wait needs --endpoints, and a time of at most an hour")
        }
        // The slow-down's SIGCONT would resume a node that a fault has paused.
        if servers.stoppedShare > 0, plan.isAboutFaults { throw .usage("--slow-down can't be combined with faults") }
    }

    /// Returns the processes behind `--endpoints`; none if one of them is unknown.
    package func processes(of target: Target) throws(LoadGenError) -> [Int32] {
        guard let serverProcesses else {
            let addresses = target.running?.grpcEndpoints.compactMap { try? SocketAddress(parsing: $0) }
            return ServerProcess.listening(at: addresses ?? target.foreignEndpoints).filter { $0 != getpid() }
        }
        var processes: Set<Int32> = []
        for word in TypedValue.list(serverProcesses) {
            guard let pid = Int32(word), pid > 0, ServerProcess.processorSeconds(of: pid) != nil else {
                throw .usage("--server-processes: \(TypedValue.quoted(word)) is not the id of a running process")
            }
            processes.insert(pid)
        }
        return processes.sorted()
    }

    /// Parses `256`, `4KiB` or `100..4KiB`.
    static func sizes(_ text: String) throws -> ClosedRange<Int> {
        let ends = try text.replacing("...", with: "..").components(separatedBy: "..").map {
            try TypedOption.bytes(TypedValue.trimmed($0))
        }
        guard ends.count <= 2, let first = ends.first, let last = ends.last, first <= last else {
            throw InputError("\(TypedValue.quoted(text)) is not a range of sizes; write the smaller first: 100..4KiB")
        }
        return first...last
    }

    /// Returns the external server or cluster, if one was given. Blocks the main thread during discovery.
    /// - Parameter speaksEtcd: the endpoints are taken as they are, and may be those of another system.
    package func externalTarget(speaksEtcd: Bool = false) throws(LoadGenError) -> Target? {
        if let scriptedServer, !speaksEtcd { return .scripted(try SocketAddress(parsing: scriptedServer)) }
        guard let endpoints else { return nil }
        let (named, addresses) = ForeignSystem.named(in: TypedValue.list(endpoints))
        let system = speaksEtcd ? .etcd : named
        guard named == nil || named == system else { throw .usage("kubernetes needs etcd's API: give etcd or Strata") }
        guard !addresses.isEmpty else { throw LoadGenError.usage("--endpoints needs at least one address") }
        var access = self.access
        if addresses.contains(where: { TypedValue.endpoint($0).isTLS == true }) { access.tls = true }
        // The environment's credentials are meant for Strata.
        ClusterAccess.current = try ClusterAccess(
            arguments: access.arguments)
        if let system {
            let sockets = try addresses.map(SocketAddress.init(parsing:))
            // A `redis://` address may also be that of a Strata node, which tells of its cluster.
            if system != .redis || RunningCluster.isOtherRedis(at: sockets[0]) { return .foreign(system, sockets) }
        }
        ClusterAccess.current = try ClusterAccess(
            arguments: access.arguments, environment: ProcessInfo.processInfo.environment)
        let cluster = try RunningCluster.awaited(endpoints: addresses, seconds: wait ?? 0) {
            if progress != .json, progress != .silent { StandardError.write($0 + "\n") }
        }
        return .running(cluster)
    }
}
