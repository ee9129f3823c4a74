// `LoadGen search` and `LoadGen sweep`: one offered rate after another on the same cluster. Each trial runs the whole
// scenario, with that rate for its first load. What was acknowledged is read back afterwards.
import LabCluster
import LabKit
import LoadCore

extension Suite {
    /// Rates between the last that was sustained and the first that was not.
    private static let stepsAroundKnee = 3

    /// Loads the cluster at the rates of a plan and judges each.
    func measureRates(_ rates: RatePlan, of workload: WorkloadPlan) throws(LoadGenError) {
        let name = workload.name
        // The loads beside the first must meet their thresholds at each rate.
        let limits = plan.besides.compactMap(\.workload).flatMap { load in
            load.thresholds.flatMap { $0.text.split(separator: ",") }.map { "\(load.name):\($0)" }
        }
        let objective = ([rates.objective.description] + limits).joined(separator: ",")
        record.attach(RateCurve(workload: name, objective: objective), as: \.curve)
        let seconds = rates.expectedTrials * (plan.warmupSeconds + plan.writeSeconds)
        try formTeam()
        var unpaced = workload
        unpaced.rate = nil
        var loads = try prepareLoads(first: unpaced, seconds: 2 * seconds)
        let eviction = try evictPages(for: workload)
        defer { eviction?.stop() }
        try meetOthers()
        let live = begin(
            rates.isSearch ? "search" : "sweep", "\(name) under \(rates.objective), Poisson arrivals", seconds: seconds,
            loop: .open)
        meter.begin(live)
        // The last trial of each rate, as the rows of each load.
        var rows: [Double: [[ScenarioResult]]] = [:]
        var firstError: String?
        var clientChecks: [Double: Check] = [:]
        var bottlenecks: [Double: Bottleneck] = [:]
        try measureRates(rates) { rate, seconds throws(LoadGenError) in
            meter.beginWindow(warmupSeconds: plan.warmupSeconds)
            let share = rate / Double(team?.count ?? 1)
            let failure = try offer(&loads, rate: share, seconds: seconds, live: live)
            guard failure == nil, let result = loads[0].result else { throw failure ?? .interrupted }
            firstError = firstError ?? result.firstError
            clientChecks[rate] = result.clientCheck(rate: share)
            let row = "\(name)_\(rates.isSearch ? "sustained" : "knee")"
            let all = loads.map { self.rows(of: $0, named: $0.suite === self ? row : $0.workload.name) }
            rows[rate] = all
            bottlenecks[rate] = meter.endWindow(clients: all[0][0].clients, lacksClients: clientChecks[rate] != nil)
            record.add(CheckTable.connections(of: name, unconnected: result.unconnected, firstError: result.firstError))
            let trials = try collect(Trial(point: RateTrial(offeredPerSecond: share, result.all).point(), rows: all))
            return try LoadGenError.wrapping(Self.judge(trials, at: rate, by: rates.objective, loads))
        }
        if let firstError { progress.say("the first error: \(firstError)") }
        // The lowest rate that failed bounds the answer. Far higher ones are beyond the server anyway.
        let last = Dictionary((report.curve?.points ?? []).map { ($0.offeredPerSecond, $0.isSustained) }) { $1 }
        let failed = last.filter { !$0.value }.keys.min()
        for rate in rows.keys { rows[rate]?[0][0].bottleneck = failed.flatMap { bottlenecks[$0] } }
        if let rate = failed, var check = clientChecks[rate] {
            check.detail = "at \(NumberText.rate(rate))/s, \(check.detail)"
            record.add(check)
        }
        conclude(rates, of: loads.map(\.workload), rows: rows, bound: failed, firstError: firstError)
        for load in loads { load.suite.finish(load.data, of: load.workload) }
    }

    /// What one generator has measured at one rate.
    private struct Trial: Codable {
        /// Its misses say only whether this generator kept its rate.
        let point: RatePoint
        /// Those of each load.
        let rows: [[ScenarioResult]]
    }

    /// Judges the total of all generators. The loads beside the first must meet their thresholds.
    private static func judge(_ trials: [Trial], at rate: Double, by objective: Objective, _ loads: [ReadyLoad])
        throws(LabError) -> RatePoint
    {
        var point = trials[0].point
        if trials.count > 1 { point = try RunMerge.point(trials.map(\.point)) }
        point.offeredPerSecond = rate
        point.misses = objective.misses(of: point) + (trials.first { !$0.point.isSustained }?.point.misses ?? [])
        for (place, load) in loads.enumerated().dropFirst() {
            let rows = try RunMerge.rows(trials.map { $0.rows[place] })
            point.misses += RunRecord.misses(load.workload.thresholds, of: rows).map { "\(load.workload.name): \($0)" }
        }
        return point
    }

    private typealias Offer = (_ rate: Double, _ seconds: Double) throws(LoadGenError) -> RatePoint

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
            var point = try offer(rate, seconds)
            if self.plan.isOneSteadyLoad, team == nil { point.cost = meter.lap() }
            record.add(point: point)
        }
        guard let point = report.curve?.points.last else { throw .failed("a rate was measured and not recorded") }
        let p99 = point.response.value(at: 0.99)
        let tail = "\(p99 == nil ? "max" : "p99") \(NumberText.milliseconds(p99 ?? point.response.maximum)) ms"
        progress.say(
            "\(NumberText.rate(rate))/s  \(point.isSustained ? "ok" : "FAILS")  \(tail)"
                + point.misses.map { "  · \($0)" }.joined())
        return point
    }

    /// Adds the sustained rate or the knee to the report, with its checks.
    /// - Parameter bound: the lowest rate that failed. If noise made it fail, the answer is too low.
    private func conclude(
        _ rates: RatePlan, of loads: [WorkloadPlan], rows: [Double: [[ScenarioResult]]], bound: Double?,
        firstError: String?
    ) {
        guard let answer = rates.isSearch ? report.curve?.sustained : report.curve?.knee,
            let all = rows[answer.offeredPerSecond]
        else { return record.addThresholdCheck(misses: ["no rate meets \(report.curve?.objective ?? "")"]) }
        var rows = all[0]
        rows[0].title += "; \(rates.isSearch ? "highest rate that meets" : "knee, under") \(rates.objective)"
        rows[0].cost = answer.cost
        // Released results of a search of writes have the operation `put`.
        if loads[0].mix == KeyValueMix(update: 100) { rows[0].operation = "put" }
        record.turn(to: loads[0], named: rows[0].scenario)
        let failed = report.curve?.points.last { $0.offeredPerSecond == bound }
        var evidence = RowEvidence(rows[0])
        evidence.row.noise = WindowNoise.worst(of: [answer.noise, failed?.noise].compactMap(\.self))
        (evidence.purpose, evidence.pace) = (.objective, answer)
        if answer.counts.error + answer.counts.unknown > 0 { evidence.firstError = firstError }
        record.add(load: evidence)
        record.add(rows: rows.dropFirst())
        for (load, rows) in zip(loads, all).dropFirst() where !rows.isEmpty {
            record.turn(to: load, named: load.name)
            record.add(load: RowEvidence(rows[0]))
            record.add(rows: rows.dropFirst())
        }
    }
}
