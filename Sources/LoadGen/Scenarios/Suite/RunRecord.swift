// The report of a run while it grows. Each new measurement ends a span of the noise log, and is saved at once, so
// that a killed run leaves what it had measured.
import Base
import LabCluster
import LabKit
import LoadCore

final class RunRecord {
    private(set) var report: RunReport {
        didSet {
            assert(report.measurements >= oldValue.measurements, "a run never takes a measurement back")
            guard report.measurements > oldValue.measurements else { return }
            let rate = report.curve?.points.last.map { "\(NumberText.rate($0.offeredPerSecond))/s" }
            noise.mark(rate ?? report.scenarios.last?.scenario ?? "", processes: servers())
            partial?.save(report, seconds: seconds)
        }
    }
    let progress: LoadCore.Progress
    /// Returns the servers' processes, which change when nodes restart.
    let servers: () -> [Int32]
    /// Nil if no results are written.
    private var partial: PartialRun?
    private var noise: NoiseLog
    private let startedAt: UInt64 = MonotonicClock.now()

    /// Checks of the machine and the build. This process runs them itself and drops the generators' copies.
    private static let ownChecks: Set<String> = [
        "release_build", "no_other_load", "no_steal", "no_memory_pressure", "steady_processor",
    ]

    init(_ report: RunReport, progress: LoadCore.Progress, partial: PartialRun?, servers: @escaping () -> [Int32]) {
        (self.report, self.progress, self.partial, self.servers) = (report, progress, partial, servers)
        noise = NoiseLog(processes: servers())
    }

    private var seconds: Double { MonotonicClock.seconds(from: startedAt, to: MonotonicClock.now()) }

    func add(rows: some Sequence<ScenarioResult>) { report.scenarios += rows }
    func add(checks: [Check]) { report.checks += checks }
    func add(_ check: Check?) { if let check { report.checks.append(check) } }

    func add(point: RatePoint) {
        assert(report.curve != nil, "a search attaches its curve before its first trial")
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

    /// Changes what the run says of its servers, and the run's name with it.
    func identify(started: WallTime, _ change: (inout RunIdentity) -> Void) {
        change(&report.identity)
        report.nameRun(started: started)
    }

    /// Adds what the run's generators have measured.
    func merge(_ parts: [RunReport]) throws(LoadGenError) {
        try LoadGenError.wrapping(RunMerge.add(parts, to: &report))
        report.checks.removeAll { Self.ownChecks.contains($0.check) }
    }

    func fail(_ error: LoadGenError) {
        report.state = error == .interrupted ? .aborted : .failed
        if error != .interrupted { report.failure = error.description }
    }

    /// Judges the noise of the machine. It also saves the report, because stopping the servers takes a while.
    func endLoad(knowsServers: Bool) {
        add(checks: noise.checks(knowsServers: knowsServers))
        partial?.save(report, seconds: seconds)
    }

    func finish(series: RunSeries) -> RunReport {
        let detail = "LoadGen was built for \(report.environment.build)"
        report.checks.insert(Check("release_build", passed: !RunEnvironment.isDebugBuild, detail: detail), at: 0)
        report.series = series
        report.seconds = seconds
        return report
    }
}
