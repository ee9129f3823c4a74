// `LoadGen run`: one workload on the same loops as the suites, the search and the sweep, and its row. What was
// acknowledged is read back afterwards, except records that were produced without acks=quorum.
import Base
import LabCluster
import LabKit
package import LoadCore

extension Suite {
    /// Time limit for preloading keys or reading a topic to its end.
    private static let preparationSecondsMax = 600.0
    /// The rate assumed when reserving insert keys for a closed loop. Each key takes 8 bytes in the ledger.
    private static let operationsPerSecondMax = 100_000.0
    /// Extra keys per thread, because random arrivals may exceed the average.
    private static let spareKeys = (share: 0.1, count: 1000.0)

    /// Measures the workload of a plan.
    package func measure(_ workload: WorkloadPlan) throws(LoadGenError) {
        if workload.generators > 1 { return try measure(workload, by: workload.generators) }
        if workload.workload.mix != nil { return try mixKeys(workload) }
        if workload.workload.reads { return try readTopic(workload) }
        try meetOthers()
        let ingest = batchPlan(workload)
        guard let rate = workload.rate else { return try produce(ingest, workload) }
        let isRead = workload.workload.needsRate
        var offered = try RatePlan.single(isRead ? .deliver : .produce, rate, of: ingest)
        offered.readers = workload.readers
        let until = workload.readers > 1 ? "\(workload.readers) readers have it" : "a reader has it"
        let title =
            "\(ingest.title); \(ingest.partitions) partitions, Poisson arrivals; latency is from when a batch is due "
            + "until " + (isRead ? until : "it is acknowledged")
        let live = begin(workload, "\(NumberText.rate(rate)) records/s", loop: .open)
        let load = BatchRateLoad(ingest, plan: offered)
        let point = try offer(rate, load, offered, live: live)
        if ingest.acks == .quorum { self.ingest = (ingest, load.ledgers) }
        let result = ScenarioResult(
            point, scenario: workload.workload.row, operation: isRead ? "produce to consume" : "produce", title: title,
            clients: Int(ingest.partitions), operationBytes: ingest.recordBytes)
        conclude(workload, result, load.firstError, point)
    }

    private func begin(_ workload: WorkloadPlan, _ note: String, loop: ScenarioResult.Loop = .closed) -> LiveCounters {
        let live = LiveCounters()
        progress.begin(
            workload.workload.row, note, seconds: plan.warmupSeconds + plan.writeSeconds, live: live, loop: loop)
        costs.begin(live)
        return live
    }

    /// Adds the row and its checks to the report.
    private func conclude(
        _ workload: WorkloadPlan, _ result: ScenarioResult, _ firstError: String?, _ point: RatePoint? = nil
    ) {
        add(result, firstError)
        if let point {
            report.checks.append(
                Check(
                    "rate_reached", passed: point.misses.isEmpty,
                    detail: point.misses.isEmpty
                        ? "what was due was done, and no queue grew" : point.misses.joined(separator: "; "),
                    voidsRun: false))
            checkLateness(of: point)
        }
        if !workload.thresholds.isEmpty { checkThresholds(workload.thresholds, of: point ?? RatePoint(result)) }
    }

    // MARK: topics

    private func batchPlan(_ workload: WorkloadPlan) -> IngestPlan {
        var ingest = IngestPlan(
            endpoints: target.grpcEndpoints, topic: "run-\(codec.tagText)", partitions: UInt32(plan.partitions),
            warmupSeconds: plan.warmupSeconds, windowSeconds: plan.writeSeconds, seed: codec.seed,
            timestamp: started.milliseconds)
        ingest.scenario = workload.workload.row
        ingest.recordBytes = workload.recordBytes
        ingest.recordsPerBatch = workload.recordsPerBatch
        ingest.acks = workload.acks
        ingest.batchesInFlight =
            workload.rate == nil ? max(plan.clients / plan.partitions, 1) : RatePlan.batchesInFlight
        return ingest
    }

    private func produce(_ ingest: IngestPlan, _ workload: WorkloadPlan) throws(LoadGenError) {
        let live = begin(workload, "batches of \(ingest.recordsPerBatch), acks=\(ingest.acks.rawValue)")
        let outcome = try Blocking.run { try await IngestScenario.run(ingest, live: live) }
        // Only acks=quorum promises that records survive a restart of all nodes.
        if ingest.acks == .quorum { self.ingest = (ingest, outcome.ledgers) }
        conclude(workload, outcome.result, outcome.firstError)
    }

    private func readTopic(_ workload: WorkloadPlan) throws(LoadGenError) {
        let ingest = batchPlan(workload)
        let filling = LiveCounters()
        progress.begin(
            "fill", "the topic that is read then", seconds: ingest.warmupSeconds + ingest.windowSeconds, live: filling)
        let written = try Blocking.run { try await IngestScenario.run(ingest, live: filling) }
        self.ingest = (ingest, written.ledgers)
        if let error = written.firstError { progress.say("the first error: \(error)") }
        try meetOthers()
        let isBacklog = workload.workload == .backlog
        let reads = ReadScenarioPlan(
            endpoints: target.grpcEndpoints, topic: ingest.topic, partitions: ingest.partitions,
            recordBytes: ingest.recordBytes, form: isBacklog ? .batches : .records,
            secondsMax: isBacklog ? Self.preparationSecondsMax : plan.writeSeconds)
        let live = begin(workload, "what was written, from its beginning")
        var result = try Blocking.run { try await ReadScenario.run(reads, live: live) }
        result.scenario = workload.workload.row
        conclude(workload, result, nil)
    }

    // MARK: keys

    private func mixKeys(_ workload: WorkloadPlan) throws(LoadGenError) {
        let target = try leaderPlan(plan.writeSeconds)
        let clients = try writeKeys(workload, target, seconds: plan.warmupSeconds + plan.writeSeconds)
        try meetOthers()
        let note =
            NumberText.counted(plan.clients, "client")
            + (workload.rate.map { ", \(NumberText.rate($0))/s" } ?? ", closed loop")
        let live = begin(workload, note, loop: workload.rate == nil ? .closed : .open)
        let outcomes: [ClosedLoopOutcome<MixedClients>] = try mix(clients, target, rate: workload.rate, live: live)
        let title: String = self.title(of: workload, target)
        let (row, error) = (workload.workload.row, outcomes.lazy.compactMap(\.firstError).first)
        if let rate = workload.rate {
            let point = RateTrial(rate, outcomes).point()
            let result = ScenarioResult(
                point, scenario: row, operation: "mixed", title: title, clients: plan.clients,
                operationBytes: KeyValueCodec.keyBytes + codec.valueBytes)
            conclude(workload, result, error, point)
        } else {
            conclude(workload, KeyValueScenario.result(row, "mixed", title, target, codec, outcomes), error)
        }
        check(outcomes.map(\.workload), of: workload)
    }

    /// Runs the clients of each thread for one window.
    /// - Parameter rate: of all threads together; nil for a closed loop.
    func mix(
        _ clients: [MixedClients], _ target: KeyValuePlan, rate: Double?, live: LiveCounters
    ) throws(LoadGenError) -> [ClosedLoopOutcome<MixedClients>] {
        let shares: [Range<Int>] = target.shares
        return try KeyValueScenario.run(
            zip(shares, clients).enumerated().map { index, part in
                var loop = target.loop(part.0)
                loop.pace = rate.map {
                    Pace(arrivals: .poisson(seed: codec.seed ^ UInt64(index)), perSecond: $0 / Double(shares.count))
                }
                return (loop, part.1)
            }, grpc: target.grpc, live: live)
    }

    func title(of workload: WorkloadPlan, _ target: KeyValuePlan) -> String {
        let parts: String = workload.distribution == .uniform ? "" : " in each thread's part"
        return "\(workload.mix.text) over \(target.frontEnd) to \(target.target); "
            + "\(NumberText.grouped(UInt64(workload.keys))) keys, \(workload.distribution.text)\(parts); "
            + "values of \(codec.valueBytes) B, those read are checked"
    }

    /// Adds the checks of what the clients read, and keeps what they wrote for the verification.
    func check(_ clients: [MixedClients], of workload: WorkloadPlan) {
        ledgers += clients.map(\.ledger)
        if workload.mix.insert > 0 {
            let ranOut = clients.contains(where: \.ranOut)
            report.checks.append(
                Check(
                    "enough_new_keys", passed: !ranOut,
                    detail: ranOut
                        ? "the keys for inserts were used up and old ones overwritten; use a shorter --duration"
                        : "every insert wrote a new key"))
        }
        checkValues(workload.workload.row, clients.map(\.findings))
    }

    /// New keys that each thread may write.
    static func insertRoom(_ workload: WorkloadPlan, seconds: Double, threads: Int) -> UInt32 {
        guard workload.mix.insert > 0 else { return 0 }
        let perSecond = (workload.rate ?? operationsPerSecondMax) * Double(workload.mix.insert) / 100
        let due = perSecond * seconds / Double(threads)
        let roomMax = Double(KeyValueCodec.firstOfferedKey - workload.keys) / Double(threads)
        return UInt32(min(due * (1 + spareKeys.share) + spareKeys.count, roomMax))
    }

    /// Preloads the keys. Their number is rounded down to a multiple of the number of threads.
    /// - Parameter seconds: how long the clients may insert new keys afterwards.
    /// - Returns: the clients of each thread, which know what they wrote.
    func writeKeys(
        _ workload: WorkloadPlan, _ target: KeyValuePlan, seconds: Double
    ) throws(LoadGenError) -> [MixedClients] {
        var loading = target
        loading.warmupSeconds = 0
        loading.giveUpSeconds = nil
        loading.windowSeconds = Self.preparationSecondsMax
        let shares = loading.shares
        let room = Self.insertRoom(workload, seconds: seconds, threads: shares.count)
        let keys = workload.keys / UInt32(shares.count)
        try footprint?.cover { $0.written = (keys + room) * UInt32(shares.count) }
        let live = LiveCounters()
        progress.begin("load", "\(NumberText.grouped(UInt64(workload.keys))) keys", seconds: 5, live: live)
        let outcomes = try KeyValueScenario.run(
            shares.enumerated().map { index, clients in
                let first = (keys + room) * UInt32(index)
                return (
                    loading.loop(clients),
                    MixedClients(
                        codec: codec, keys: first..<first + keys, room: room, clients: clients, seed: plan.seed)
                )
            }, grpc: target.grpc, live: live)
        var clients = outcomes.map(\.workload)
        for index in clients.indices {
            guard clients[index].isExhausted else {
                throw .cluster("the keys could not be written in \(NumberText.fixed(loading.windowSeconds, 0)) s")
            }
            try clients[index].start(workload.mix, workload.distribution)
        }
        return clients
    }
}
