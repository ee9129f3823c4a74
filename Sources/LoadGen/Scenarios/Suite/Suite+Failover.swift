// Runs the failover trials and checks what clients saw. An external cluster only gets leadership transfers.
import LabCluster
import LabKit
import LoadCore

extension Suite {
    private static let latenessSecondsMax: Double = 0.005

    /// Disturbs nodes again and again, and checks what clients saw meanwhile.
    func failover(_ cluster: EmbeddedCluster) throws(LoadGenError) {
        var scenario = failoverScenario(cluster)
        // A comparison needs only the gaps.
        if plan.isSample { return try conclude(try scenario.run(progress: progress), of: scenario) }
        let recorder = HistoryRecorder(prefix: "history-\(codec.tagText)")
        let (endpoints, seed) = (target.grpcEndpoints, plan.seed)
        let clients = Task { try await recorder.run(endpoints: endpoints, seed: seed) }
        defer { recorder.stop() }
        let sessions = SessionWorkload(prefix: "sessions-\(codec.tagText)")
        let counting = Task { try await sessions.run(endpoints: endpoints) }
        defer { sessions.stop() }
        let records = recordLogWorkload(seconds: Double(plan.trials) * FailoverScenario.trialSecondsMax)
        let writing = Task { try await records.run(endpoints: endpoints) }
        defer { records.stop() }
        let outcome = try scenario.run(progress: progress)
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
                progress.say("\(members.names[leader]) does not lead the keys again: \(problem)")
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
        // On a slow machine, a third of what the run's writes reached leaves time for the checkers.
        if let reached = report.scenarios.first(where: { $0.scenario == "kv_write" })?.operationsPerSecond {
            failover.writesPerSecond = min(failover.writesPerSecond, max(50, (reached / 3).rounded()))
        }
        return failover
    }

    private func failoverScenario(_ cluster: any DisturbableCluster) -> FailoverScenario {
        let live = begin(
            "failover",
            "\(plan.fault.rawValue) of \(plan.fault.victim) ×\(plan.trials) under "
                + "\(NumberText.rate(failoverPlan.writesPerSecond)) writes/s",
            seconds: Double(plan.trials) * (plan.settleSeconds + 2), loop: .open)
        // In an embedded cluster nodes restart and the checkers add load, so the cost of a write stays unknown.
        if target.running != nil { meter.begin(live) }
        return FailoverScenario(failoverPlan, cluster: cluster, codec: codec, live: live)
    }

    private func conclude(_ outcome: FailoverOutcome, of scenario: FailoverScenario) throws(LoadGenError) {
        written.add([outcome.ledger])
        guard !outcome.failover.trials.isEmpty else {
            guard plan.kind != .failover else { throw scenario.tooSlow }
            return record.check("failover_rate", passed: false, detail: "\(scenario.tooSlow)")
        }
        record.add(rows: [outcome.result])
        record.attach(outcome.failover, as: \.failover)
        if let rate = outcome.result.offeredPerSecond, rate < FailoverPlan.writesPerSecondUsual {
            let detail = "the machine is too busy or too slow for 1 000 writes/s, so it got \(NumberText.rate(rate))"
            record.warn("failover_rate", detail: detail)
        }
        record.check(
            "failover_gap_measured", passed: !outcome.failover.isCensored,
            detail: "a gap that outlasts its trial is only a lower bound")
        if plan.fault.leavesNodeTalking {
            let trials = outcome.failover.trials
            let unmoved = trials.count { $0.replacedSeconds == nil }
            record.warn(
                "leader_replaced", unless: unmoved == 0,
                detail: "\(unmoved) of \(trials.count) disturbed leaders stayed in office")
        }
        record.warn(
            "failover_errors", unless: outcome.result.counts.error == 0,
            detail: outcome.firstError ?? "no write was refused for good")
        record.warn(
            "generator_on_time", unless: outcome.latenessSeconds <= Suite.latenessSecondsMax,
            detail: "open-loop writes began p99 \(NumberText.milliseconds(outcome.latenessSeconds)) ms late")
    }
}
