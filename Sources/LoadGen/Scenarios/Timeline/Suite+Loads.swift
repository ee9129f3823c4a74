// Runs the loads of a scenario together, each on threads of its own, while the main thread injects the faults. `run`
// does that once, and `search` once for each rate of the first load.
import Base
import LabCluster
import LabKit
import LoadCore

/// A load whose keys are written, or whose topics exist.
struct ReadyLoad {
    /// Has the load's own plan and data.
    let suite: Suite
    let workload: WorkloadPlan
    var data: PreparedLoad
    /// Of the last time that it ran. The result is nil if it was stopped before its window.
    var rate: Double?
    var result: LoopResult?
}

/// What the thread of one load does.
private struct LoadJob: Sendable {
    var data: PreparedLoad
    let name: String
    let rate: Double?
    let profile: RateProfile?
    let start: UInt64
    let seconds: Double
    var result: Result<LoopResult?, LoadGenError> = .success(nil)

    mutating func run(_ control: LoopControl, _ live: LiveCounters, onInterruption rule: InterruptionRule) {
        do throws(LoadGenError) {
            let loop = try data.run(
                rate: rate, profile: profile, seconds: seconds, control: control, onInterruption: rule, live: live)
            result = .success(loop.all.windowSeconds > 0 ? loop : nil)
        } catch {
            result = .failure(error)
            control.stop()
        }
    }

    /// Runs beside the first load, from its start.
    mutating func runBeside(_ control: LoopControl, _ progress: LoadCore.Progress) {
        while MonotonicClock.now() < start {
            guard !control.isStopping, !Interruption.isRequested else { return }
            MonotonicClock.sleep(until: min(start, MonotonicClock.now() + 20_000_000))
        }
        let live = LiveCounters()
        progress.showing(name, live, loop: rate == nil ? .closed : .open, seconds: seconds) {
            run(control, live, onInterruption: .endWindow)
        }
        // The first load reports the interruption, and keeps what it has measured.
        if case .failure(.interrupted) = result { result = .success(nil) }
    }
}

extension Suite {
    /// The main thread looks after the loads this often.
    private static let watchSeconds: Double = 0.02

    /// - Parameter seconds: how long the loads will run in all.
    func prepareLoads(first: WorkloadPlan, seconds: Double) throws(LoadGenError) -> [ReadyLoad] {
        var loads: [ReadyLoad] = []
        for (suite, whole) in zip([self] + besides, [first] + besides.compactMap(\.plan.workload)) {
            let own = whole.share(of: first.generators)
            loads.append(ReadyLoad(suite: suite, workload: own, data: try suite.prepare(own, seconds: seconds)))
        }
        return loads
    }

    /// Runs the scenario once. `rate`, `seconds` and `live` are those of the first load.
    /// - Parameter watch: called many times a second, with the time since the beginning.
    /// - Returns: the failure of a fault or of `watch`, which has ended the loads early. Their results still count.
    func offer(
        _ loads: inout [ReadyLoad], rate: Double?, seconds: Double, live: LiveCounters,
        watch: (_ seconds: Double) throws(LoadGenError) -> Void = { _ in }
    ) throws(LoadGenError) -> LoadGenError? {
        let (began, whole) = (MonotonicClock.now(), plan.warmupSeconds + seconds)
        let jobs = loads.map { load in
            let (own, start) = (load.suite.plan, load.suite.plan.start.seconds(of: whole))
            let length = own.endsWithFirst ? whole - start - own.warmupSeconds : own.writeSeconds
            return LoadJob(
                data: load.data, name: load.workload.name, rate: load.suite === self ? rate : load.workload.rate,
                profile: load.workload.rateProfile, start: began + UInt64(start * 1e9),
                seconds: load.suite === self ? seconds : length)
        }
        let (control, rule) = (LoopControl(keepsLog: false), plan.rates == nil ? InterruptionRule.endWindow : .fail)
        let thread = LoopThread(control) { [progress] in
            WorkerThread.runAll(jobs.count, name: "load") { place -> LoadJob in
                var job = jobs[place]
                if place == 0 { job.run(control, live, onInterruption: rule) } else { job.runBeside(control, progress) }
                return job
            }
        }
        var faults = FaultTimeline(of: plan, seconds: whole, on: target, progress: progress)
        if team?.place ?? 0 > 0 { faults.leaveToOthers() }
        var thresholds = ThresholdWatch(generators: team?.count ?? 1)
        for (load, job) in zip(loads, jobs) where plan.workload?.stopsEarly == true && team?.place ?? 0 == 0 {
            let from = MonotonicClock.seconds(from: began, to: job.start) + load.suite.plan.warmupSeconds
            thresholds.add(load.workload, window: from..<from + job.seconds)
        }
        var failure: LoadGenError?
        do throws(LoadGenError) {
            while !thread.hasEnded(within: Self.watchSeconds) {
                guard !control.isStopping, !Interruption.isRequested else { continue }
                let elapsed = MonotonicClock.seconds(from: began, to: MonotonicClock.now())
                try faults.advance(to: elapsed)
                try watch(elapsed)
                try workers?.check()
                try team?.checkAlive()
                if let lost = thresholds.lost(at: elapsed, progress.recorder) {
                    record.addThresholdCheck(misses: [lost])
                    progress.say("ending the run: \(lost)")
                    team?.endLoads()
                    control.stop()
                }
                if team?.isEnding == true { control.stop() }
            }
            if let fault = faults.missed, !control.isStopping, !Interruption.isRequested {
                throw .failed("the loads ended before the fault '\(fault.text)', because earlier ones took so long")
            }
            try faults.heal()
        } catch {
            failure = error
        }
        for (place, job) in try thread.finish().enumerated() {
            (loads[place].data, loads[place].rate) = (job.data, job.rate)
            loads[place].result = try job.result.get()
        }
        return failure
    }

    /// The rows of a load's last run; none if it had no window.
    func rows(of load: ReadyLoad, named name: String) -> [ScenarioResult] {
        guard let result = load.result else { return [] }
        var rows = load.data.rows(result, named: name, of: load.workload, rate: load.rate)
        if let profile = load.workload.rateProfile {
            rows[0].course = result.all.course?.course(of: profile.phases)
            rows[0].title += "; \(profile.text)"
        }
        let durability = load.suite.durability(promised: promisedDurability)
        for place in rows.indices {
            (rows[place].load, rows[place].workload) = (name, load.workload.workload.row)
            if durability != report.identity.durability { rows[place].durability = durability }
            let own = load.workload.thresholds.filter {
                $0.kind.map { "\($0)" == rows[place].operation } ?? (place == 0)
            }
            if !own.isEmpty { rows[place].thresholds = own.map(\.objective.description) }
        }
        return rows
    }
}
