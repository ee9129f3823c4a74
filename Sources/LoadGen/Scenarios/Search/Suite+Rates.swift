// `LoadGen search` and `LoadGen sweep`: one offered rate after another on the same cluster. What was acknowledged is
// read back afterwards.
import LabCluster
import LabKit
import LoadCore

extension Suite {
    /// Rates between the last that was sustained and the first that was not.
    private static let stepsAroundKnee = 3

    /// Loads the cluster at the rates of a plan and judges each.
    func measureRates(_ rates: RatePlan, of workload: WorkloadPlan) throws(LoadGenError) {
        let name = workload.workload.row
        record.attach(RateCurve(workload: name, objective: rates.objective.description), as: \.curve)
        let seconds = rates.expectedTrials * (plan.warmupSeconds + plan.writeSeconds)
        var unpaced = workload
        unpaced.rate = nil
        var load = try prepare(unpaced, seconds: 2 * seconds)
        let eviction = try evictPages(for: workload)
        defer { eviction?.stop() }
        let live = begin(
            rates.isSearch ? "search" : "sweep", "\(name) under \(rates.objective), Poisson arrivals", seconds: seconds,
            loop: .open)
        meter.begin(live)
        // The last trial of each rate, as rows.
        var rows: [Double: [ScenarioResult]] = [:]
        var firstError: String?
        var clientChecks: [Double: Check] = [:]
        var bottlenecks: [Double: Bottleneck] = [:]
        try measureRates(rates) { rate, seconds throws(LoadGenError) in
            meter.beginWindow(warmupSeconds: plan.warmupSeconds)
            let result = try load.run(rate: rate, seconds: seconds, live: live)
            firstError = firstError ?? result.firstError
            clientChecks[rate] = result.clientCheck(rate: rate)
            let row = "\(name)_\(rates.isSearch ? "sustained" : "knee")"
            rows[rate] = load.rows(result, named: row, of: workload, rate: rate)
            bottlenecks[rate] = rows[rate]?.first.flatMap {
                meter.endWindow(clients: $0.clients, lacksClients: clientChecks[rate] != nil)
            }
            record.add(CheckTable.connections(of: name, unconnected: result.unconnected, firstError: result.firstError))
            return RateTrial(offeredPerSecond: rate, result.all)
        }
        if let firstError { progress.say("the first error: \(firstError)") }
        // The lowest rate that failed bounds the answer. Far higher ones are beyond the server anyway.
        let last = Dictionary((report.curve?.points ?? []).map { ($0.offeredPerSecond, $0.isSustained) }) { $1 }
        let failed = last.filter { !$0.value }.keys.min()
        for rate in rows.keys { rows[rate]?[0].bottleneck = failed.flatMap { bottlenecks[$0] } }
        if let rate = failed, var check = clientChecks[rate] {
            check.detail = "at \(NumberText.rate(rate))/s, \(check.detail)"
            record.add(check)
        }
        conclude(rates, of: workload, rows: rows, bound: failed, firstError: firstError)
        finish(load, of: workload)
    }

    private typealias Offer = (_ rate: Double, _ seconds: Double) throws(LoadGenError) -> RateTrial

    private func measureRates(_ plan: RatePlan, _ offer: Offer) throws(LoadGenError) {
        if plan.isSearch { return try search(plan, offer) }
        for rate in plan.rates { _ = try measure(rate, self.plan.writeSeconds, plan, offer) }
        guard plan.rates.isEmpty else { return }
        var (rate, good) = (plan.firstRate, 0.0)
        while rate <= RateSearch.rateMax, try measure(rate, self.plan.writeSeconds, plan, offer).isSustained {
            good = rate
            rate *= 2
        }
        guard good > 0 else { return }
        for step in 1...Self.stepsAroundKnee {
            let between = good + (rate - good) * Double(step) / Double(Self.stepsAroundKnee + 1)
            _ = try measure(RateSearch.rounded(between), self.plan.writeSeconds, plan, offer)
        }
    }

    private func search(_ plan: RatePlan, _ offer: Offer) throws(LoadGenError) {
        var search = RateSearch(from: plan.firstRate)
        while true {
            switch search.next {
            case .probe(let rate):
                search.record(isSustained: try measure(rate, self.plan.writeSeconds, plan, offer).isSustained)
            case .confirm(let rate):
                let debt = self.plan.workload?.workload.mix != nil ? target.compactionDebt() : nil
                let point = try measure(rate, self.plan.writeSeconds * RatePlan.confirmationFactor, plan, offer)
                if point.isSustained { record.note(sustained: point) }
                if point.isSustained, let debt, let after = target.compactionDebt() {
                    record.add(CompactionDebt.check(before: debt, after: after))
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
        try measureUndisturbed { () throws(LoadGenError) in
            record.beginWindow()
            var point = try offer(rate, seconds).point(plan.objective)
            point.cost = meter.lap()
            record.add(point: point)
        }
        guard let point = report.curve?.points.last else { throw .failed("a rate was measured and not recorded") }
        let p99 = point.response.value(at: 0.99) ?? point.response.maximum
        progress.say(
            "\(NumberText.rate(rate))/s  \(point.isSustained ? "ok" : "FAILS")  p99 \(NumberText.milliseconds(p99)) ms"
                + point.misses.map { "  · \($0)" }.joined())
        return point
    }

    /// Adds the sustained rate or the knee to the report, with its checks.
    /// - Parameter bound: the lowest rate that failed. If noise made it fail, the answer is too low.
    private func conclude(
        _ rates: RatePlan, of workload: WorkloadPlan, rows: [Double: [ScenarioResult]], bound: Double?,
        firstError: String?
    ) {
        guard let answer = rates.isSearch ? report.curve?.sustained : report.curve?.knee,
            var rows = rows[answer.offeredPerSecond]
        else { return record.addThresholdCheck(misses: ["no rate meets \(rates.objective)"]) }
        rows[0].title += "; \(rates.isSearch ? "highest rate that meets" : "knee, under") \(rates.objective)"
        rows[0].cost = answer.cost
        // Released results of a search of writes have the operation `put`.
        if workload.mix == KeyValueMix(update: 100) { rows[0].operation = "put" }
        record.checkThresholds(workload.thresholds, of: rows)
        let failed = report.curve?.points.last { $0.offeredPerSecond == bound }
        var evidence = RowEvidence(rows[0])
        evidence.row.noise = WindowNoise.worst(of: [answer.noise, failed?.noise].compactMap(\.self))
        (evidence.purpose, evidence.pace) = (.objective, answer)
        if answer.counts.error + answer.counts.unknown > 0 { evidence.firstError = firstError }
        record.add(load: evidence)
        record.add(rows: rows.dropFirst())
    }
}
