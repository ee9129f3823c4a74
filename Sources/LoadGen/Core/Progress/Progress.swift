// The progress display of a run: a block that is redrawn on a terminal, and one line a second elsewhere. `--progress`
// chooses another form. Everything goes to standard error. The display uses only `LiveCounters` and /proc; results come
// from elsewhere.
import Base
package import Glibc
package import LabKit
import Synchronization

/// The display. It shows one step at a time, with a line for each of its loads.
package final class Progress: Sendable {
    private struct Scenario {
        var number = 0
        var name = ""
        var note = ""
        var seconds = 0.0
        var started: UInt64 = 0
    }

    private struct Load {
        let name: String
        let live: LiveCounters?
        var lastOK: UInt64 = 0
        var lastTime: UInt64 = MonotonicClock.now()
    }

    private struct State {
        var scenario: Scenario?
        var loads: [Load] = []
        var nodes: [(name: String, pid: pid_t)] = []
        var usage: [pid_t: ProcessUsage] = [:]
        var drawnLines = 0
        var isStopped = false
    }

    private let header: String
    private let total: Int
    private let expectedSeconds: Double?
    private let started = MonotonicClock.now()
    private let style: ProgressStyle
    private let state = Mutex(State())
    /// Records the displayed figures for the run's report.
    package let recorder = SeriesRecorder()

    private static let terminalInterval = 0.25
    private static let lineInterval = 1.0
    private static let barWidth = 20

    /// Starts the display's thread; it ends with `stop`.
    /// - Parameter expectedSeconds: about how long the run takes; nil if unknown.
    package init(header: String, scenarios: Int, style: ProgressStyle = .auto, expectedSeconds: Double? = nil) {
        self.header = header + (expectedSeconds.map { " · about \(NumberText.roughly(seconds: $0))" } ?? "")
        self.expectedSeconds = expectedSeconds
        total = scenarios
        self.style = style.resolved(isTerminal: StandardError.isTerminal)
        guard style != .silent else { return }
        let interval = self.style == .tty ? Progress.terminalInterval : Progress.lineInterval
        say(self.header)
        guard style != .steps else { return }
        // The thread is not joined: it only reads, and ends by itself after `stop`.
        WorkerThread(name: "progress") { [self] in
            while !state.withLock({ $0.isStopped }) {
                MonotonicClock.sleep(seconds: interval)
                draw()
            }
        }
    }

    /// - Parameter loop: pass it if latencies count from the due time. An aborted run has no result from which a report
    ///   could learn that.
    package func begin(
        _ name: String, _ note: String, seconds: Double, live: LiveCounters?, loop: ScenarioResult.Loop? = nil
    ) {
        let now = MonotonicClock.now()
        recorder.begin(name, live, loop: loop, seconds: seconds)
        state.withLock { state in
            clear(&state)
            // A scenario that is measured again keeps its number.
            let number = (state.scenario?.number ?? 0) + (state.scenario?.name == name ? 0 : 1)
            state.scenario = Scenario(number: number, name: name, note: note, seconds: seconds, started: now)
            state.loads = [Load(name: name, live: live)]
            if style == .lines || style == .steps {
                StandardError.write("[\(number)/\(total)] \(name): \(note)\(timeLeft)\n")
            }
            guard style == .json else { return }
            let event = ProgressEvent(
                event: .begin, seconds: elapsed, scenario: name, text: note, step: number, steps: total)
            StandardError.write(event.line)
        }
    }

    /// Shows and records a further load of the current step while `body` runs.
    package func showing<Value>(
        _ name: String, _ live: LiveCounters, loop: ScenarioResult.Loop, seconds: Double, _ body: () -> Value
    ) -> Value {
        recorder.add(name, live, loop: loop, seconds: seconds)
        state.withLock { $0.loads.append(Load(name: name, live: live)) }
        defer {
            state.withLock { $0.loads.removeAll { $0.name == name } }
            recorder.end { $0 == name }
        }
        return body()
    }

    /// Prints a line that redrawing does not erase.
    package func say(_ line: String) {
        state.withLock { state in
            clear(&state)
            let event = ProgressEvent(event: .message, seconds: elapsed, text: line)
            StandardError.write(style == .json ? event.line : line + "\n")
        }
    }

    /// Sets the processes whose processor time and memory are shown.
    package func watch(_ nodes: [(name: String, pid: pid_t)]) {
        state.withLock { $0.nodes = nodes }
        recorder.watch(nodes)
    }

    /// - Returns: the run's time series.
    @discardableResult package func stop() -> RunSeries {
        state.withLock { state in
            state.isStopped = true
            clear(&state)
        }
        return recorder.stop()
    }

    private var elapsed: Double { MonotonicClock.seconds(from: started, to: MonotonicClock.now()) }

    /// Empty if the duration is unknown, or the run has outlasted the estimate.
    private var timeLeft: String {
        guard let expectedSeconds, expectedSeconds > elapsed else { return "" }
        return "   about \(NumberText.roughly(seconds: expectedSeconds - elapsed)) left"
    }

    private func clear(_ state: inout State) {
        guard state.drawnLines > 0 else { return }
        StandardError.write("\u{1B}[\(state.drawnLines)A\u{1B}[J")
        state.drawnLines = 0
    }

    private func draw() {
        state.withLock { state in
            guard !state.isStopped, let scenario = state.scenario else { return }
            let now = MonotonicClock.now()
            let processes = self.usage(&state, now)
            let usage = processes.map(\.text).joined(separator: " · ")
            let events = state.loads.indices.map { sample(&state.loads[$0], now, processes) }
            let loads = zip(state.loads, events).map { "\($0.name) \(Progress.load($1))" }
            if style == .json {
                StandardError.write(events.map(\.line).joined())
            } else if style == .tty {
                clear(&state)
                // A line that wraps would count as two, and the block could not be redrawn in its place.
                let columns = StandardError.columns
                let shown = loads.count > 1 ? loads : events.map(Progress.load)
                let lines = ([bar(scenario, now)] + shown + [usage]).filter { !$0.isEmpty }
                StandardError.write(lines.map { $0.prefix(columns - 1) + "\n" }.joined())
                state.drawnLines = lines.count
            } else {
                let lines = loads.map { "t=\(NumberText.fixed(elapsed, 1)) \($0)" }
                StandardError.write(lines.joined(separator: "\n") + " \(usage)\n")
            }
        }
    }

    private func sample(_ load: inout Load, _ now: UInt64, _ processes: [ProgressEvent.Usage]) -> ProgressEvent {
        var event = ProgressEvent(event: .sample, seconds: elapsed, scenario: load.name, processes: processes)
        guard let live = load.live else { return event }
        let (counts, interval) = (live.counts, max(MonotonicClock.seconds(from: load.lastTime, to: now), 0.001))
        event.add(counts, rate: Double(counts.ok - min(load.lastOK, counts.ok)) / interval, latencies: live.recent)
        (load.lastOK, load.lastTime) = (counts.ok, now)
        return event
    }

    private func bar(_ scenario: Scenario, _ now: UInt64) -> String {
        let elapsed = MonotonicClock.seconds(from: scenario.started, to: now)
        let share = scenario.seconds > 0 ? min(elapsed / scenario.seconds, 1) : 0
        let filled = Int(share * Double(Progress.barWidth))
        let bar = String(repeating: "█", count: filled) + String(repeating: "░", count: Progress.barWidth - filled)
        let total = Int(MonotonicClock.seconds(from: started, to: now))
        let seconds = total % 60 < 10 ? "0\(total % 60)" : "\(total % 60)"
        let head = "[\(scenario.number)/\(self.total)] \(scenario.name) ▕\(bar)▏ \(Int(share * 100)) %"
        return head + "   elapsed \(total / 60):\(seconds)\(timeLeft)   \(scenario.note)"
    }

    private static func load(_ event: ProgressEvent) -> String {
        guard let counts = event.counts, let rate = event.operationsPerSecond else { return "" }
        var text = "ops=\(NumberText.rate(rate))/s ok=\(NumberText.grouped(counts.ok))"
        text += " err=\(counts.error) unknown=\(counts.unknown) retries=\(counts.retries)"
        for (name, seconds) in [("p50", event.p50Seconds), ("p99", event.p99Seconds), ("max", event.maximumSeconds)] {
            if let seconds { text += " \(name)=\(NumberText.milliseconds(seconds))" }
        }
        return event.maximumSeconds == nil ? text : text + "ms"
    }

    private func usage(_ state: inout State, _ now: UInt64) -> [ProgressEvent.Usage] {
        var parts: [ProgressEvent.Usage] = []
        for (name, pid) in state.nodes + [("client", getpid())] {
            guard let current = ProcessUsage.of(pid, at: now) else { continue }
            if let before = state.usage[pid] {
                let share = current.processorShare(since: before)
                parts.append(.init(process: name, processors: share, residentBytes: current.residentBytes))
            }
            state.usage[pid] = current
        }
        return parts
    }
}
