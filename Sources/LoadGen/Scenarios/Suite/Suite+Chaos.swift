// Chaos: runs writes, records, contended registers, transactions, leases, watches, locks and reads of a counter under
// seeded faults. Then checks that all nodes have the same state, that the histories are consistent, and that nothing
// was lost.
import Base
import Foundation
import LabCluster
import LabKit
import LoadCore

extension Suite {
    fileprivate static let chaosWritesPerSecond = 300.0
    private static let chaosPartitions: Int = 2
    private static let chaosRecordsPerBatch = 20
    fileprivate static let chaosRecordsPerSecond: Double = 1000
    /// Keys are reserved for this much extra time, because the last fault may outlast the planned duration.
    private static let chaosDrainSeconds = 60.0
    /// Extra time for the replicas of a compacted topic to finish its last round of cleaning.
    private static let chaosCleaningSeconds: Double = 30

    /// Disturbs a running cluster under load. The recorded histories are judged even when the cluster did not recover.
    func chaos(_ cluster: EmbeddedCluster) throws(LoadGenError) {
        let live = begin("chaos", "faults of seed \(plan.seed) under load", seconds: plan.chaosSeconds, loop: .open)
        record.beginWindow()
        let faults = Nemesis.possible(plan.chaosFaults, on: cluster)
        try explain(plan.chaosFaults.subtracting(faults), remaining: faults)
        let load = ChaosLoad(self, cluster: cluster, live: live)
        var nemesis = Nemesis(
            cluster: cluster, seed: plan.seed, faults: faults, runSeconds: plan.chaosSeconds, progress: progress)
        var failure: LoadGenError?
        let started = MonotonicClock.now()
        do throws(LoadGenError) {
            try nemesis.run(until: started + UInt64(plan.chaosSeconds * 1e9))
        } catch {
            failure = error
        }
        var result = ChaosResult(seed: plan.seed)
        result.events = FaultSpan.events(
            nemesis.spans, acknowledged: load.acknowledged(since: started), started: started,
            observedUntil: MonotonicClock.now())
        for span in nemesis.spans {
            let fault = "\(span.fault.rawValue) of \(span.nodes.joined(separator: "+"))"
            progress.recorder.note(fault: fault, from: span.from, until: span.until)
        }
        record.attach(result, as: \.chaos)
        record.add(checks: result.checks)
        if failure != nil { cluster.keepData() }
        load.readOrder.stop()
        load.keyspace.stop(settling: failure == nil)
        load.locks?.stop(settling: failure == nil)
        do throws(LoadGenError) {
            try load.finish(into: self, started)
        } catch {
            failure = failure ?? error
        }
        watchNodes()
        record.judge(load.registers.history)
        save(load.registers.history, in: cluster)
        judge(load.keyspace.history, faults: nemesis.spans, in: cluster)
        if let locks = load.locks { judge(locks, in: cluster) }
        judge(load.readOrder.verdict(faults: nemesis.spans), in: cluster)
        if let failure {
            // The cluster failed, so the records can't be read back.
            record.judge(load.records.verdictSoFar)
            if let chain = load.chain { record.judge(chain.verdict) }
            throw failure
        }
        written.add(load.records)
        if let chain = load.chain { written.add(chain) }
        try converge(cluster)
    }

    /// Reports the unsupported faults and the reason. Throws if no fault remains.
    private func explain(_ impossible: Set<ChaosFault>, remaining: Set<ChaosFault>) throws(LoadGenError) {
        let words = impossible.map(\.rawValue).sorted().joined(separator: ", ")
        let why = "clock faults need a C compiler (cc); delayed and broken links need --network proxy"
        guard !remaining.isEmpty else { throw LoadGenError.usage("\(words) can't be done here: \(why)") }
        if !impossible.isEmpty { progress.say("chaos without \(words): \(why)") }
    }

    func chaosWrites(_ endpoints: [SocketAddress]) -> OfferedWrites {
        let first = FailoverScenario.firstKey
        let keys = UInt32(Self.chaosWritesPerSecond * (plan.chaosSeconds + Self.chaosDrainSeconds))
        return OfferedWrites(
            endpoints, connections: 8, perSecond: Self.chaosWritesPerSecond, keys: first..<first + keys, codec: codec)
    }

    var chaosRecords: IngestPlan {
        var plan = topicPlan("chaos", partitions: Self.chaosPartitions, warmupSeconds: 0, seconds: plan.chaosSeconds)
        (plan.shape.records, plan.batchesInFlight) = (Suite.chaosRecordsPerBatch, IngestPlan.batchesInFlightPaced)
        return plan
    }

    /// Writes the history as tab-separated values beside the servers' logs. It is kept or removed with them.
    private func save(_ history: [KeyOperation], in cluster: EmbeddedCluster) {
        var text = "# seed \(plan.seed): key, action, start, end\n"
        for operation in history {
            let end = operation.end.map(String.init) ?? "\(operation.outcome)"
            text += "\(operation.key)\t\(operation.action)\t\(operation.start)\t\(end)\n"
        }
        try? Data(text.utf8).write(to: URL(fileURLWithPath: cluster.folder + "/history.tsv"))
    }

    /// Adds the keyspace checker's verdict to the report. A history with an anomaly is kept beside the servers' logs.
    private func judge(_ recorded: KeyspaceHistory, faults: [FaultSpan], in cluster: EmbeddedCluster) {
        var history = recorded
        history.clockFaults = faults.filter(\.fault.needsFalseClock).map { $0.from...max($0.from, $0.recovered) }
        let verdict = KeyspaceChecker.check(history)
        record.judge(verdict)
        guard !verdict.isClean else { return }
        cluster.keepData()
        try? Data(history.table.utf8).write(to: URL(fileURLWithPath: cluster.folder + "/keyspace.tsv"))
    }

    /// Adds the lock checker's verdict to the report. Holdings with an anomaly are kept beside the servers' logs.
    private func judge(_ locks: LockWorkload, in cluster: EmbeddedCluster) {
        let verdict = locks.verdict
        record.judge(verdict)
        if !verdict.isConclusive, let failure = locks.lastFailure { progress.say("  the last error: \(failure)") }
        guard !verdict.isClean else { return }
        cluster.keepData()
        try? Data(locks.table.utf8).write(to: URL(fileURLWithPath: cluster.folder + "/locks.txt"))
    }

    /// Adds the verdict on the order of reads to the report. After an anomaly, the servers' logs are kept.
    private func judge(_ verdict: ReadOrderVerdict, in cluster: EmbeddedCluster) {
        record.judge(verdict)
        if !verdict.isClean { cluster.keepData() }
    }

    /// All nodes must come to the same state at the same index. A compacted partition has no hash during a round of
    /// cleaning, and equal hashes only after the same round.
    private func converge(_ cluster: EmbeddedCluster) throws(LoadGenError) {
        let seconds = Nemesis.recoverySeconds + (plan.compactsRecordLog ? Self.chaosCleaningSeconds : 0)
        let deadline = MonotonicClock.now() + UInt64(seconds * 1e9)
        var found = StateHashes()
        while MonotonicClock.now() < deadline {
            try Interruption.check()
            try cluster.checkAlive()
            found = StateHashes.ask(cluster)
            if found.agree { break }
            MonotonicClock.sleep(seconds: 0.1)
        }
        record.note(found)
        progress.say("state hashes: \(found.summary)")
        record.check("states_converged", passed: found.agree, detail: found.summary, isAboutData: found.isKnown)
        if !found.agree { cluster.keepData() }
    }
}

/// Everything that runs while the nemesis does.
final class ChaosLoad {
    let registers: HistoryRecorder
    let records: RecordLogWorkload
    let keyspace: KeyspaceWorkload
    /// Nil if the servers have no locks.
    let locks: LockWorkload?
    /// Nil without `--transactions`.
    let chain: TransactionChain?
    /// The clients of the workloads above.
    private let tasks: [Task<Void, any Error>]
    let readOrder: ReadOrderWorkload
    private let writes: OfferedWrites
    private var writesThread: LoopThread<OfferedWrites.Outcome>?
    private var ingestThread: LoopThread<(TopicLoad, LoopResult)>?

    init(_ suite: Suite, cluster: EmbeddedCluster, live: LiveCounters) {
        let (endpoints, probes, tag) = (suite.target.grpcEndpoints, cluster.nodes.map(\.probe), suite.codec.tagText)
        let (seed, seconds) = (suite.plan.seed, suite.plan.chaosSeconds)
        let hasOrder = suite.report.identity.engine != "hashlog"
        let obstacle = LockWorkload.obstacle(on: probes, hasOrder: hasOrder)
        if let obstacle { suite.progress.say("chaos without locks: \(obstacle)") }
        registers = HistoryRecorder(prefix: "register-\(tag)")
        records = suite.recordLogWorkload(seconds: seconds)
        chain = suite.plan.hasTransactions ? TransactionChain(endpoints, tag: tag, seed: seed, seconds: seconds) : nil
        locks = obstacle == nil ? LockWorkload(prefix: "locks-\(tag)/", seconds: seconds) : nil
        keyspace = KeyspaceWorkload(
            nodes: probes, prefix: "keyspace-\(tag)/", seed: seed, seconds: seconds, hasOrder: hasOrder)
        tasks = [
            Task { [registers] in try await registers.run(endpoints: endpoints, seed: seed) },
            Task { [records] in try await records.run(endpoints: endpoints) },
            Task { [keyspace] in try await keyspace.run() },
            Task { [locks] in try await locks?.run(endpoints: endpoints) },
            Task { [chain] in try await chain?.run() },
        ]
        readOrder = ReadOrderWorkload(key: "rising-\(tag)", on: cluster)
        writes = suite.chaosWrites(cluster.respEndpoints)
        let (plan, control) = (suite.chaosRecords, LoopControl())
        ingestThread = LoopThread(control) {
            var load = try TopicLoad(plan)
            let result = try load.run(rate: Suite.chaosRecordsPerSecond, control: control, live: LiveCounters())
            return (load, result)
        }
        writesThread = writes.start(live: live)
    }

    /// When writes were acknowledged.
    func acknowledged(since time: UInt64) -> [UInt64] { writes.control.acknowledgements(since: time).map(\.completed) }

    /// Stops the load and adds its ledgers and results to `suite`. The caller has stopped `keyspace` and `locks`.
    func finish(into suite: Suite, _ started: UInt64) throws(LoadGenError) {
        registers.stop()
        records.stop()
        chain?.stop()
        guard let puts = writesThread.take(), let batches = ingestThread.take() else { return }
        writes.control.stop()
        let seconds = MonotonicClock.seconds(from: started, to: MonotonicClock.now())
        // Both threads must end, whichever fails.
        let ingested: Result<(TopicLoad, LoopResult), LoadGenError>
        do throws(LoadGenError) { ingested = .success(try batches.finish()) } catch { ingested = .failure(error) }
        let written = try puts.finish()
        suite.written.add([written.ledger])
        for task in tasks { try Blocking.run { try await task.value } }
        let title = "SET over RESP to all nodes under faults; latency from the intended start, retries included"
        suite.record.add(rows: [writes.row(written, scenario: "chaos", title: title, seconds: seconds)])
        let (load, result) = try ingested.get()
        suite.written.add(load)
        suite.record.add(rows: [load.row(result.all, scenario: "chaos_ingest", rate: Suite.chaosRecordsPerSecond)])
    }
}
