// Prepares a workload, and measures it once for `LoadGen run`. What was acknowledged is read back afterwards, except
// records that were produced without acks=quorum.
import Base
import LabCluster
import LabKit
import LoadCore
import Synchronization

/// A workload whose keys are written, or whose topics exist. Each trial goes on with the same ones.
enum PreparedLoad: Sendable {
    case keys(KeyValuePlan, [MixedClients], title: String)
    case topics(TopicLoad)

    /// - Parameter rate: nil for a closed loop; the mean of a `profile`.
    mutating func run(
        rate: Double?, profile: RateProfile?, seconds: Double, control: LoopControl, onInterruption: InterruptionRule,
        live: LiveCounters
    ) throws(LoadGenError) -> LoopResult {
        switch self {
        case .keys(var plan, var clients, let title):
            (plan.rate, plan.windowSeconds, plan.seed) = (rate, seconds, plan.seed &+ 1)
            (plan.profile, plan.control, plan.onInterruption) = (profile, control, onInterruption)
            defer { self = .keys(plan, clients, title: title) }
            return try plan.run(&clients, live: live)
        case .topics(var load):
            defer { self = .topics(load) }
            return try load.run(
                rate: rate, profile: profile, seconds: seconds, control: control, onInterruption: onInterruption,
                live: live)
        }
    }

    /// The row of all operations, then one for each kind of a mix.
    func rows(_ result: LoopResult, named name: String, of workload: WorkloadPlan, rate: Double?) -> [ScenarioResult] {
        switch self {
        case .topics(let load): return [load.row(result.all, scenario: name, rate: rate)]
        case .keys(var plan, let clients, let title):
            plan.rate = rate
            var rows = [plan.row(result.all, scenario: name, operation: "mixed", title: title, clients[0].codec)]
            for (kind, percent) in workload.mix.separateKinds {
                plan.rate = rate.map { $0 * percent / 100 }
                rows.append(
                    plan.row(
                        result.kinds[kind.rawValue], scenario: "\(name)_\(kind)", operation: "\(kind)",
                        title: "the \(KeyValueMix.text(percent: percent)) % of \(name) that \(kind)", clients[0].codec))
            }
            // A deletion moves only its key.
            let codec = clients[0].codec
            let deletions = rows.first { $0.operation == "delete" } ?? (workload.mix.delete > 0 ? rows[0] : nil)
            for place in rows.indices where place == 0 || rows[place].operation == "delete" {
                rows[place].payloadBytesPerSecond -=
                    (deletions?.operationsPerSecond ?? 0) * Double(codec.payloadBytes - codec.keyBytes)
            }
            return rows
        }
    }
}

extension Suite {
    /// The time limit for preloading keys or reading a topic to its end. A longer preload fails the run.
    private static let preparationSecondsMax = 600.0
    /// More keys than this for each client are preloaded by further clients.
    private static let initialKeysPerClient: Int = 2000
    /// The rate assumed when reserving insert keys for a closed loop. Each key takes 8 bytes in the ledger.
    private static let operationsPerSecondMax = 100_000.0
    /// Extra keys per thread, because random arrivals may exceed the average.
    private static let spareKeys = (share: 0.1, count: 1000.0)

    /// Measures the workload of a plan, and the loads beside it.
    func measure(
        _ workload: WorkloadPlan, watch: (_ seconds: Double) throws(LoadGenError) -> Void = { _ in }
    ) throws(LoadGenError) {
        try formTeam()
        if let trace = workload.replay { return try replay(trace, of: workload) }
        if workload.workload.reads { return try readTopic(workload) }
        if let transactions = workload.transactions { return try transact(transactions, of: workload) }
        var loads = try prepareLoads(first: workload, seconds: plan.loadSeconds)
        let eviction = try evictPages(for: workload)
        defer { eviction?.stop() }
        try meetOthers()
        let note = workload.rateProfile?.text ?? workload.rate.map { "\(NumberText.rate($0))/s" } ?? "closed loop"
        try measureUndisturbed { () throws(LoadGenError) in
            let live = begin(workload, note, loop: workload.rate == nil ? .closed : .open)
            let failure = try offer(
                &loads, rate: loads[0].workload.rate, seconds: plan.writeSeconds, live: live, watch: watch)
            for load in loads { add(load) }
            if let failure { throw failure }
        }
        for load in loads { load.suite.finish(load.data, of: load.workload) }
    }

    /// Adds the rows of a load's last run.
    func add(_ load: ReadyLoad) {
        guard let result = load.result else { return }
        let (workload, rows) = (load.workload, rows(of: load, named: load.workload.name))
        let mix = workload.workload.mix == nil ? nil : workload.mix
        record.turn(to: workload, named: workload.name)
        meter.add(rows[0], result, writeSeconds: workload.readers == 0 ? result.writeSeconds(of: mix) : nil)
        record.add(rows: rows.dropFirst())
    }

    func begin(_ workload: WorkloadPlan, _ note: String, loop: ScenarioResult.Loop = .closed) -> LiveCounters {
        // Reading a topic has no warm-up.
        if workload.isProfiled {
            meter.profile(
                afterSeconds: workload.workload.reads ? 0 : plan.warmupSeconds, windowSeconds: plan.writeSeconds)
        }
        let live = begin(workload.name, note, seconds: plan.loadSeconds, loop: loop)
        guard plan.isOneSteadyLoad else {
            record.beginWindow()
            return live
        }
        meter.begin(live, writing: workload.writtenKind, warmupSeconds: plan.warmupSeconds)
        return live
    }

    /// - Parameter seconds: how long the load will run.
    func prepare(_ workload: WorkloadPlan, seconds: Double) throws(LoadGenError) -> PreparedLoad {
        guard workload.workload.mix != nil else { return .topics(try createTopics(workload)) }
        var keys = try keyPlan(of: workload)
        if target.foreignEndpoints.count > 1 { try keys.requireOneStore(codec) }
        keys.route.connections = workload.connections
        var clients = try clients(of: workload, keys, seconds: seconds)
        if plan.dataSet != nil {
            for index in clients.indices { clients[index].adoptInitialKeys() }
        } else if workload.isPreloaded {
            try load(&clients, of: workload, keys)
        }
        for index in clients.indices { try clients[index].start(workload.mix, workload.distribution) }
        keys.giveUpSeconds = workload.giveUpSeconds
        return .keys(keys, clients, title: title(of: workload, keys))
    }

    /// With `--page-cache cold`, keeps the prepared keys out of the page cache until the caller stops it.
    func evictPages(for workload: WorkloadPlan) throws(LoadGenError) -> PageEviction? {
        guard workload.workload.mix != nil, workload.pageCache == .cold else { return nil }
        try awaitQuietStores()
        return PageEviction(tablesBelow: target.cluster?.nodes.map(\.dataFolder) ?? [])
    }

    /// Waits until the compactions that the preparation has caused no longer change the stores, or for a minute.
    func awaitQuietStores() throws(LoadGenError) {
        var before: [Double] = []
        for _ in 0..<60 {
            let debts = target.scrape().compactMap { MetricsPage($0).value("strata_store_compaction_debt_bytes") }
            if exchange(&before, with: debts) == debts { return }
            try Interruption.check()
            MonotonicClock.sleep(seconds: 1)
        }
    }

    /// Adds the checks of what the clients read, and keeps what they wrote for the verification.
    func finish(_ load: PreparedLoad, of workload: WorkloadPlan) {
        switch load {
        case .topics(let load):
            // Only acks=quorum promises that records survive a restart of all nodes.
            if load.plan.acks == .quorum { written.add(load) }
        case .keys(_, let clients, _):
            written.add(clients.map(\.ledger))
            if workload.mix.insert > 0 {
                let ranOut = clients.contains(where: \.ranOut)
                record.check(
                    "enough_new_keys", passed: !ranOut,
                    detail: ranOut
                        ? "the keys for inserts were used up and old ones overwritten; use a shorter --duration"
                        : "every insert wrote a new key")
            }
            record.checkValues(workload.name, clients.map(\.findings))
        }
    }

    // MARK: topics

    private func createTopics(_ workload: WorkloadPlan) throws(LoadGenError) -> TopicLoad {
        var ingest = ingestPlan(workload)
        if let topic = workload.existingTopic {
            progress.say("the records stay in \(topic.debugDescription), and are not read back")
            (ingest.topic, ingest.isExisting) = (topic, true)
        } else {
            try written.cover(topicsOf: ingest)
            if ingest.topicCount > 100 { progress.say("making \(ingest.topicCount) topics, which may take minutes") }
        }
        return try TopicLoad(ingest)
    }

    private func ingestPlan(_ workload: WorkloadPlan) -> IngestPlan {
        var ingest = topicPlan(
            "run", partitions: plan.partitions, warmupSeconds: plan.warmupSeconds, seconds: plan.writeSeconds)
        ingest.client = target.foreign == .kafka ? .foreignKafka : workload.wireProtocol == .kafka ? .kafka : .grpc
        (ingest.topicCount, ingest.shape, ingest.acks) = (workload.topics, workload.shape, workload.acks)
        (ingest.replicas, ingest.settings) = (workload.replicas.map(UInt32.init), workload.settings)
        (ingest.readers, ingest.giveUpSeconds) = (workload.readers, workload.giveUpSeconds)
        let isPaced = workload.rate != nil || plan.rates != nil
        ingest.batchesInFlight =
            isPaced ? IngestPlan.batchesInFlightPaced : max(plan.clients / plan.partitions / workload.topics, 1)
        ingest.batchesInFlightInAll = workload.batchesInFlight
        return ingest
    }

    private func transact(_ transact: TransactPlan, of workload: WorkloadPlan) throws(LoadGenError) {
        let (ingest, producers) = (ingestPlan(workload), plan.clients)
        if ingest.client != .grpc { try DescriptorLimit.require(connections: producers * (plan.partitions + 1)) }
        try written.cover(topicsOf: ingest)
        try Blocking.run { try await ingest.createTopics() }
        let load = TransactLoad(transact, ingest: ingest, producers: producers)
        let (result, rows) = try load.run(live: begin(workload, "closed loop"))
        written.add(load)
        meter.add(rows[0], result)
        record.add(rows: rows.dropFirst())
        if !Interruption.isRequested { record.checkThresholds(workload.thresholds, of: rows) }
    }

    private func readTopic(_ workload: WorkloadPlan) throws(LoadGenError) {
        var load = try createTopics(workload)
        let filling = begin("fill", "the topic that will be read", seconds: plan.warmupSeconds + plan.writeSeconds)
        record.checkPreparation(try load.run(live: filling), of: "records")
        finish(.topics(load), of: workload)
        try meetOthers()
        if workload.pageCache == .cold {
            for node in target.cluster?.nodes ?? [] { PageCache.evict(below: node.dataFolder, syncing: true) }
        }
        let isBacklog = workload.workload == .backlog
        let reads = ReadScenarioPlan(
            ingest: load.plan, form: isBacklog ? .batches : .records,
            secondsMax: isBacklog ? Self.preparationSecondsMax : plan.writeSeconds, consumers: workload.connections)
        let live = begin(workload, "what was written, from its beginning")
        var result = try Blocking.run { try await ReadScenario.run(reads, live: live) }
        (result.scenario, result.load) = (workload.name, workload.name)
        record.turn(to: workload, named: workload.name)
        meter.add(result)
    }

    // MARK: keys

    /// Plans a load on the nodes of `--send-to`.
    private func keyPlan(of workload: WorkloadPlan) throws(LoadGenError) -> KeyValuePlan {
        let leader = try leaderPlan(plan.writeSeconds, by: workload.wireProtocol)
        guard workload.receivers != .leader else { return leader }
        var all = try target.keyRoute(workload.wireProtocol)
        guard workload.receivers == .followers else { return keyValuePlan(all, "all nodes", plan.writeSeconds) }
        let leading = leader.route.firstEndpoints.map { leader.route.endpoints[$0] }
        all.endpoints.removeAll(where: leading.contains)
        guard !all.endpoints.isEmpty else { throw .cluster("no follower was found, so --send-to can't reach one") }
        return keyValuePlan(all, "the followers", plan.writeSeconds)
    }

    private func title(of workload: WorkloadPlan, _ target: KeyValuePlan) -> String {
        let parts = workload.distribution == .uniform ? "" : " in each thread's part"
        let shared = workload.connections.map { " on \(NumberText.counted($0, "connection"))" } ?? ""
        let scans = workload.mix.scan > 0 ? "; scans of 1 to \(workload.scanLength) keys" : ""
        let expiry = workload.expirySeconds > 0 ? "; keys expire after \(workload.expirySeconds) s" : ""
        let content = workload.payload.map { $0.text + ", " } ?? ""
        let size = codec.keyBytes > KeyValueCodec.keySizes.lowerBound ? " of \(codec.keyBytes) B" : ""
        return "\(workload.mix.text) over \(target.route.language.name)\(shared) to \(target.target); "
            + "\(NumberText.grouped(UInt64(workload.keys))) keys\(size), \(workload.distribution.text)\(parts); "
            + "values of \(codec.sizes.sizeText), \(content)those read are checked" + scans + expiry
            + (workload.pageCache == .cold ? "; not in the page cache" : "")
    }

    /// New keys that each thread may write.
    static func insertCapacity(_ workload: WorkloadPlan, seconds: Double, threads: Int) -> UInt32 {
        guard workload.mix.insert > 0 else { return 0 }
        // The warm-up of a changing rate may be faster than its mean.
        let perSecond =
            max(workload.rate ?? operationsPerSecondMax, workload.rateProfile?.firstPerSecond ?? 0)
            * workload.mix.insert / 100
        let due = perSecond * seconds / Double(threads)
        let capacityMax = Double(KeyValueCodec.firstOfferedKey - workload.keys) / Double(threads)
        return UInt32(min(due * (1 + spareKeys.share) + spareKeys.count, capacityMax))
    }

    /// The clients of each thread. The number of initial keys is rounded down to a multiple of the number of threads.
    /// - Parameter seconds: how long the clients may insert new keys.
    func clients(of workload: WorkloadPlan, _ target: KeyValuePlan, seconds: Double) throws(LoadGenError)
        -> [MixedClients]
    {
        let shares = target.shares
        let capacity = Self.insertCapacity(workload, seconds: seconds, threads: shares.count)
        let keys = workload.keys / UInt32(shares.count)
        let count = (keys + capacity) * UInt32(shares.count)
        try written.cover { ($0.written, $0.keyBytes) = (count, codec.keyBytes) }
        written.cover(ifForeign: .keys(count: count))
        return shares.enumerated().map { index, clients in
            let first = (keys + capacity) * UInt32(index)
            var mixed = MixedClients(
                codec: codec, keys: first..<first + keys, capacity: capacity, clients: clients, seed: plan.seed)
            (mixed.expirySeconds, mixed.scanLength) = (workload.expirySeconds, workload.scanLength)
            return mixed
        }
    }

    /// Writes the initial keys.
    func load(_ clients: inout [MixedClients], of workload: WorkloadPlan, _ target: KeyValuePlan) throws(LoadGenError) {
        var loading = target
        (loading.warmupSeconds, loading.windowSeconds) = (0, Self.preparationSecondsMax)
        loading.silenceSeconds = 2 * loading.giveUpSeconds
        // A few clients would not write many keys in time.
        let needed = min(Int(workload.keys) / Self.initialKeysPerClient, SuitePlan.clientsUsual)
        (loading.clients, loading.threads) = (max(target.clients, needed), clients.count)
        for (index, share) in loading.shares.enumerated() { clients[index].resize(clients: share.count) }
        defer { for (index, share) in target.shares.enumerated() { clients[index].resize(clients: share.count) } }
        let live = begin("load", "\(NumberText.grouped(UInt64(workload.keys))) keys", seconds: 5)
        let result = try loading.run(&clients, live: live)
        if let error = result.firstError, result.all.completed == 0 {
            throw .cluster("no key could be written: \(error)")
        }
        guard result.all.counts.error == 0 else {
            throw .cluster(
                "the servers refused \(NumberText.grouped(result.all.counts.error)) of the "
                    + "\(NumberText.grouped(UInt64(workload.keys))) keys that the workload reads: "
                    + (result.firstError ?? "no reason is known"))
        }
        record.checkPreparation(result, of: "keys")
        guard clients.allSatisfy(\.isExhausted) else {
            throw .cluster("the keys could not be written in \(NumberText.fixed(loading.windowSeconds, 0)) s")
        }
    }
}
