// Failover: open-loop writes to all nodes while the leader is repeatedly killed, paused or cut off. Measures the time
// without any acknowledgement, and records the acknowledged writes for later verification.
import Base
import LabCluster
import LabKit
import LoadCore

struct FailoverPlan: Sendable {
    var fault = LeaderFault.kill
    var trials: Int
    var writesPerSecond = FailoverPlan.writesPerSecondUsual
    /// Undisturbed load before each fault.
    var settleSeconds: Double
    /// Service must be back within this, and a restarted node must have caught up within this.
    var recoverySeconds = 20.0
    var seed: UInt64
    var connectionsPerEndpoint = OfferedWrites.connectionsUsual
    /// The number of earlier rounds of the same trials. This round does not touch their keys.
    var round: UInt32 = 0

    static let writesPerSecondUsual: Double = 1000

    /// The keys reserved for the writes.
    var keys: Range<UInt32> {
        let count = UInt32(writesPerSecond * (Double(trials) + 1) * FailoverScenario.trialSecondsMax)
        let first = FailoverScenario.firstKey + round * count
        return first..<first + count
    }
}

struct FailoverOutcome: Sendable {
    var result: ScenarioResult
    var failover: FailoverResult
    var ledger: KeyValueLedger
    /// 99th percentile of the generator's own lateness, in seconds.
    var latenessSeconds: Double
    var firstError: String?
}

/// Runs the trials on the calling thread, which must be the one that may start processes.
struct FailoverScenario {
    private let plan: FailoverPlan
    private let cluster: any DisturbableCluster
    private let codec: KeyValueCodec
    private let live: LiveCounters
    private let writes: OfferedWrites
    /// Whether any fault was injected.
    private var hasStruck: Bool = false
    private var random: SeededRandom

    /// Keys of failover runs begin here, above those of the write scenario.
    static let firstKey: UInt32 = 1 << 24
    /// The seconds per trial for which keys are set aside. Trials are not cut off at this time.
    static let trialSecondsMax = 60.0
    private static let restoredShare = 0.95
    private static let restoredSeconds = 0.25
    /// Time limit for replacing a leader that keeps running during its fault.
    private static let replacedSecondsMax = 10.0

    init(_ plan: FailoverPlan, cluster: any DisturbableCluster, codec: KeyValueCodec, live: LiveCounters) {
        self.plan = plan
        self.cluster = cluster
        self.codec = codec
        self.live = live
        random = SeededRandom(seed: plan.seed, stream: 77)
        var writes = OfferedWrites(
            cluster.respEndpoints, connections: plan.connectionsPerEndpoint, perSecond: plan.writesPerSecond,
            keys: plan.keys, codec: codec)
        writes.loop.onInterruption = .endWindow
        self.writes = writes
    }

    mutating func run(progress: Progress) throws(LoadGenError) -> FailoverOutcome {
        let started = MonotonicClock.now()
        let load = writes.start(live: live)
        var trials: [FailoverResult.Trial] = []
        var failure: LoadGenError?
        do throws(LoadGenError) {
            for number in 1...plan.trials {
                let trial = try self.trial(number, recorder: progress.recorder)
                trials.append(trial)
                progress.say(line(trial))
            }
        } catch {
            failure = error
        }
        let loaded = try load.finish()
        let seconds = MonotonicClock.seconds(from: started, to: MonotonicClock.now())
        // A cluster that answers, but too slowly, has no trials. What it acknowledged is still read back.
        if failure == .interrupted, !trials.isEmpty { return outcome(loaded, trials, seconds) }
        if let failure, hasStruck || failure != tooSlow || loaded.result.all.completed == 0 { throw failure }
        return outcome(loaded, trials, seconds)
    }

    private mutating func trial(
        _ number: Int, recorder: SeriesRecorder
    ) throws(LoadGenError) -> FailoverResult.Trial {
        let leader = try settle()
        let isRestart = plan.fault == .rollingRestart
        let victim = isRestart ? (number - 1) % cluster.names.count : leader.index
        let name = cluster.names[victim]
        // Wait 0 to 100 ms, so the fault falls anywhere between two heartbeats (Ongaro and Ousterhout, ATC 2014, §9.3).
        MonotonicClock.sleep(seconds: Double(random.below(1000)) / 10_000)
        let before = live.counts
        let others = cluster.probes.indices.filter { $0 != victim }.map { cluster.probes[$0] }
        let watch = LeadershipWatch(others, leader: leader.report.leader)
        defer { _ = watch.stop(struck: 0) }
        hasStruck = true
        let struck = try cluster.inject(plan.fault, at: victim)
        let replaced = plan.fault.leavesNodeTalking ? try waitForSuccessor(of: victim, since: struck) : nil
        var caughtUp = isRestart ? try bringBack(victim, struck: struck, recorder) : nil
        try waitForService(
            since: isRestart ? MonotonicClock.now() : struck, seconds: FailoverScenario.restoredSeconds)
        let observed = MonotonicClock.now()
        let phases = watch.stop(struck: struck)
        let successor = cluster.leader().map { cluster.names[$0.index] } ?? "nobody"
        let since = struck - min(struck, 1_000_000_000)
        let acknowledged = writes.control.acknowledgements(since: since)
        let timeline = AcknowledgementTimeline(acknowledged.map(\.completed))
        let gap = timeline.gap(afterFaultAt: struck, observedUntil: observed)
        let first = acknowledged.filter { $0.due >= struck }.map(\.completed).min()
        if !isRestart { caughtUp = try bringBack(victim, struck: struck, recorder) }
        let after = live.counts
        var trial = FailoverResult.Trial(
            trial: number, victim: name, successor: successor, gapSeconds: gap.seconds,
            censored: gap.isCensored, firstSuccessSeconds: first.map { MonotonicClock.seconds(from: struck, to: $0) },
            caughtUpSeconds: caughtUp,
            counts: OperationCounts(
                ok: after.ok - before.ok, error: after.error - before.error, unknown: after.unknown - before.unknown,
                retries: after.retries - before.retries))
        trial.replacedSeconds = replaced
        trial.timeline = timeline.around(gap, faultAt: struck, observed: min(since, gap.start)...observed)
        (trial.detectedSeconds, trial.electedSeconds, trial.committedSeconds) = phases
        trial.elections = cluster.leader().map { $0.report.term - min($0.report.term, leader.report.term) }
        return trial
    }

    /// Waits for undisturbed service and returns the leader. Starts again if an election or a late answer hides it.
    private func settle() throws(LoadGenError) -> (index: Int, report: NodeReport) {
        let deadline = MonotonicClock.now() + UInt64(plan.recoverySeconds * 1e9)
        repeat {
            try waitForService(since: MonotonicClock.now(), seconds: plan.settleSeconds)
            if let leader = cluster.leader() { return leader }
        } while MonotonicClock.now() < deadline
        throw LoadGenError.cluster("no node leads, so there is no leader to disturb\n" + cluster.logTails())
    }

    /// Undoes the fault and waits until the node has caught up.
    /// - Returns: seconds that it took.
    private func bringBack(
        _ victim: Int, struck: UInt64, _ recorder: SeriesRecorder
    ) throws(LoadGenError) -> Double {
        let name = cluster.names[victim]
        try cluster.undo(plan.fault, at: victim)
        recorder.note(fault: "\(plan.fault.rawValue) of \(name)", from: struck, until: MonotonicClock.now())
        recorder.watch(cluster.processes)
        if let seconds = try cluster.waitUntilCaughtUp(victim, seconds: plan.recoverySeconds) { return seconds }
        throw LoadGenError.cluster(
            "\(name) did not catch up within \(NumberText.fixed(plan.recoverySeconds, 0)) s of its return\n"
                + cluster.logTails())
    }

    /// Waits until another node leads.
    /// - Returns: seconds since the fault; nil when nobody took over in time.
    private func waitForSuccessor(of index: Int, since: UInt64) throws(LoadGenError) -> Double? {
        let deadline = since + UInt64(FailoverScenario.replacedSecondsMax * 1e9)
        while MonotonicClock.now() < deadline {
            try Interruption.check()
            if let leader = cluster.leader(), leader.index != index {
                return MonotonicClock.seconds(from: since, to: MonotonicClock.now())
            }
            MonotonicClock.sleep(seconds: 0.005)
        }
        return nil
    }

    /// Waits until writes due after `since` are acknowledged at 95 % of the offered rate over a span of `seconds`.
    private func waitForService(since: UInt64, seconds: Double) throws(LoadGenError) {
        let span = UInt64(seconds * 1e9)
        let passed = MonotonicClock.seconds(from: since, to: MonotonicClock.now())
        let isServing = try cluster.wait(seconds: max(0, plan.recoverySeconds + seconds - passed), every: 0.005) {
            let now = MonotonicClock.now()
            guard now >= since + span else { return false }
            let recent = writes.control.acknowledgements(since: now - span).count { $0.due >= since }
            return Double(recent) >= plan.writesPerSecond * seconds * FailoverScenario.restoredShare
        }
        if isServing { return }
        guard hasStruck else { throw tooSlow }
        throw LoadGenError.cluster(
            "writes did not come back to \(NumberText.rate(plan.writesPerSecond))/s within "
                + "\(NumberText.fixed(plan.recoverySeconds, 0)) s\n" + cluster.logTails())
    }

    var tooSlow: LoadGenError {
        .cluster(
            "even without a fault the cluster does not sustain \(NumberText.rate(plan.writesPerSecond)) writes/s: the "
                + "machine is too busy or too slow (see doctor)")
    }

    private func outcome(
        _ loop: OfferedWrites.Outcome, _ trials: [FailoverResult.Trial], _ seconds: Double
    ) -> FailoverOutcome {
        let title =
            "SET over RESP to all nodes, \(codec.sizes.sizeText) values, \(plan.fault.victim) \(plan.fault.deed) "
            + "\(trials.count) times; latency from the intended start, retries included"
        return FailoverOutcome(
            result: writes.row(loop, scenario: "failover", title: title, seconds: seconds),
            failover: FailoverResult(
                fault: plan.fault.rawValue, offeredPerSecond: plan.writesPerSecond, trials: trials),
            ledger: loop.ledger, latenessSeconds: Double(loop.result.all.lateness.value(at: 0.99)) / 1e9,
            firstError: loop.result.firstError)
    }

    private func line(_ trial: FailoverResult.Trial) -> String {
        "failover \(trial.trial)/\(plan.trials): \(trial.victim) \(plan.fault.deed), \(trial.successor) leads, "
            + "write gap "
            + "\(trial.censored ? "≥ " : "")\(NumberText.milliseconds(trial.gapSeconds)) ms"
            + (trial.phases.map {
                ": " + $0.map { "\($0.name) \(NumberText.milliseconds($0.seconds))" }.joined(separator: ", ")
            }
                ?? "")
            + (trial.replacedSeconds.map { ", replaced after \(NumberText.milliseconds($0)) ms" } ?? "")
    }
}
