// `LoadGen compare kafka`, also known as `LoadGen kafka`: ingest and raw reads by Kafka's protocol. The baseline is
// Strata by gRPC, or the user's own brokers.
package import ArgumentParser
import CommandOptions
import LabKit
import LabScenarios
package import LoadCore
import UserInput

package struct KafkaCommand: ParsableCommand, DirectCommand {
    package static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "kafka",
        abstract: "Measures Strata by Kafka's protocol, in turn with gRPC or with your own Kafka or Redpanda.",
        usage: "\(ProgramName.loadGen) compare kafka [<options>]",
        discussion: """
            Each run writes batches of 1000 records of 100 B to a new topic with acks=all. The runs of raw reads also \
            compare every batch with what was acknowledged. Docs/Use/Kafka.md says how to read the result.
            """,
        shouldDisplay: false)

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

    private static let batchesPerPartition: Int = 6

    package init() {}

    package func execute(_ arguments: [String]) throws(LoadGenError) -> ExitStatus {
        try check()
        _ = try options.choose(among: ["kafka"], name: \.self)
        let baseline = try baseline()
        let loadgen = try ComparisonStage.loadgen(options, arguments: arguments)
        let own: (name: String, options: [RunOption]) = ("Strata Kafka", ["--protocol=kafka", "--nodes=\(nodes)"])
        let sides = [baseline, own].map { name, options in
            ComparisonSide(name: name, executable: loadgen, options: options)
        }
        let result = try ComparisonStage.measure(
            measurements(on: sides), kind: .peers, options: options, arguments: arguments, notes: notes)
        return try ComparisonStage.finish(result, options: options)
    }

    func measurements(on sides: [ComparisonSide]) -> [Measurement] {
        var size = options.size
        size.serverSeconds = seconds ?? size.serverSeconds
        let sampler = Sampler(sides: sides, size: size)
        let inFlight = min(Self.batchesPerPartition * partitions, SuitePlan.clientsMax)
        let load: [RunOption] = ["--partitions=\(partitions)", "--batch=1000", "--clients=\(inFlight)"]
        var rows = [ComparedRow("batch latency, mean", of: .meanLatency)]
        if brokers == nil { rows.append(ComparedRow("servers' memory", of: .anonymousMemory)) }
        return [
            sampler.workload(.run(.ingest), load, adding: rows),
            sampler.workload(.run(.backlog), load, name: "raw reads", readsBack: true),
        ]
    }

    private func check() throws(LoadGenError) {
        try options.check()
        try SocketAddress.refuseCredentials(in: brokers ?? "")
        try OptionValue.check("nodes", nodes, 1...SuitePlan.nodesMax)
        try OptionValue.check("partitions", partitions, 1...SuitePlan.partitionsMax)
        if let seconds, !(0.1...600).contains(seconds) { throw .usage("--seconds must be between 0.1 and 600") }
        if brokers == nil, let flag = setting.isEmpty ? access.arguments.first : "--setting" {
            throw .usage("\(flag) needs --brokers")
        }
    }

    func baseline() throws(LoadGenError) -> (name: String, options: [RunOption]) {
        guard let brokers else { return ("Strata gRPC", ["--protocol=grpc", "--nodes=\(nodes)"]) }
        let addresses = try TypedValue.list(brokers).map(SocketAddress.init(parsing:))
        guard !addresses.isEmpty else { throw .usage("--brokers needs at least one address") }
        if let text = setting.first(where: { $0.split(separator: "=", maxSplits: 1).count != 2 }) {
            throw .usage("--setting '\(text)' is not name=value")
        }
        let access = try RunWords(access.arguments).options
        let endpoints = addresses.map { "kafka://\($0)" }.joined(separator: ",")
        return ("your brokers", ["--endpoints=\(endpoints)"] + setting.map { "--topic-setting=\($0)" } + access)
    }

    private var notes: [String] {
        var notes = [
            "Records of 100 B in batches of 1000, \(partitions) partitions, acks=all. Strata runs on this machine "
                + "with \(NumberText.counted(nodes, "node")), and syncs on a majority before it answers. The runs of "
                + "raw reads compare every batch with what was acknowledged."
        ]
        if let brokers {
            notes.append(
                "Your brokers: \(brokers), with up to three replicas and "
                    + (setting.isEmpty ? "their default settings" : setting.joined(separator: ", "))
                    + ". Apache Kafka answers from the page cache unless the topic has flush.messages=1.")
        }
        return notes
    }
}
