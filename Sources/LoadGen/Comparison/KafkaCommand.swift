// `LoadGen kafka`: measures ingest and raw reads by Kafka's protocol, in blocks. The baseline is Strata by gRPC, or the
// user's own brokers.
package import ArgumentParser
import CommandOptions
import Foundation
import LabCluster
import LabKit
import LabScenarios
package import LoadCore
import UserInput

package struct KafkaCommand: ParsableCommand, DirectCommand {
    package static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "kafka",
        abstract: "Measures Strata by Kafka's protocol, in turn with gRPC or with your own Kafka or Redpanda.",
        discussion: """
            Each measurement writes batches of 1000 records of 100 B to a new topic with acks=all, reads them as raw \
            batches, and compares every batch with what was acknowledged. Docs/Kafka.md says how to read the result.
            """)

    @Option(
        help: "Compare with these running brokers: host:port,… LoadGen makes its own topics there, and removes them.")
    var brokers: String?

    @Option(help: "A setting of the topics behind --brokers, name=value; repeat the option for more.")
    var setting: [String] = []

    @OptionGroup(title: "Brokers that need TLS or SASL PLAIN") var access: AccessOptions

    @Option(help: "Nodes of Strata's cluster.")
    var nodes: Int = 3

    @Option(help: "Partitions of the topic.", typed: TypedOption.count)
    var partitions: Int = 6

    @Option(help: "Seconds of each ingest (default: 3, with --quick 1).", transform: TypedOption.seconds)
    var seconds: Double?

    @OptionGroup var options: BlockOptions

    package init() {}

    package func execute(_ arguments: [String]) throws(LoadGenError) -> ExitStatus {
        try check()
        let (foreign, settings): (KafkaDriver?, [String: String]) = (try foreignBrokers(), try topicSettings())
        let loadgen: String = if let named: String = options.loadgen { named } else { try ComparisonStage.executable() }
        let server: String = EmbeddedCluster.serverPath(beside: loadgen)
        var isDataLost: Bool = false
        let rows: [(name: String, quantity: Quantity)] =
            [("ingest", .rate), ("batch latency, mean", .latency), ("raw reads", .rate)]
            + (foreign == nil ? [("servers' memory", .memory)] : [])
        let work: ComparedWork = ComparedWork(
            name: "kafka", sides: [foreign == nil ? "Strata gRPC" : "your brokers", "Strata Kafka"], rows: rows
        ) { (side: Int, folder: String, seed: UInt64) throws(LoadGenError) -> [Double] in
            let (outcome, memory): (ProtocolTrial.Outcome, Double)
            if side == 0, let foreign {
                let trial: ProtocolTrial = trial(settings, seed: seed)
                (outcome, memory) = (try Blocking.run { try await trial.run(kafka: foreign) }, 0)
            } else {
                (outcome, memory) = try measureStrata(server, byKafka: side == 1, folder: folder, seed: seed)
            }
            isDataLost = isDataLost || outcome.verification.lost > 0 || outcome.verification.corrupt > 0
            return Array((try Self.figures(outcome) + [memory]).prefix(rows.count))
        }
        let works: [ComparedWork] = try options.choose(among: [work]) { $0.name }
        try ReleaseBuild.enter(arguments: arguments, isDebugAllowed: options.debugOk)
        let result = try ComparisonStage.measure(
            works, kind: .peers, options: options, arguments: arguments, notes: notes)
        do throws(LoadGenError) {
            return try ComparisonStage.finish(result, options: options)
        } catch {
            guard isDataLost else { throw error }
            return .dataLost
        }
    }

    private func check() throws(LoadGenError) {
        try options.check()
        try LabOptions.check("nodes", nodes, 1...SuitePlan.nodesMax)
        try LabOptions.check("partitions", partitions, 1...SuitePlan.partitionsMax)
        if let seconds, !(0.1...600).contains(seconds) { throw .usage("--seconds must be between 0.1 and 600") }
        if brokers == nil, let flag: String = setting.isEmpty ? access.arguments.first : "--setting" {
            throw .usage("\(flag) needs --brokers")
        }
    }

    private func foreignBrokers() throws(LoadGenError) -> KafkaDriver? {
        guard let brokers else { return nil }
        var addresses: [SocketAddress] = []
        for text in TypedValue.list(brokers) { addresses.append(try SocketAddress(parsing: text)) }
        guard !addresses.isEmpty else { throw .usage("--brokers needs at least one address") }
        // Not the environment's credentials: those are meant for Strata.
        return KafkaDriver(bootstrap: addresses, access: try ClusterAccess(arguments: access.arguments))
    }

    private func topicSettings() throws(LoadGenError) -> [String: String] {
        var settings: [String: String] = [:]
        for text in setting {
            let parts: [Substring] = text.split(separator: "=", maxSplits: 1)
            guard parts.count == 2 else { throw .usage("--setting '\(text)' is not name=value") }
            settings[String(parts[0])] = String(parts[1])
        }
        return settings
    }

    private var notes: [String] {
        var notes: [String] = [
            "Records of 100 B in batches of 1000, \(partitions) partitions, acks=all. Strata runs on this machine "
                + "(nodes: \(nodes)), and syncs on a majority before it answers. Every batch is read back and compared."
        ]
        if let brokers {
            notes.append(
                "Your brokers: \(brokers), with up to three replicas and "
                    + (setting.isEmpty ? "their default settings" : setting.joined(separator: ", "))
                    + ". Apache Kafka answers from the page cache unless the topic has flush.messages=1.")
        }
        if RunEnvironment.isDebugBuild { notes.append("This is a debug build: the figures are not to be quoted.") }
        return notes
    }

    private func trial(_ settings: [String: String], seed: UInt64) -> ProtocolTrial {
        ProtocolTrial(
            partitions: UInt32(partitions), settings: settings, seconds: seconds ?? (options.quick ? 1 : 3), seed: seed)
    }

    /// - Returns: also the sum of the servers' peaks of memory without file pages, in MiB.
    private func measureStrata(
        _ server: String, byKafka: Bool, folder: String, seed: UInt64
    ) throws(LoadGenError) -> (ProtocolTrial.Outcome, Double) {
        let cluster: EmbeddedCluster = try EmbeddedCluster(
            EmbeddedCluster.Options(nodes: nodes, folder: folder + "/strata", seed: seed), serverExecutable: server)
        defer { cluster.close(keepLogs: false) }
        try cluster.startAll()
        _ = try cluster.waitForLeader()
        let (trial, endpoints): (ProtocolTrial, [SocketAddress]) = (trial([:], seed: seed), cluster.grpcEndpoints)
        let processes: [pid_t] = cluster.nodes.compactMap(\.process?.pid)
        return try Blocking.run {
            let memory: Task<Double, Never> = Task { await Self.peakMemory(of: processes) }
            defer { memory.cancel() }
            let outcome: ProtocolTrial.Outcome =
                byKafka
                ? try await trial.run(
                    kafka: KafkaDriver(bootstrap: endpoints, access: ClusterAccess()), brokers: endpoints.count)
                : try await trial.run(grpc: endpoints.map(\.description))
            memory.cancel()
            return (outcome, await memory.value)
        }
    }

    /// Samples until the task is cancelled.
    private static func peakMemory(of processes: [pid_t]) async -> Double {
        var costs: [ChildCosts] = processes.map { _ in ChildCosts() }
        repeat {
            for (index, process) in processes.enumerated() { costs[index].sample(process) }
        } while (try? await Task.sleep(for: .milliseconds(100))) != nil
        return costs.reduce(0) { $0 + Double($1.memoryBytes) } / 1_048_576
    }

    /// The figures of the first three rows. Throws unless every batch was acknowledged and is in the log once.
    private static func figures(_ outcome: ProtocolTrial.Outcome) throws(LoadGenError) -> [Double] {
        if let finding: String = outcome.verification.examples.first { throw .cluster("wrong data: \(finding)") }
        if let error: String = outcome.firstError { throw .failed(error) }
        guard outcome.ingest.counts.ok > 0, let mean: Double = outcome.ingest.service?.mean else {
            throw .failed("no batch was acknowledged in the window; give more --seconds")
        }
        return [outcome.ingest.operationsPerSecond, mean * 1000, outcome.recordsReadPerSecond]
    }
}
