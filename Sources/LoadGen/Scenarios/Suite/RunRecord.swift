// The report of a run in progress. Every row is added here, gets the noise of its window and the checks of
// `CheckTable`, and is saved at once. A killed run therefore leaves its results so far.
import Base
import LabCluster
import LabKit
import LoadCore

final class RunRecord {
    private(set) var report: RunReport {
        didSet { if report.measurements > oldValue.measurements { partial?.save(report, seconds: seconds) } }
    }
    let progress: LoadCore.Progress
    /// Returns the servers' processes, which change when nodes restart.
    let servers: () -> [Int32]
    private let plan: SuitePlan
    private let machine: any NoiseMeter
    /// Nil if no results are written.
    private var partial: PartialRun?
    private var window: Window = Window()
    /// The earlier windows of the figure that is being measured again.
    private var discarded: [String] = []
    /// The warm-up of each row that has a series of its own.
    private var warmups: [String: Double] = [:]
    private var fastestSyncSeconds: Double?
    private var hasWrites: Bool = false
    /// The load whose rows are being added.
    private var workload: WorkloadPlan?
    /// The thresholds of each load that has rows, by the name of its first row.
    private(set) var thresholds: [String: [WorkloadPlan.Threshold]] = [:]
    private let startedAt: UInt64 = MonotonicClock.now()

    /// The window that is being measured, or whose rows are being added.
    private struct Window {
        var warmupSeconds: Double?
        var hasEnded: Bool = false
        var noise: WindowNoise?
        /// The row of all operations.
        var whole: RowEvidence?
    }

    /// The operations of rows that wait for the servers' logs.
    private static let writes: Set<String> = [
        "put", "update", "insert", "modify", "delete", "produce", "produce to consume", "commit",
    ]

    init(
        _ report: RunReport, of plan: SuitePlan, on machine: any NoiseMeter, progress: LoadCore.Progress,
        partial: PartialRun?, servers: @escaping () -> [Int32]
    ) {
        (self.report, self.plan, self.machine) = (report, plan, machine)
        (self.progress, self.partial, self.servers) = (progress, partial, servers)
        workload = plan.workload
    }

    var expectsFaults: Bool { !plan.faults.isEmpty }

    /// Says that the next rows are those of this load. Its thresholds are judged at the end of the run.
    func turn(to load: WorkloadPlan, named name: String) {
        workload = load
        if !load.thresholds.isEmpty { thresholds[name] = load.thresholds }
    }

    private var seconds: Double { MonotonicClock.seconds(from: startedAt, to: MonotonicClock.now()) }

    /// Call it just before a load. Earlier noise does not count for that load.
    /// - Parameter warmupSeconds: nil for a load whose rate is not meant to be steady.
    func beginWindow(warmupSeconds: Double? = nil) {
        window = Window(warmupSeconds: warmupSeconds)
        machine.beginWindow()
    }

    /// Returns the noise of the window, which ends with the first call.
    @discardableResult func endWindow() -> WindowNoise? {
        guard !exchange(&window.hasEnded, with: true) else { return window.noise }
        window.noise = machine.endWindow()
        if !discarded.isEmpty { window.noise?.discarded = exchange(&discarded, with: []) }
        return window.noise
    }

    /// Adds the row of all operations of a window, with its checks.
    func add(load: RowEvidence) {
        let evidence = completed(load)
        window.whole = evidence
        if let seconds = window.warmupSeconds { warmups[load.row.scenario] = seconds }
        add(evidence)
    }

    /// Adds further rows of the window, with their checks. After ``add(load:)`` they are parts of that row.
    func add(rows: some Sequence<ScenarioResult>) {
        for row in rows {
            var evidence = RowEvidence(row)
            if let whole = window.whole {
                (evidence.whole, evidence.firstError, evidence.purpose) = (whole.row, whole.firstError, whole.purpose)
                evidence.row.noise = whole.row.noise
            }
            add(completed(evidence))
        }
    }

    private func add(_ evidence: RowEvidence) {
        report.add(CheckTable.findings(of: evidence))
        report.scenarios.append(evidence.row)
    }

    /// Adds the facts about a row that only the run knows: its noise, its durability and the disk.
    private func completed(_ given: RowEvidence) -> RowEvidence {
        var evidence = given
        let row = given.row
        let mixWrites = row.operation == "mixed" && workload?.writtenKind != nil
        let onlyWrites =
            mixWrites && row.reads == nil && row.replay == nil && workload?.mix.read == 0 && workload?.mix.scan == 0
        evidence.isUnknownCommand = workload?.requests?.isWrite == false
        let mayWrite =
            row.loop != .inProcess && (onlyWrites || Self.writes.contains(row.operation) || workload?.requests != nil)
        var noise = row.noise ?? endWindow()
        if given.whole == nil, !mayWrite, !mixWrites, workload?.pageCache != .cold { noise?.diskStall = nil }
        evidence.row.noise = noise
        if plan.isAboutFaults || row.scenario == "failover" { evidence.purpose = .faults }
        guard mayWrite else { return evidence }
        if !evidence.isUnknownCommand { hasWrites = true }
        evidence.durability = row.durability ?? report.identity.durability
        guard evidence.isDurable, !evidence.isUnknownCommand else { return evidence }
        // The disk may have been slow while it was probed. If a write seems faster than a sync, probe the disk again.
        let fastest = (row.response ?? row.service)?.minimum ?? .infinity
        if fastestSyncSeconds.map({ fastest < $0 }) ?? true {
            let known = [fastestSyncSeconds, report.floor?.minimumSeconds, machine.probeSync()]
            fastestSyncSeconds = known.compactMap(\.self).min()
        }
        evidence.fastestSyncSeconds = fastestSyncSeconds
        if fastestSyncSeconds != nil { evidence.fileSystem = report.environment.fileSystem }
        return evidence
    }

    func add(checks: [Check]) { report.add(checks.map(CheckFinding.judged)) }
    func add(_ check: Check?) { if let check { add(checks: [check]) } }

    /// Describes the noise that disturbed the figures added since `earlier`, if measuring them again would help.
    /// Returns nil for a window in which something else went wrong, because that must stay in the report.
    func disturbance(since earlier: RunReport) -> (text: String, leads: Bool)? {
        let news = report.checks.filter { !$0.passed && $0.check != Check.threshold && !earlier.checks.contains($0) }
        guard !news.contains(where: { $0.isFailure || $0.check == Self.judgedCheck }) else { return nil }
        let rows = report.scenarios.dropFirst(earlier.scenarios.count)
        let points = (report.curve?.points ?? []).dropFirst(earlier.curve?.points.count ?? 0)
        // A failover always leaves some outcomes unknown. In any other row they have failed a check.
        guard rows.allSatisfy({ $0.counts.error == 0 }),
            points.allSatisfy({ $0.counts.error == 0 && $0.counts.unknown == 0 })
        else { return nil }
        for row in rows {
            guard let noise = MeasuredFigure(row).severest else { continue }
            let gap = row.scenario == "failover" ? report.failover?.gaps.maximum : nil
            let p99 = row.response?.value(at: 0.99).map { "p99 \(NumberText.milliseconds($0)) ms" }
            let value =
                gap.map { "\(NumberText.milliseconds($0)) ms" } ?? p99
                ?? "\(NumberText.rate(row.operationsPerSecond))/s"
            return ("\(row.scenario) gave \(value) while \(noise.text)", report.leads(row.scenario))
        }
        guard let point = points.first, let noise = MeasuredFigure(point).severest else { return nil }
        return ("\(point.name) was \(point.isSustained ? "sustained" : "not sustained") while \(noise.text)", true)
    }

    /// Removes the results that were added since `earlier`, and measures them again. If that fails, the first result
    /// stays.
    func measureAgain(
        since earlier: RunReport, because reason: String, _ measure: () throws(LoadGenError) -> Void
    ) throws(LoadGenError) {
        let disturbed = report
        (report, discarded) = (earlier, (window.noise?.discarded ?? []) + [reason])
        defer {
            discarded = []
            if report.measurements == earlier.measurements {
                let checks = report.checks
                report = disturbed
                add(checks: checks)
            }
        }
        try measure()
    }

    func add(point: RatePoint) {
        assert(report.curve != nil, "a search attaches its curve before its first trial")
        var point = point
        point.noise = endWindow()
        if plan.workload?.writtenKind == nil, plan.workload?.pageCache != .cold { point.noise?.diskStall = nil }
        report.curve?.points.append(point)
    }

    /// Sets a section that only some runs have.
    func attach<Section>(_ section: Section, as place: WritableKeyPath<RunReport, Section?>) {
        assert(report[keyPath: place] == nil, "a run has each section once")
        report[keyPath: place] = section
    }

    func note(sustained point: RatePoint) { report.curve?.sustained = point }
    func note(_ hashes: StateHashes) { report.chaos?.hashes = hashes.byNode }

    /// Divides the servers' system calls among the operations of the last row.
    func note(systemCalls: Double) {
        guard let row = report.scenarios.indices.last, let done = report.scenarios.last?.counts.ok, done > 0 else {
            return
        }
        report.scenarios[row].cost?.kernel?.systemCalls = systemCalls / Double(done)
    }

    /// Changes the run's description of its servers, and the run's name with it.
    func identify(started: WallTime, _ change: (inout RunIdentity) -> Void) {
        change(&report.identity)
        report.nameRun(started: started)
    }

    /// Replaces this generator's results with the total of all, among which they are.
    /// - Parameter ofWorkers: the first has started the others. It alone can judge the machine and its disk.
    func merge(_ all: [RunReport], ofWorkers: Bool) throws(LoadGenError) {
        var parts = all
        for place in parts.indices.dropFirst() where ofWorkers {
            parts[place].checks.removeAll { CheckTable.isAboutMachine($0.check) }
            parts[place].unchecked = nil
            for row in parts[place].scenarios.indices { parts[place].scenarios[row].noise = nil }
        }
        // The failure of one generator ends the others too.
        let cause = parts.firstIndex { $0.state == .failed } ?? parts.firstIndex { $0.state == .aborted }
        if let cause, report.state != .failed { report.state = parts[cause].state }
        if let cause, report.failure == nil {
            report.failure = parts[cause].failure.map { "generator \(cause): \($0)" }
        }
        var total = report
        (total.scenarios, total.checks, total.unchecked) = ([], [], nil)
        try LoadGenError.wrapping(RunMerge.add(parts, to: &total))
        (total.state, total.failure) = (report.state, report.failure)
        total.meeting?.isTotal = true
        report = total
    }

    func fail(_ error: LoadGenError) {
        report.state = error == .interrupted ? .aborted : .failed
        if error != .interrupted { report.failure = error.description }
    }

    /// Judges the whole run. It also saves the report, because stopping the servers takes a while.
    func endLoad(series: RunSeries, elections: (groups: Int, count: UInt64)?, diskText: String?) {
        report.series = series
        // Only the last window of a row that was measured again has its chart.
        for row in report.scenarios where row.noise?.discarded != nil {
            let name = row.loop == .inProcess ? "skiplist" : row.scenario
            let places = (report.series?.scenarios ?? []).enumerated().filter { $1.scenario == name }.map(\.offset)
            for place in places.dropLast().reversed() { report.series?.scenarios.remove(at: place) }
        }
        let steadyRows = plan.expectsSteadyLoad ? warmups : [:]
        for (place, row) in report.scenarios.enumerated() {
            guard let seconds = steadyRows[row.scenario] else { continue }
            report.scenarios[place].scatter = series.scatter(of: row, after: seconds)
        }
        var evidence = RunEvidence(report)
        (evidence.steadyRows, evidence.elections, evidence.diskText) = (steadyRows, elections, diskText)
        evidence.hasWrites = hasWrites
        if report.measurements == 0 { evidence.noise = endWindow() }
        report.add(CheckTable.findings(of: evidence))
        partial?.save(report, seconds: seconds)
    }

    func finish() -> RunReport {
        let detail = "LoadGen was built for \(report.environment.build)"
        report.checks.insert(Check("release_build", passed: !RunEnvironment.isDebugBuild, detail: detail), at: 0)
        report.seconds = seconds
        return report
    }
}
