// Runs the failover trials and checks what clients saw. An external cluster only gets leadership transfers.
import LabCluster
import LabKit
import LoadCore

extension Suite {
    private static let latenessSecondsMax: Double = 0.005

    /// Restarting nodes always delay the generator. That delay counts as scatter, unless it is a large part of the
    /// longest gap.
    static func isOnTime(latenessSeconds: Double, gapSeconds: Double) -> Bool {
        latenessSeconds <= max(latenessSecondsMax, gapSeconds / 4)
    }

    /// Disturbs nodes again and again, and checks what clients saw meanwhile.
    func failover(_ cluster: EmbeddedCluster) throws(LoadGenError) {
        var rounds: UInt32 = 0
        try measureUndisturbed { () throws(LoadGenError) in
            try failover(cluster, round: rounds)
            rounds += 1
        }
    }

    /// Each round has keys and a topic of its own, and the checkers judge all rounds.
    private func failover(_ cluster: EmbeddedCluster, round: UInt32) throws(LoadGenError) {
        var scenario = failoverScenario(cluster, round: round)
        let tag = round == 0 ? codec.tagText : "\(round)-\(codec.tagText)"
        // A comparison needs only the gaps.
        if plan.isSample { return try conclude(try scenario.run(progress: progress), of: scenario) }
        let recorder = HistoryRecorder(prefix: "history-\(tag)")
        let (endpoints, seed) = (target.grpcEndpoints, plan.seed)
        let clients = Task { try await recorder.run(endpoints: endpoints, seed: seed) }
        defer { recorder.stop() }
        let sessions = SessionWorkload(prefix: "sessions-\(tag)")
        let counting = Task { try await sessions.run(endpoints: endpoints) }
        defer { sessions.stop() }
        let records = recordLogWorkload(seconds: Double(plan.trials) * FailoverScenario.trialSecondsMax, tag: tag)
        let writing = Task { try await records.run(endpoints: endpoints) }
        defer { records.stop() }
        let outcome = try scenario.run(progress: progress)
        record.endWindow()
        // The finished trials are kept. The checkers would need a healthy cluster.
        guard !Interruption.isRequested else { return try conclude(outcome, of: scenario) }
        recorder.stop()
        sessions.stop()
        records.stop()
        try Blocking.run { try await clients.value }
        try Blocking.run { try await writing.value }
        written.add(records)
        let verdict = try Blocking.run {
            try await counting.value
            return try await sessions.verdict(endpoints: endpoints)
        }
        progress.say(verdict.line)
        record.add(checks: verdict.checks)
        record.judge(recorder.history)
        watchNodes()
        try conclude(outcome, of: scenario)
    }

    /// Repeatedly transfers key-value leadership in an external cluster.
    func failover(_ cluster: RunningCluster) throws(LoadGenError) {
        let keys = failoverPlan.keys
        try written.cover { $0.offeredEnd = keys.upperBound }
        let members = try TransferringCluster(cluster)
        let leader = members.leader()?.index
        defer {
            if let leader, let problem = members.handBack(to: leader) {
                progress.say("\(members.names[leader]) did not get the leadership of the keys back: \(problem)")
            }
        }
        var scenario = failoverScenario(members)
        var outcome = try scenario.run(progress: progress)
        outcome.result.cost = meter.lap()
        try conclude(outcome, of: scenario)
    }

    private var failoverPlan: FailoverPlan {
        var failover = FailoverPlan(
            fault: plan.fault, trials: plan.trials, settleSeconds: plan.settleSeconds, seed: plan.seed,
            connectionsPerEndpoint: plan.failoverConnections)
        // On a slow machine, offer only a third of the rate that kv_write reached. That leaves time for the checkers.
        if let reached = report.scenarios.first(where: { $0.scenario == "kv_write" })?.operationsPerSecond {
            failover.writesPerSecond = min(failover.writesPerSecond, max(50, (reached / 3).rounded()))
        }
        return failover
    }

    private func failoverScenario(_ cluster: any DisturbableCluster, round: UInt32 = 0) -> FailoverScenario {
        let live = begin(
            "failover",
            "\(plan.fault.rawValue) of \(plan.fault.victim) ×\(plan.trials) under "
                + "\(NumberText.rate(failoverPlan.writesPerSecond)) writes/s",
            seconds: Double(plan.trials) * (plan.settleSeconds + 2), loop: .open)
        // In an embedded cluster nodes restart and the checkers add load, so the cost of a write stays unknown.
        if target.running != nil { meter.begin(live) } else { record.beginWindow() }
        var failover = failoverPlan
        failover.round = round
        return FailoverScenario(failover, cluster: cluster, codec: codec, live: live)
    }

    private func conclude(_ outcome: FailoverOutcome, of scenario: FailoverScenario) throws(LoadGenError) {
        written.add([outcome.ledger])
        guard !outcome.failover.trials.isEmpty else {
            guard plan.kind != .failover else { throw scenario.tooSlow }
            return record.add(
                Check("failover_rate", passed: false, detail: "\(scenario.tooSlow)").concerning(["failover"]))
        }
        let (gaps, lateness) = (outcome.failover.gaps, outcome.latenessSeconds)
        var row = outcome.result
        if let shortest = gaps.minimum, let longest = gaps.maximum, longest > 0 {
            row.scatter = min(1, max((longest - shortest) / 2, lateness) / longest)
        }
        record.add(rows: [row])
        record.attach(outcome.failover, as: \.failover)
        if let rate = outcome.result.offeredPerSecond, rate < FailoverPlan.writesPerSecondUsual {
            let detail =
                "the machine is too busy or too slow for 1 000 writes/s, so the rate was \(NumberText.rate(rate))"
            record.add(Check("failover_rate", passed: false, detail: detail, voidsRun: false).concerning(["failover"]))
        }
        let bound = "a gap that outlasts its trial is only a lower bound"
        record.add(
            Check("failover_gap_measured", passed: !outcome.failover.isCensored, detail: bound).concerning(["failover"])
        )
        if plan.fault.leavesNodeTalking {
            let trials = outcome.failover.trials
            let unmoved = trials.count { $0.replacedSeconds == nil }
            record.warn(
                "leader_replaced", unless: unmoved == 0,
                detail: "\(unmoved) of \(trials.count) disturbed leaders were not replaced")
        }
        record.warn(
            "failover_errors", unless: outcome.result.counts.error == 0,
            detail: outcome.firstError ?? "no write failed after its retries")
        let isOnTime = Suite.isOnTime(latenessSeconds: lateness, gapSeconds: gaps.maximum ?? 0)
        let detail = "open-loop writes began p99 \(NumberText.milliseconds(lateness)) ms late"
        record.add(
            Check("generator_on_time", passed: isOnTime, detail: detail, voidsRun: false).concerning(["failover"]))
    }
}
