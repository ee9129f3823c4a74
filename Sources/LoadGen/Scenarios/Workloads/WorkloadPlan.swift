// The workloads and options of `LoadGen run`. An option that would have no effect on the workload is rejected.
package import ArgumentParser
package import LabCluster
import LabKit
package import LoadCore
import UserInput

/// What `run`, `search` and `sweep` load. Letters are those of YCSB's core workloads.
package enum Workload: String, ExpressibleByArgument, CaseIterable, Sendable {
    case produce, consume, e2e, backlog, fanout
    case keysA = "kv-a"
    case keysB = "kv-b"
    case keysC = "kv-c"
    case keysD = "kv-d"
    case keysF = "kv-f"
    case put, get
    // Other names of e2e, put and get. A result has the name that was typed.
    case deliver
    case keyWrite = "kv_write"
    case keyRead = "kv_read"

    /// Each workload once, under the name that help and documents use.
    package static let listed: [Workload] = [
        .produce, .consume, .backlog, .deliver, .fanout, .keyWrite, .keyRead, .keysA, .keysB, .keysC, .keysD, .keysF,
    ]
    /// Each workload once, under the name that the results of `suite full` have.
    package static let distinct: [Workload] = allCases.filter { ![.deliver, .keyWrite, .keyRead].contains($0) }

    package static var allValueStrings: [String] {
        listed.map(\.row) + allCases.map(\.rawValue).filter { name in !listed.contains { $0.row == name } }
    }

    /// The part of a command's help that explains the names.
    package static var help: String {
        listed.map { "\($0.row): \($0.summary)\n" }.joined() + "e2e, put and get mean deliver, kv_write and kv_read."
    }

    /// Nil for topic workloads.
    package var mix: KeyValueMix? {
        switch self {
        case .produce, .consume, .e2e, .deliver, .backlog, .fanout: nil
        case .keysA: KeyValueMix(read: 50, update: 50)
        case .keysB: KeyValueMix(read: 95, update: 5)
        case .keysC, .get, .keyRead: KeyValueMix(read: 100)
        case .keysD: KeyValueMix(read: 95, insert: 5)
        case .keysF: KeyValueMix(read: 50, modify: 50)
        case .put, .keyWrite: KeyValueMix(update: 100)
        }
    }

    var distribution: KeyDistribution {
        switch self {
        case .put, .get, .keyWrite, .keyRead: .uniform
        case .keysD: .latest(skew: KeyDistribution.usualSkew)
        default: .zipf(skew: KeyDistribution.usualSkew)
        }
    }

    /// Whether the workload always runs at a given rate. A closed loop would only measure queueing time.
    var needsRate: Bool { self == .e2e || self == .deliver || self == .fanout }
    /// Whether a topic is filled first and then read as fast as it comes.
    package var reads: Bool { self == .consume || self == .backlog }

    /// The workload's name in results.
    package var row: String { rawValue.replacing("-", with: "_") }

    /// One line for people.
    package var summary: String {
        switch self {
        case .produce: "batches of records to the partitions of a topic"
        case .consume: "a filled topic, read record by record by one reader"
        case .e2e, .deliver: "from when a batch is due until a reader that follows its partition has it"
        case .backlog: "a filled topic, read to its end in batches by a reader for each partition"
        case .fanout: "as deliver, until each of several readers has it"
        default: (mix?.text ?? "") + "; keys: " + distribution.text
        }
    }

    /// Also takes `delivery`, as a suite calls its row.
    package init?(argument: String) { self.init(typed: argument == "delivery" ? "deliver" : argument) }
}

/// What a producer waits for.
enum Acks: String, ExpressibleByArgument, CaseIterable, Sendable {
    case none, leader, quorum

    init?(argument: String) { self.init(typed: argument) }
}

package struct WorkloadPlan: Hashable, Sendable {
    package var workload: Workload
    /// Operations due per second; nil for a closed loop.
    package var rate: Double?
    /// Objectives for the result. Missing one gives exit status 99.
    var thresholds: [Objective] = []
    package var mix = KeyValueMix()
    var distribution = KeyDistribution.uniform
    /// The number of keys to preload.
    package var keys = KeyValueScenario.keys
    package var recordBytes = 100
    var recordsPerBatch = 100
    var acks = Acks.quorum
    /// Readers per partition, for fanout.
    var readers = 1
    /// Processes that load the cluster together.
    var generators = 1
    /// Where this generator meets the others.
    package var meeting: GeneratorMeetingPoint?

    static let keysMax: UInt32 = 10_000_000
    static let recordBytesMax = 1 << 20
    /// The limit for a batch's values. The broker's limit is the same, but also counts the batch's framing.
    static let batchBytesMax = 8 << 20
    static let readersMax = 64
    /// On one machine.
    static let generatorsMax = 64
    static let readersUsual = 4
    /// Records a second for workloads that need a rate.
    static let rateUsual = 10_000.0
}

package struct WorkloadOptions: ParsableArguments {
    @Argument(help: "What to load.")
    package var workload: Workload

    @Option(
        help: """
            Operations due per second: an open loop with Poisson arrivals, whose latencies count from the due moment \
            (default: as fast as --clients get their answers; deliver and fanout: 10k).
            """)
    package var rate: String?

    @Option(help: "Seconds before the measured window (default: 1).", transform: TypedOption.seconds)
    package var warmup: Double?

    @Option(
        help: "What the result must keep, else the exit code is 99: p99<10ms, rate>20k; may be given several times.")
    package var threshold: [String] = []

    @Option(help: "For keys: percentages of operations, \(KeyValueMix.form) (default: the workload's).")
    package var mix: String?

    @Option(help: "For keys: \(KeyDistribution.form) (default: the workload's).")
    var distribution: String?

    @Option(help: "For keys: how many are written first (default: 200000).", transform: TypedOption.count)
    package var keys: UInt32?

    @Option(help: "For topics: bytes of a record's value (default: 100).", transform: TypedOption.bytes)
    var recordSize: Int?

    @Option(help: "For topics: records of a batch (default: 100).", transform: TypedOption.count)
    var batch: Int?

    @Option(help: "For produce: who has stored a batch when it counts: none, leader or quorum (default: quorum).")
    var acks: Acks?

    @Option(help: "For fanout: readers of each partition (default: 4).")
    var readers: Int?

    @Option(help: "Processes that load the cluster together, each with --clients clients; --rate is that of all.")
    var workers = 1

    @Option(
        help: """
            For generators on several machines: a name for this run and how many there are, monday/4. They begin \
            together; \(ProgramName.loadGen) merge makes one run of theirs.
            """)
    var meet: String?

    package init() {}

    /// Options that are passed unchanged to each generator.
    private static let sharedNames: Set<String> = [
        "warmup", "mix", "distribution", "keys", "record-size", "acks", "readers",
    ]

    /// The options of a command line that each of several generators gets.
    package static func shared(in line: [String]) -> [String] {
        let names = sharedNames.union(["duration", "clients", "value-size", "partitions", "batch"])
        var words: [String] = []
        for (index, word) in line.enumerated() where word.hasPrefix("--") {
            let name = word.dropFirst(2).prefix { $0 != "=" }
            if word == "--quick" { words.append(word) }
            guard names.contains(String(name)) else { continue }
            words.append(word)
            if !word.contains("="), index + 1 < line.count { words.append(line[index + 1]) }
        }
        return words
    }

    package func plan(_ options: LabOptions) throws(LoadGenError) -> WorkloadPlan {
        try refuseUseless(options)
        var plan = WorkloadPlan(workload: workload)
        if let rate { plan.rate = try RateOptions.rate(rate, of: "rate") }
        if workload.needsRate { plan.rate = plan.rate ?? WorkloadPlan.rateUsual }
        for text in threshold { plan.thresholds.append(try RateOptions.objective(text)) }
        if workload.reads, plan.thresholds.contains(where: { $0.responseSecondsMax != nil }) {
            throw .usage("\(workload.rawValue) has no latencies; its --threshold can only be about rate and errors")
        }
        plan.distribution = workload.distribution
        if let distribution {
            guard let parsed = KeyDistribution(parsing: distribution) else {
                throw .usage("'\(distribution)' is not a valid --distribution; write \(KeyDistribution.form)")
            }
            plan.distribution = parsed
        }
        plan.mix = workload.mix ?? plan.mix
        if let mix {
            guard let parsed = KeyValueMix(parsing: mix) else {
                throw .usage("'\(mix)' is not a valid --mix; write for example \(KeyValueMix.form)")
            }
            plan.mix = parsed
        }
        plan.keys = keys ?? (options.quick ? plan.keys / 10 : plan.keys)
        plan.recordBytes = recordSize ?? plan.recordBytes
        plan.recordsPerBatch = batch ?? plan.recordsPerBatch
        plan.acks = acks ?? .quorum
        plan.readers = readers ?? (workload == .fanout ? WorkloadPlan.readersUsual : 1)
        plan.generators = workers
        if let meet { plan.meeting = try GeneratorMeetingPoint(parsing: meet) }
        guard meet == nil || (options.endpoints != nil && workers == 1) else {
            throw .usage("--meet is for generators that load one running cluster: give --endpoints, and no --workers")
        }
        try check(plan, clients: options.clients ?? SuitePlan.clientsUsual)
        return plan
    }

    private func check(_ plan: WorkloadPlan, clients: Int) throws(LoadGenError) {
        try LabOptions.check("keys", Int(plan.keys), max(clients, 2)...Int(WorkloadPlan.keysMax))
        try LabOptions.check(
            "record-size", plan.recordBytes, IngestCodec.recordBytesMin...WorkloadPlan.recordBytesMax)
        try LabOptions.check("workers", plan.generators, 1...WorkloadPlan.generatorsMax)
        if let rate = plan.rate, plan.generators > 1, rate / Double(plan.generators) < RateSearch.rateMin {
            throw .usage(
                "each of \(plan.generators) --workers needs a rate of \(Int(RateSearch.rateMin)) per second or more")
        }
        try LabOptions.check("batch", plan.recordsPerBatch, 1...RatePlan.recordsPerBatchMax)
        try LabOptions.check("readers", plan.readers, 1...WorkloadPlan.readersMax)
        guard plan.recordBytes * plan.recordsPerBatch <= WorkloadPlan.batchBytesMax else {
            throw .usage("--batch times --record-size must be at most 8 MiB")
        }
        if let warmup, !(0...600).contains(warmup) { throw .usage("--warmup must be between 0 and 600 seconds") }
    }

    private func refuseUseless(_ options: LabOptions) throws(LoadGenError) {
        let isAboutKeys = workload.mix != nil
        let isOpen = rate != nil || workload.needsRate
        let given: [(name: String, isGiven: Bool, isOfUse: Bool)] = [
            ("mix", mix != nil, isAboutKeys), ("distribution", distribution != nil, isAboutKeys),
            ("keys", keys != nil, isAboutKeys), ("record-size", recordSize != nil, !isAboutKeys),
            ("batch", batch != nil, !isAboutKeys), ("acks", acks != nil, workload == .produce),
            ("readers", readers != nil, workload == .fanout), ("rate", rate != nil, !workload.reads),
            ("value-size", options.valueSize != nil, isAboutKeys),
            ("partitions", options.partitions != nil, !isAboutKeys),
            ("clients", options.clients != nil, isAboutKeys || !isOpen), ("trials", options.trials != nil, false),
            ("no-failover", options.noFailover, false),
        ]
        for option in given where option.isGiven && !option.isOfUse {
            throw .usage(
                "\(workload.rawValue)\(isOpen ? " at a rate" : "") has no use for --\(option.name): leave it out")
        }
    }
}
