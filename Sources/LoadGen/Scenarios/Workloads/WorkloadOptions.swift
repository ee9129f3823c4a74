// The options of a workload, which `run`, `search` and `sweep` share. One that would have no effect is refused.
package import ArgumentParser
import LabCluster
import LabKit
package import LoadCore
import Records
import UserInput

package struct WorkloadOptions: ParsableArguments {
    @Argument(help: "The workload to run.")
    package var workload: Workload

    @Option(
        name: .customLong("protocol"),
        help: "For keys: resp, http, grpc or etcd (default: resp; scans: etcd). For records: grpc or kafka.")
    var wireProtocol: WireProtocol?

    @Option(
        help: """
            Operations due per second: an open loop with Poisson arrivals, whose latencies count from the due moment \
            (default: as fast as --clients get their answers; deliver and fanout: 10k). For run also a ramp, \
            1k..20k:30s, or steps and bursts, 1k:5s,20k:1s,1k:10s.
            """)
    package var rate: String?

    @Option(help: "Seconds before the measured window (default: 1; 0 for replay).", transform: TypedOption.seconds)
    package var warmup: Double?

    @Option(
        help: """
            A limit for the result; missing it exits with 99: p95<10ms, rate>20k, or read:p99<2ms for one kind of \
            operation; may be given several times.
            """)
    package var threshold: [String] = []

    @Option(help: "For keys: percentages of operations, \(KeyValueMix.form) (default: the workload's).")
    package var mix: String?

    @Option(help: "For keys: \(KeyDistribution.form) (default: the workload's).")
    var distribution: String?

    @Option(
        help: "For keys: the number of keys; a mix that reads or deletes writes them first (default: 200000).",
        transform: TypedOption.count)
    package var keys: UInt32?

    @Option(help: "For keys: the bytes of a key, from 16 to 1024 (default: 16).", transform: TypedOption.bytes)
    var keySize: Int?

    @Option(
        help: """
            For keys: connections that the clients share (default: one each; by grpc and etcd, one for each thread). \
            For backlog by kafka: consumers that share a topic's partitions (default: one for each).
            """,
        transform: TypedOption.count)
    var connections: Int?

    @Option(
        help: "For keys by resp: each write lets its key expire after this time.", transform: TypedOption.wholeSeconds)
    var ttl: Int?

    @Option(help: "For keys: the nodes that get the requests (default: leader).")
    var sendTo: WorkloadPlan.Receivers?

    @Option(help: "For scans: each asks for 1 to this many keys (default: 100).", transform: TypedOption.count)
    var scanLength: Int?

    @Option(
        help: """
            For reads of keys, and backlog: cold keeps the data out of the page cache, and gives the servers the \
            smallest --store-memory (default: warm).
            """, transform: TypedValue.word)
    var pageCache: String?

    @Option(
        help:
            "For keys: a folder that keeps the loaded keys, so that later runs start from a copy.",
        transform: TypedOption.path)
    var dataSet: String?

    @OptionGroup var content: PayloadOptions

    @Option(help: "For topics: their number, each with --partitions (default: 1).", transform: TypedOption.count)
    var topics: Int?

    @Option(
        help: "For topics: bytes of a record's value, or a range such as 100..4KiB (default: 100).",
        transform: LabOptions.sizes)
    var recordSize: ClosedRange<Int>?

    @Option(
        help: "For topics: the number of different record keys (default: no keys; compact: 100000).",
        transform: TypedOption.count)
    var recordKeys: Int?

    @Option(
        help: "For compact: the percentage of records that delete their key (default: 5).",
        transform: WorkloadOptions.percent)
    var tombstones: Int?

    @Option(help: "For transact: the time between two commits (default: 100ms).", transform: TypedOption.milliseconds)
    var commitInterval: Int?

    @Option(help: "For transact: the records of a transaction, in place of an interval.", transform: TypedOption.count)
    var transactionRecords: Int?

    @Option(
        help: "For transact: the percentage of transactions that abort (default: 5).",
        transform: WorkloadOptions.percent)
    var aborts: Int?

    @Option(
        help: "For transact: off measures the same producers without transactions (default: on).",
        transform: TypedValue.word)
    var transactions: String?

    @Option(
        help: "For topics: records of a batch; ingest and transact have 1000. (default: 100)",
        transform: TypedOption.count)
    var batch: Int?

    @Option(help: "For topics: the producer's codec, none, gzip, snappy, lz4 or zstd.", transform: TypedValue.word)
    var compression: String?

    @Option(help: "For topics: replicas of each partition (default: the cluster's).", transform: TypedOption.count)
    var replicas: Int?

    @Option(help: "For topics: a setting, name=value; may be given several times.")
    var topicSetting: [String] = []

    @Option(help: "For produce: who must store a batch before it counts: none, leader or quorum (default: quorum).")
    var acks: ProducerAcks?

    @Option(help: "For fanout and produce: readers of each partition that must have a batch (default: 4 and none).")
    var readers: Int?

    @OptionGroup var requests: RequestOptions

    @OptionGroup var replay: ReplayOptions

    @OptionGroup var scenario: ScenarioOptions

    @Option(help: "Processes that load the cluster together, each with --clients clients; --rate is their total.")
    var workers = 1

    @Option(
        help: """
            For generators on several machines: a name for this run and the number of generators, such as monday/4. \
            They begin together, each offers --rate, and all judge and report their total.
            """)
    var meet: String?

    @Option(help: "For --meet: a shared folder, or a node of Strata (default: the cluster under load).")
    var meetAt: String?

    @Flag(help: "End the run as soon as a threshold can't be met any more.")
    var stopEarly: Bool = false

    @Flag(help: "Sample the servers with Linux's perf during the window, for a flame graph in the report.")
    var profile: Bool = false

    @Option(
        parsing: .unconditionalSingleValue, help: "A caveat that the report shows; may be given several times.")
    var note: [String] = []

    @Flag(help: "Print the workload with all its values, and start nothing.")
    var dryRun: Bool = false

    package init() {}

    /// Parses `5` or `5%`.
    private static func percent(_ text: String) throws -> Int {
        let number = TypedValue.trimmed(text)
        guard let percent = Int(TypedValue.trimmed(number.hasSuffix("%") ? String(number.dropLast()) : number)) else {
            throw InputError("\(TypedValue.quoted(text)) is not a whole percentage; write for example 5")
        }
        return percent
    }

    /// Gives `suite` this workload.
    /// - Parameter variesRate: for a search or a sweep.
    package func adjust(_ suite: inout SuitePlan, _ options: LabOptions, variesRate: Bool = false) throws(LoadGenError)
    {
        try refuseUseless(options, variesRate: variesRate)
        if let warmup, !(0...Double(WorkloadPlan.warmupSecondsMax)).contains(warmup) {
            throw .usage("--warmup must be between 0 and \(WorkloadPlan.warmupSecondsMax) seconds")
        }
        suite.warmupSeconds = warmup ?? suite.warmupSeconds
        var plan = WorkloadPlan(workload: workload, wireProtocol: wireProtocol)
        (plan.isDryRun, plan.isProfiled, plan.hasDataSet) = (dryRun, profile, dataSet != nil)
        plan.stopsEarly = stopEarly
        try describeRate(&plan, &suite, options, variesRate: variesRate)
        if workload.needsRate { plan.rate = plan.rate ?? WorkloadPlan.rateUsual }
        plan.payload = try content.payload()
        if workload.mix != nil, options.valueSize == nil {
            let sizes = KeyValueCodec.valueBytesMin...SuitePlan.valueBytesMax
            suite.valueBytes = try plan.payload?.wholeSize(within: sizes, else: "value-size") ?? suite.valueBytes
        }
        if workload.mix != nil { try describeKeys(&plan, suite, options) }
        if workload == .replay { try replay.describe(&plan, &suite, options, warmup: warmup) }
        if workload.isAboutTopics { try describeTopics(&plan, suite, options) }
        if workload.isSingleRequests {
            try requests.describe(&plan, suite, options, keys: keys, recordSize: recordSize, connections: connections)
        }
        if workload == .compact { try describeCompaction(&plan, options) }
        if workload == .transact { try describeTransactions(&plan, &suite, options) }
        if workload.isAboutTopics, workload != .transact, options.clients == nil {
            let logs = suite.partitions * plan.topics
            suite.clients = logs * (workload == .ingest ? 6 : max(1, suite.clients / logs))
        }
        for text in threshold { plan.thresholds.append(try Self.threshold(text, of: plan)) }
        // An operation that is given up must have missed every threshold by then.
        let longest = plan.thresholds.compactMap(\.objective.responseSecondsMax).max() ?? 0
        plan.giveUpSeconds = max(plan.giveUpSeconds, longest + 1)
        try describeGenerators(&plan, options)
        if workload == .produce { try requests.describeTopic(&plan, options) }
        try describePageCache(&plan, &suite, options)
        if plan.wireProtocol == .etcd, options.endpoints == nil,
            !suite.serverArguments.contains(where: { $0.hasPrefix("--history") })
        {
            suite.serverArguments += ["--history", "on"]
        }
        suite.workload = plan
        try scenario.describe(&suite, options)
        if let dataSet { suite.dataSet = try suite.dataSet(in: dataSet, for: plan, options) }
    }

    private func describeRate(
        _ plan: inout WorkloadPlan, _ suite: inout SuitePlan, _ options: LabOptions, variesRate: Bool
    ) throws(LoadGenError) {
        guard let rate else { return }
        guard RateProfile.isMeant(by: rate) else { return plan.rate = try RateOptions.rate(rate, of: "rate") }
        guard !variesRate else { throw .usage("a --rate that changes is for run; search and sweep choose their rates") }
        let changing = try RateProfile(parsing: rate, duration: options.duration, usualSeconds: suite.writeSeconds)
        (plan.rate, plan.rateProfile, suite.writeSeconds) = (changing.meanPerSecond, changing, changing.seconds)
    }

    private func describePageCache(_ plan: inout WorkloadPlan, _ suite: inout SuitePlan, _ options: LabOptions)
        throws(LoadGenError)
    {
        guard let pageCache else { return }
        guard let parsed = WorkloadPlan.PageCache(rawValue: pageCache) else {
            throw .usage("\(TypedValue.quoted(pageCache)) is not a --page-cache; use warm or cold")
        }
        plan.pageCache = parsed
        guard parsed == .cold else { return }
        guard plan.prepares else { throw .usage("--page-cache cold needs a workload that reads what it has stored") }
        guard options.endpoints == nil, plan.generators == 1 else {
            throw .usage("--page-cache cold needs the servers' files: leave --endpoints and --workers out")
        }
        if workload.mix != nil, !suite.serverArguments.contains(where: { $0.hasPrefix("--store-memory") }) {
            suite.serverArguments += ["--store-memory", "16MiB"]
        }
    }

    private func describeKeys(_ plan: inout WorkloadPlan, _ suite: SuitePlan, _ options: LabOptions)
        throws(LoadGenError)
    {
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
        plan.keys = keys ?? (options.quick && plan.mix.needsKeys ? plan.keys / 10 : plan.keys)
        (plan.connections, plan.expirySeconds, plan.scanLength) = (connections, ttl ?? 0, scanLength ?? plan.scanLength)
        try OptionValue.check("keys", Int(plan.keys), max(suite.clients, 2)...Int(WorkloadPlan.keysMax))
        (plan.keyBytes, plan.receivers) = (keySize ?? plan.keyBytes, sendTo ?? .leader)
        try OptionValue.check("key-size", plan.keyBytes, KeyValueCodec.keySizes)
        try OptionValue.check("connections", connections ?? 1, 1...suite.clients)
        try OptionValue.check("ttl", ttl ?? 1, 1...WorkloadPlan.expirySecondsMax)
        try OptionValue.check("scan-length", plan.scanLength, 1...WorkloadPlan.scanLengthMax)
        if sendTo == .followers, suite.nodes < 2 { throw .usage("--send-to followers needs more --nodes") }
        if plan.mix.scan > 0 { plan.wireProtocol = wireProtocol ?? .etcd }
        if wireProtocol == .kafka { throw .usage("--protocol kafka has no keys; use resp, http, grpc or etcd") }
        if plan.mix.scan > 0, plan.wireProtocol != .etcd {
            throw .usage("only --protocol etcd reads keys in order; use it, or leave the scans out")
        }
        if plan.mix.scan == 0, scanLength != nil { throw .usage("--scan-length needs a mix with scans: leave it out") }
        if ttl != nil, plan.wireProtocol ?? .resp != .resp { throw .usage("--ttl needs --protocol resp") }
    }

    private func describeTopics(_ plan: inout WorkloadPlan, _ suite: SuitePlan, _ options: LabOptions)
        throws(LoadGenError)
    {
        var sizes = recordSize ?? plan.shape.recordBytes
        let allowed = IngestCodec.recordBytesMin...WorkloadPlan.recordBytesMax
        if recordSize == nil, let whole = try plan.payload?.wholeSize(within: allowed, else: "record-size") {
            sizes = whole...whole
        }
        let usual = workload == .ingest || workload == .transact ? 1000 : plan.shape.records
        plan.shape = BatchShape(recordBytes: sizes, records: batch ?? usual)
        (plan.shape.keys, plan.shape.payload) = (recordKeys ?? 0, plan.payload)
        if let compression {
            guard let codec = RecordCodec.allCases.first(where: { "\($0)" == compression }) else {
                throw .usage("'\(compression)' is not a --compression; use none, gzip, snappy, lz4 or zstd")
            }
            plan.shape.compression = codec
        }
        (plan.topics, plan.replicas, plan.acks) = (topics ?? 1, replicas, acks ?? .quorum)
        plan.batchesInFlight = workload == .transact ? nil : options.clients
        plan.readers = readers ?? (workload == .fanout ? WorkloadPlan.readersUsual : workload.needsRate ? 1 : 0)
        for text in topicSetting {
            let parts = text.split(separator: "=", maxSplits: 1).map { TypedValue.trimmed(String($0)) }
            guard parts.count == 2 else { throw .usage("--topic-setting \(TypedValue.quoted(text)) is not name=value") }
            plan.settings[parts[0]] = parts[1]
        }
        for size in [sizes.lowerBound, sizes.upperBound] {
            try OptionValue.check("record-size", size, allowed)
        }
        try OptionValue.check("batch", plan.shape.records, 1...WorkloadPlan.recordsPerBatchMax)
        try OptionValue.check("readers", readers ?? 1, 1...WorkloadPlan.readersMax)
        try OptionValue.check("topics", plan.topics, 1...WorkloadPlan.partitionsMax / suite.partitions)
        try OptionValue.check("replicas", replicas ?? 1, 1...SuitePlan.nodesMax)
        try OptionValue.check("record-keys", recordKeys ?? suite.partitions, suite.partitions...Int(Int32.max))
        guard sizes.upperBound * plan.shape.records <= WorkloadPlan.batchBytesMax else {
            throw .usage("--batch times --record-size must be at most 8 MiB")
        }
        plan.connections = connections
        try OptionValue.check("connections", connections ?? 1, 1...suite.partitions)
        guard connections == nil || wireProtocol == .kafka else {
            throw .usage("--connections needs --protocol kafka here: only Kafka's Fetch reads several partitions")
        }
        guard [.grpc, .kafka].contains(wireProtocol ?? .grpc) else {
            throw .usage("records go by --protocol grpc or kafka")
        }
        guard wireProtocol == .kafka || ForeignSystem.named(in: [options.endpoints ?? ""]).0 == .kafka else { return }
        guard plan.acks != .none else { throw .usage("with Kafka's protocol, --acks must be leader or quorum") }
        guard workload != .consume else {
            throw .usage("consume measures the Swift client's reader; with --protocol kafka use backlog")
        }
    }

    private func describeCompaction(_ plan: inout WorkloadPlan, _ options: LabOptions) throws(LoadGenError) {
        plan.shape.keys = recordKeys ?? WorkloadPlan.recordKeysUsual
        plan.shape.tombstonePercent = tombstones ?? WorkloadPlan.tombstonePercentUsual
        plan.settings["cleanup.policy"] = plan.settings["cleanup.policy"] ?? "compact"
        // Otherwise a short run would stay in the newest segment, which is not cleaned.
        plan.settings["segment.ms"] = plan.settings["segment.ms"] ?? "1"
        try OptionValue.check("tombstones", plan.shape.tombstonePercent, 0...100)
        guard plan.shape.keys <= WorkloadPlan.keysMax else {
            throw .usage("compact checks each key, so --record-keys must be at most \(WorkloadPlan.keysMax)")
        }
        guard IngestPlan.compacts(plan.settings) else {
            throw .usage(
                "--topic-setting cleanup.policy must include compact; for other topics use the workload produce")
        }
        guard ForeignSystem.named(in: [options.endpoints ?? ""]).0 != .kafka else {
            throw .usage("compact reads its topic back by Strata's own protocol, so it can't load kafka://")
        }
    }

    private func describeTransactions(_ plan: inout WorkloadPlan, _ suite: inout SuitePlan, _ options: LabOptions)
        throws(LoadGenError)
    {
        guard ["on", "off"].contains(transactions ?? "on") else { throw .usage("--transactions must be on or off") }
        var transact = TransactPlan(records: transactionRecords, isTransactional: transactions != "off")
        transact.commitMilliseconds = commitInterval ?? transact.commitMilliseconds
        transact.abortPercent = aborts ?? transact.abortPercent
        plan.transactions = transact
        suite.clients = options.clients == nil ? 1 : suite.clients
        try OptionValue.check("commit-interval", transact.commitMilliseconds, 1...TransactPlan.commitMillisecondsMax)
        try OptionValue.check("transaction-records", transactionRecords ?? 1, 1...TransactPlan.recordsMax)
        try OptionValue.check("aborts", transact.abortPercent, 0...99)
        try OptionValue.check("clients", suite.clients, 1...TransactPlan.producersMax)
        guard commitInterval == nil || transactionRecords == nil else {
            throw .usage("give --commit-interval or --transaction-records, not both")
        }
        guard transact.isTransactional || (commitInterval == nil && aborts == nil) else {
            throw .usage("--transactions off has no commits: leave --commit-interval and --aborts out")
        }
        guard plan.topics == 1, plan.shape.keys == 0, plan.shape.compression == .none else {
            throw .usage("transact writes one topic without keys: leave --topics, --record-keys and --compression out")
        }
        guard workers == 1, meet == nil else { throw .usage("transact has one generator; for more load use --clients") }
        guard ForeignSystem.named(in: [options.endpoints ?? ""]).0 != .kafka else {
            throw .usage("transact reads its topic back by Strata's own protocol, so it can't load kafka://")
        }
    }

    private func describeGenerators(_ plan: inout WorkloadPlan, _ options: LabOptions) throws(LoadGenError) {
        plan.generators = workers
        if let meet { plan.meeting = try GeneratorMeetingPoint(parsing: meet) }
        if let meetAt { try plan.meeting?.move(to: meetAt) }
        guard meet != nil || meetAt == nil else { throw .usage("--meet-at needs --meet") }
        guard meet == nil || options.worker != nil || (options.endpoints != nil && workers == 1) else {
            throw .usage("--meet is for generators that load one running cluster: give --endpoints, and no --workers")
        }
        try OptionValue.check("workers", workers, 1...WorkloadPlan.generatorsMax)
        if let rate = plan.rate, workers > 1, rate / Double(workers) < RateSearch.rateMin {
            throw .usage("each of \(workers) --workers needs a rate of \(Int(RateSearch.rateMin)) per second or more")
        }
    }

    private static func threshold(_ text: String, of plan: WorkloadPlan) throws(LoadGenError) -> WorkloadPlan.Threshold
    {
        let parts = text.split(separator: ":", maxSplits: 1).map(String.init)
        var threshold = WorkloadPlan.Threshold(objective: try RateOptions.objective(parts.count == 2 ? parts[1] : text))
        if parts.count == 2 {
            let kinds = plan.mix.shares.filter { $0.percent > 0 }.map(\.kind)
            guard let kind = kinds.first(where: { "\($0)" == TypedValue.word(parts[0]) }) else {
                let known = kinds.isEmpty ? "leave it out" : "it has " + kinds.map { "\($0)" }.joined(separator: ", ")
                throw .usage("--threshold: the workload has no operation \(TypedValue.quoted(parts[0])); \(known)")
            }
            if kinds.count > 1 { threshold.kind = kind }
        }
        if plan.workload.reads, threshold.objective.responseSecondsMax != nil {
            throw .usage(
                "\(plan.workload.rawValue) has no latencies; its --threshold can only be about rate and errors")
        }
        return threshold
    }

    /// The options that only some workloads can use. The refusal and the help both follow this table.
    private func uses(_ options: LabOptions, variesRate: Bool) -> [(name: String, isGiven: Bool, isOfUse: Bool)] {
        let (hasKeys, hasTopics) = (workload.mix != nil, workload.isAboutTopics)
        let (hasServers, isSingle) = (workload != .skiplist, workload.isSingleRequests)
        let isShared = hasServers && !isSingle
        let uses: [(name: String, isGiven: Bool, isOfUse: Bool)] = [
            ("mix", mix != nil, hasKeys), ("distribution", distribution != nil, hasKeys),
            ("keys", keys != nil, hasKeys || workload == .command), ("key-size", keySize != nil, hasKeys),
            ("connections", connections != nil, hasKeys || workload == .backlog || isSingle),
            ("ttl", ttl != nil, hasKeys), ("send-to", sendTo != nil, hasKeys && workload != .replay),
            ("load", !scenario.loads.isEmpty, workload.takesRate), ("at", !scenario.faults.isEmpty, workload.takesRate),
            ("fault-command", scenario.faultCommand != nil, workload.takesRate),
            ("allow-faults", options.allowFaults, workload.takesRate),
            ("scan-length", scanLength != nil, hasKeys), ("topics", topics != nil, hasTopics),
            ("record-size", recordSize != nil, hasTopics || workload == .append),
            ("record-keys", recordKeys != nil, hasTopics),
            ("compression", compression != nil, hasTopics), ("replicas", replicas != nil, hasTopics),
            ("topic-setting", !topicSetting.isEmpty, hasTopics),
            ("tombstones", tombstones != nil, workload == .compact),
            ("commit-interval", commitInterval != nil, workload == .transact),
            ("transaction-records", transactionRecords != nil, workload == .transact),
            ("aborts", aborts != nil, workload == .transact),
            ("transactions", transactions != nil, workload == .transact),
            ("acks", acks != nil, workload == .produce || workload == .ingest),
            ("compressibility", content.compressibility != nil, hasKeys || hasTopics && workload != .transact),
            ("payload-file", content.payloadFile != nil, hasKeys || hasTopics && workload != .transact),
            ("readers", readers != nil, workload == .fanout || workload == .produce),
            ("rate", rate != nil, workload.takesRate),
            ("protocol", wireProtocol != nil, hasServers && !isSingle),
            ("endpoints", options.endpoints != nil, hasServers),
            ("threshold", !threshold.isEmpty, hasServers), ("workers", workers != 1, isShared),
            ("meet", meet != nil, isShared), ("meet-at", meetAt != nil, isShared && workload != .replay),
            ("stop-early", stopEarly, workload.takesRate && !variesRate),
            ("data-set", dataSet != nil, hasKeys && !variesRate),
            ("profile", profile, hasServers && !variesRate && workers == 1),
            ("batch", batch != nil, hasTopics), ("value-size", options.valueSize != nil, hasKeys),
            ("partitions", options.partitions != nil, hasTopics),
            ("clients", options.clients != nil, hasKeys || hasTopics || isSingle),
            ("command", requests.command != nil, workload == .command),
            ("stream", requests.stream != nil, workload == .append || workload == .produce),
            ("page-cache", pageCache == "cold", hasKeys || workload.reads),
            ("trials", options.trials != nil, false), ("no-failover", options.noFailover, false),
        ]
        let replaced = workload == .replay ? ReplayOptions.replacedNames : []
        return uses.map { ($0.name, $0.isGiven, $0.isOfUse && !replaced.contains($0.name)) }
            + replay.given.map { ($0.name, $0.isGiven, workload == .replay) }
    }

    /// The names of the options that a workload has no use for.
    package func unusedOptions(_ options: LabOptions, of workload: Workload, variesRate: Bool) -> Set<String> {
        var asked = self
        asked.workload = workload
        return Set(asked.uses(options, variesRate: variesRate).filter { !$0.isOfUse }.map(\.name))
    }

    private func refuseUseless(_ options: LabOptions, variesRate: Bool) throws(LoadGenError) {
        let (hasTopics, isOpen) = (workload.isAboutTopics, rate != nil || workload.needsRate)
        for option in uses(options, variesRate: variesRate) where option.isGiven && !option.isOfUse {
            var hint = option.name == "compression" ? ", or give it to the servers in --server-options" : ""
            if option.name == "keys", hasTopics { hint = ", or use --record-keys" }
            throw .usage(
                "\(workload.rawValue)\(isOpen ? " at a rate" : "") has no use for --\(option.name): leave it out\(hint)"
            )
        }
    }
}
