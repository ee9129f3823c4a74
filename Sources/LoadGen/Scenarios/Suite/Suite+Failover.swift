// Runs the failover trials and checks what clients saw. An external cluster only gets leadership transfers.
package import LabCluster
import LabKit
package import LoadCore

extension Suite {
    /// Disturbs nodes again and again, and checks what clients saw meanwhile.
    package func failover(_ cluster: EmbeddedCluster) throws(LoadGenError) {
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
        recordLog = records
        let verdict = try Blocking.run {
            try await counting.value
            return try await sessions.verdict(endpoints: endpoints)
        }
        progress.say(verdict.line)
        report.checks += verdict.checks
        judge(recorder.history)
        watchNodes()
        try conclude(outcome, of: scenario)
    }

    /// Repeatedly transfers key-value leadership in an external cluster.
    package func failover(_ cluster: RunningCluster) throws(LoadGenError) {
        let keys = failoverPlan.keys
        try footprint?.cover { $0.offeredEnd = keys.upperBound }
        let members = try TransferringCluster(cluster)
        let leader = members.leader()?.index
        defer {
            if let leader, let problem = members.handBack(to: leader) {
                progress.say("\(members.names[leader]) does not lead the keys again: \(problem)")
            }
        }
        var scenario = failoverScenario(members)
        var outcome = try scenario.run(progress: progress)
        outcome.result.cost = costs.lap()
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
        let live = LiveCounters()
        progress.begin(
            "failover",
            "\(plan.fault.rawValue) of \(plan.fault.victim) ×\(plan.trials) under "
                + "\(NumberText.rate(failoverPlan.writesPerSecond)) writes/s",
            seconds: Double(plan.trials) * (plan.settleSeconds + 2), live: live, loop: .open)
        // In an embedded cluster nodes restart and the checkers add load, so the cost of a write stays unknown.
        if target.running != nil { costs.begin(live) }
        return FailoverScenario(failoverPlan, cluster: cluster, codec: codec, live: live)
    }

    private func conclude(_ outcome: FailoverOutcome, of scenario: FailoverScenario) throws(LoadGenError) {
        ledgers.append(outcome.ledger)
        guard !outcome.failover.trials.isEmpty else {
            guard plan.kind != .failover else { throw scenario.tooSlow }
            return report.checks.append(Check("failover_rate", passed: false, detail: "\(scenario.tooSlow)"))
        }
        report.scenarios.append(outcome.result)
        report.failover = outcome.failover
        if let rate = outcome.result.offeredPerSecond, rate < FailoverPlan.writesPerSecondUsual {
            let detail = "the machine is too busy or too slow for 1 000 writes/s, so it got \(NumberText.rate(rate))"
            report.checks.append(Check("failover_rate", passed: false, detail: detail, voidsRun: false))
        }
        report.checks.append(
            Check(
                "failover_gap_measured", passed: !outcome.failover.isCensored,
                detail: "a gap that outlasts its trial is only a lower bound"))
        if plan.fault.leavesNodeTalking {
            let trials = outcome.failover.trials
            let unmoved = trials.count { $0.replacedSeconds == nil }
            report.checks.append(
                Check(
                    "leader_replaced", passed: unmoved == 0,
                    detail: "\(unmoved) of \(trials.count) disturbed leaders stayed in office", voidsRun: false))
        }
        report.checks.append(
            Check(
                "failover_errors", passed: outcome.result.counts.error == 0,
                detail: outcome.firstError ?? "no write was refused for good", voidsRun: false))
        report.checks.append(
            Check(
                "generator_on_time", passed: outcome.latenessSeconds <= Suite.latenessSecondsMax,
                detail: "open-loop writes began p99 \(NumberText.milliseconds(outcome.latenessSeconds)) ms late",
                voidsRun: false))
    }
}
