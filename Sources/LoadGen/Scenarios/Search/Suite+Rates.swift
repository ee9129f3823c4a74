// `LoadGen search` and `LoadGen sweep`: one offered rate after another on the same cluster. What was acknowledged is
// read back afterwards.
import LabCluster
import LabKit
import LoadCore

extension Suite {
    /// The generator's lateness distorts a result if it exceeds both this fraction of the p99 and a millisecond.
    private static let lagShareMax = 0.1
    private static let lagSecondsMax = 0.001
    /// Rates between the last that was sustained and the first that was not.
    private static let stepsAroundKnee = 3

    /// Loads the cluster at the rates of a plan and judges each.
    func measureRates(_ plan: RatePlan) throws(LoadGenError) {
        report.curve = RateCurve(workload: plan.name, objective: plan.objective.description)
        switch plan.workload {
        case .keyValueWrite where !target.respEndpoints.isEmpty:
            let live: LiveCounters = begin(plan)
            // Followers would only forward.
            let endpoints = try target.keyLeader().map { [$0] } ?? target.respEndpoints
            var load = KeyValueRateLoad(endpoints: endpoints, codec: codec, plan: plan, footprint: footprint)
            defer {
                ledgers += load.ledgers
                say(load.firstError)
            }
            try measureRates(plan) { rate, seconds throws(LoadGenError) in
                try load.offer(rate, windowSeconds: seconds, live: live)
            }
        case .keyValueWrite, .keyMix:
            return try measureMix(plan)
        case .produce, .deliver:
            let live: LiveCounters = begin(plan)
            let load = BatchRateLoad(batchPlan(plan), plan: plan)
            try Blocking.run { try await load.createTopic() }
            defer {
                ingest = (load.ingest, load.ledgers)
                say(load.firstError)
            }
            try measureRates(plan) { rate, seconds throws(LoadGenError) in
                try Blocking.run { try await load.offer(rate, windowSeconds: seconds, live: live) }
            }
        }
        let isDelivery: Bool = plan.workload == .deliver
        guard !plan.workload.isAboutKeys else {
            return conclude(plan, "put", "SET over RESP, each key once", clients: KeyValueRateLoad.connections)
        }
        let readers: String = plan.readers > 1 ? "\(plan.readers) readers have it" : "a reader has it"
        conclude(
            plan, isDelivery ? "produce to consume" : "produce",
            "batches of \(plan.recordsPerBatch), \(isDelivery ? "until \(readers)" : "acks=quorum")",
            clients: self.plan.partitions)
    }

    private func begin(_ plan: RatePlan) -> LiveCounters {
        let live: LiveCounters = LiveCounters()
        progress.begin(
            plan.isSearch ? "search" : "sweep", "\(plan.name) under \(plan.objective), Poisson arrivals",
            seconds: plan.expectedSeconds, live: live, loop: .open)
        costs.begin(live)
        return live
    }

    /// Writes the keys once, and offers the mix on them at each rate.
    private func measureMix(_ plan: RatePlan) throws(LoadGenError) {
        var workload: WorkloadPlan = WorkloadPlan(workload: plan.named ?? .keyWrite)
        workload.mix = workload.workload.mix ?? workload.mix
        workload.distribution = workload.workload.distribution
        var keys: KeyValuePlan = try leaderPlan(plan.windowSeconds)
        keys.warmupSeconds = plan.warmupSeconds
        keys.giveUpSeconds = plan.giveUpSeconds
        var clients: [MixedClients] = try writeKeys(workload, keys, seconds: 2 * plan.expectedSeconds)
        let live: LiveCounters = begin(plan)
        var firstError: String?
        try measureRates(plan) { rate, seconds throws(LoadGenError) in
            keys.windowSeconds = seconds
            let outcomes: [ClosedLoopOutcome<MixedClients>] = try mix(clients, keys, rate: rate, live: live)
            clients = outcomes.map(\.workload)
            firstError = firstError ?? outcomes.lazy.compactMap(\.firstError).first
            return RateTrial(rate, outcomes)
        }
        say(firstError)
        conclude(plan, "mixed", title(of: workload, keys), clients: keys.clients)
        check(clients, of: workload)
    }

    private func say(_ firstError: String?) {
        if let firstError { progress.say("the first error: \(firstError)") }
    }

    private func batchPlan(_ plan: RatePlan) -> IngestPlan {
        var ingest = IngestPlan(
            endpoints: target.grpcEndpoints, topic: "rates-\(codec.tagText)",
            partitions: UInt32(self.plan.partitions), warmupSeconds: plan.warmupSeconds,
            windowSeconds: plan.windowSeconds, seed: codec.seed, timestamp: started.milliseconds)
        ingest.recordsPerBatch = plan.recordsPerBatch
        ingest.batchesInFlight = RatePlan.batchesInFlight
        return ingest
    }

    private typealias Offer = (_ rate: Double, _ seconds: Double) throws(LoadGenError) -> RateTrial

    private func measureRates(_ plan: RatePlan, _ offer: Offer) throws(LoadGenError) {
        if plan.isSearch { return try search(plan, offer) }
        for rate in plan.rates { _ = try measure(rate, plan.windowSeconds, plan, offer) }
        guard plan.rates.isEmpty else { return }
        var (rate, good) = (plan.firstRate, 0.0)
        while rate <= RateSearch.rateMax, try measure(rate, plan.windowSeconds, plan, offer).isSustained {
            good = rate
            rate *= 2
        }
        guard good > 0 else { return }
        for step in 1...Self.stepsAroundKnee {
            let between = good + (rate - good) * Double(step) / Double(Self.stepsAroundKnee + 1)
            _ = try measure(RateSearch.rounded(between), plan.windowSeconds, plan, offer)
        }
    }

    private func search(_ plan: RatePlan, _ offer: Offer) throws(LoadGenError) {
        var search = RateSearch(from: plan.firstRate)
        while true {
            switch search.next {
            case .probe(let rate):
                search.record(isSustained: try measure(rate, plan.windowSeconds, plan, offer).isSustained)
            case .confirm(let rate):
                let debt = plan.workload.isAboutKeys ? target.compactionDebt() : nil
                let point = try measure(rate, plan.windowSeconds * RatePlan.confirmationFactor, plan, offer)
                if point.isSustained { report.curve?.sustained = point }
                if point.isSustained, let debt, let after = target.compactionDebt() {
                    report.checks.append(CompactionDebt.check(before: debt, after: after))
                }
                search.record(isSustained: point.isSustained)
            case .done: return
            }
        }
    }

    private func measure(
        _ rate: Double, _ seconds: Double, _ plan: RatePlan, _ offer: Offer
    ) throws(LoadGenError) -> RatePoint {
        try target.cluster?.checkAlive()
        var point = try offer(rate, seconds).point(plan.objective)
        point.cost = costs.lap()
        report.curve?.points.append(point)
        let p99 = point.response.value(at: 0.99) ?? point.response.maximum
        progress.say(
            "\(NumberText.rate(rate))/s  \(point.isSustained ? "ok" : "FAILS")  p99 \(NumberText.milliseconds(p99)) ms"
                + point.misses.map { "  · \($0)" }.joined())
        return point
    }

    /// Adds the sustained rate or the knee to the report, with its checks.
    private func conclude(_ plan: RatePlan, _ operation: String, _ title: String, clients: Int) {
        let answer = plan.isSearch ? report.curve?.sustained : report.curve?.knee
        if let answer {
            if !plan.thresholds.isEmpty { checkThresholds(plan.thresholds, of: answer) }
        } else {
            addThresholdCheck(misses: ["no rate keeps \(plan.objective)"])
        }
        guard let answer else { return }
        report.scenarios.append(
            ScenarioResult(
                answer, scenario: "\(plan.name)_\(plan.isSearch ? "sustained" : "knee")",
                operation: operation,
                title: title + ", Poisson arrivals; "
                    + "\(plan.isSearch ? "highest rate that keeps" : "knee, under") \(plan.objective)",
                clients: clients,
                operationBytes: plan.workload.isAboutKeys ? KeyValueCodec.keyBytes + codec.valueBytes : 100))
        checkLateness(of: answer)
    }

    /// Adds a check that `point` meets the user's thresholds.
    func checkThresholds(_ thresholds: [Objective], of point: RatePoint) {
        addThresholdCheck(misses: thresholds.flatMap { $0.misses(of: point) })
    }

    private func addThresholdCheck(misses: [String]) {
        report.checks.append(
            Check(
                Check.threshold, passed: misses.isEmpty,
                detail: misses.isEmpty ? "all thresholds are kept" : misses.joined(separator: "; "), voidsRun: false))
    }

    /// Whether the generator itself was in time.
    func checkLateness(of point: RatePoint) {
        let p99 = point.response.value(at: 0.99) ?? point.response.maximum
        report.checks.append(
            Check(
                "generator_on_time",
                passed: point.latenessP99Seconds <= max(Self.lagSecondsMax, Self.lagShareMax * p99),
                detail: "operations began p99 \(NumberText.milliseconds(point.latenessP99Seconds)) ms late, which is "
                    + "part of their response time: the true rate may be higher", voidsRun: false))
    }
}
