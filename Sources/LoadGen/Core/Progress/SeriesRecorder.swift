// Records a run's time series from the current scenario's live counters and from /proc. The series
// feeds a report's charts, not its rates and latencies.
import Base
package import Glibc
package import LabKit
import Synchronization

/// A run has one recorder. Each scenario has intervals of its own, from its beginning.
package final class SeriesRecorder: Sendable {
    private struct Subject {
        var series: ScenarioSeries
        var live: LiveCounters
        var before = OperationCounts()
        /// When the interval under way began.
        var since: UInt64
        /// The length of an interval.
        let step: UInt64
        /// When the interval under way should end. It is on a grid, so the intervals of several generators match.
        var due: UInt64
    }

    private struct State {
        var series: RunSeries
        var subjects: [Subject] = []
        var nodes: [(name: String, pid: pid_t)] = []
        var usage: [pid_t: ProcessUsage] = [:]
        /// The same data as running totals, for live export.
        var metrics = LiveMetrics()
        var isStopped = false
        var processesDue: UInt64 = 0
    }

    private let started = MonotonicClock.now()
    private let state = Mutex(State(series: RunSeries(started: .now())))

    private static let processNanoseconds: UInt64 = 1_000_000_000
    /// The thread notices a new scenario within this time, which is no longer than the shortest interval.
    private static let sleepNanosecondsMax: UInt64 = 50_000_000

    /// Starts the recorder's thread, which ends by itself after ``stop()``.
    init() {
        WorkerThread(name: "series") { [self] in
            while let due = state.withLock({ $0.isStopped ? nil : $0.subjects.map(\.due).min() ?? UInt64.max }) {
                MonotonicClock.sleep(until: min(due, MonotonicClock.now() + Self.sleepNanosecondsMax))
                state.withLock { sampleIfDue(&$0, MonotonicClock.now()) }
            }
        }
    }

    /// Starts recording a scenario and ends the previous ones.
    /// - Parameter seconds: its planned duration. A short scenario gets intervals of less than a second.
    package func begin(
        _ scenario: String, _ live: LiveCounters?, loop: ScenarioResult.Loop? = nil, seconds: Double = .infinity
    ) {
        end { _ in true }
        if let live { add(scenario, live, loop: loop, seconds: seconds) }
    }

    /// Starts recording a scenario beside the current ones.
    func add(_ scenario: String, _ live: LiveCounters, loop: ScenarioResult.Loop?, seconds: Double) {
        let step = ScenarioSeries.step(forSeconds: seconds)
        let series = ScenarioSeries(scenario: scenario, loop: loop, stepSeconds: step < 1 ? step : nil)
        state.withLock { state in
            let (now, length) = (MonotonicClock.now(), UInt64(step * 1e9))
            state.metrics.begin(scenario, loop: loop)
            state.subjects.append(Subject(series: series, live: live, since: now, step: length, due: now + length))
        }
    }

    func end(where isOver: (_ scenario: String) -> Bool) {
        state.withLock { state in
            let now = MonotonicClock.now()
            for var subject in state.subjects where isOver(subject.series.scenario) {
                cut(&subject, now, &state.metrics)
                subject.series.gaps = subject.live.gaps(since: started)
                if !subject.series.points.isEmpty { state.series.scenarios.append(subject.series) }
                state.metrics.end(subject.series.scenario)
            }
            state.subjects.removeAll { isOver($0.series.scenario) }
        }
    }

    /// Sets the labels of the live metrics.
    /// - Parameter showsOthers: whether they include those of the other generators.
    package func identify(_ identity: RunIdentity, generator: String?, showsOthers: Bool) {
        state.withLock {
            ($0.metrics.identity, $0.metrics.generator, $0.metrics.showsOthers) = (identity, generator, showsOthers)
        }
    }

    package func note(_ loads: [LiveLoad], ofGenerator generator: String) {
        state.withLock { $0.metrics.others[generator] = loads }
    }

    /// The current totals, updated at least once a second.
    package var metrics: LiveMetrics { state.withLock { $0.metrics } }

    /// Sets the processes whose processor time and memory are recorded, besides LoadGen itself.
    package func watch(_ nodes: [(name: String, pid: pid_t)]) {
        state.withLock { $0.nodes = nodes }
    }

    /// Records a fault. Both times are nanoseconds of MonotonicClock.
    package func note(fault: String, from: UInt64, until: UInt64) {
        let band = FaultBand(fault: fault, fromSeconds: seconds(from), untilSeconds: seconds(until))
        state.withLock { $0.series.faults.append(band) }
    }

    /// Ends the recording.
    /// - Returns: what was recorded until now.
    package func stop() -> RunSeries {
        end { _ in true }
        return state.withLock { state in
            state.isStopped = true
            return state.series
        }
    }

    private func seconds(_ time: UInt64) -> Double { MonotonicClock.seconds(from: started, to: max(time, started)) }

    /// Ends the interval under way and begins the next.
    private func cut(_ subject: inout Subject, _ now: UInt64, _ metrics: inout LiveMetrics) {
        guard now > subject.since else { return }
        let counts = subject.live.counts
        let before = subject.before
        let new = OperationCounts(
            ok: counts.ok &- before.ok, error: counts.error &- before.error, unknown: counts.unknown &- before.unknown)
        let latencies = subject.live.takeInterval(at: now)
        subject.series.append(
            ScenarioPoint(
                fromSeconds: seconds(subject.since), seconds: MonotonicClock.seconds(from: subject.since, to: now),
                counts: new, latencies: latencies))
        metrics.add(new, latencies, duePerSecond: subject.live.duePerSecond, to: subject.series.scenario)
        subject.before = counts
        subject.since = now
        while subject.due < now + subject.step / 2 { subject.due += subject.step }
    }

    /// Samples counters and processes when they are due.
    private func sampleIfDue(_ state: inout State, _ now: UInt64) {
        guard !state.isStopped else { return }
        for place in state.subjects.indices where now >= state.subjects[place].due {
            cut(&state.subjects[place], now, &state.metrics)
        }
        guard now >= state.processesDue else { return }
        state.processesDue = now + Self.processNanoseconds
        for (name, pid) in state.nodes + [("client", getpid())] {
            // Skip zombies: a killed process reports no memory until it is reaped.
            guard let current = ProcessUsage.of(pid, at: now), current.residentBytes > 0 else { continue }
            if let before = state.usage[pid] {
                let point = ProcessSeries.Point(
                    atSeconds: seconds(now), processors: current.processorShare(since: before),
                    residentBytes: current.residentBytes)
                let index = state.series.processes.firstIndex { $0.process == name }
                if index == nil { state.series.processes.append(ProcessSeries(process: name)) }
                state.series.processes[index ?? state.series.processes.count - 1].append(point)
                state.metrics.set(name, processors: point.processors, residentBytes: point.residentBytes)
            }
            state.usage[pid] = current
        }
    }
}
