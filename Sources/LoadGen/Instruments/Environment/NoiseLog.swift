// Records noise during a run: other programs, other guests of the host, memory pressure and changes of CPU speed.
// Only the processors that the run may use are judged. Counters are read between measurements, never during one.
import Base
internal import Glibc
internal import ProcessLimits

/// Cumulative counters of the machine.
struct MachineCounters: Hashable, Sendable {
    /// In seconds, over the run's processors.
    var userSeconds = 0.0
    var stolenSeconds = 0.0
    var allSeconds = 0.0
    /// The time during which at least one process waited for memory.
    var memoryStallSeconds = 0.0

    init() {}

    /// Parses /proc/stat and /proc/pressure/memory. Missing values count as zero.
    /// - Parameter processors: their lines count. If none has a line, the line of the whole machine counts.
    init(stat: String, memoryPressure: String, ticksPerSecond: Double, processors: Set<Int> = []) {
        let lines = stat.split(separator: "\n").prefix { $0.hasPrefix("cpu") }.map { $0.split(separator: " ") }
        let usable = lines.filter { Int($0[0].dropFirst(3)).map(processors.contains) == true }
        for line in usable.isEmpty ? Array(lines.prefix(1)) : usable where line.count > 8 {
            // user, nice, system, idle, iowait, irq, softirq, steal; guests are in `user` already.
            let times = line[1...8].map { Double($0) ?? 0 }
            userSeconds += (times[0] + times[1]) / ticksPerSecond
            stolenSeconds += times[7] / ticksPerSecond
            allSeconds += times.reduce(0, +) / ticksPerSecond
        }
        let some = memoryPressure.prefix { $0 != "\n" }
        if let total = some.split(separator: " ").last(where: { $0.hasPrefix("total=") }) {
            memoryStallSeconds = (Double(total.dropFirst(6)) ?? 0) / 1e6
        }
    }
}

/// Noise around the measurements of one run.
public struct NoiseLog: Sendable {
    /// The noise since the previous measurement.
    struct Interval: Hashable, Sendable {
        var name: String
        /// The share of all CPU time that went to programs outside this run.
        var otherLoad = 0.0
        /// The share of all CPU time that went to other guests of the host.
        var steal = 0.0
        /// The share of elapsed time in which a process waited for memory.
        var memoryStall = 0.0
        /// The share of time in which a quota stopped the run; nil if none did.
        var throttled: Double?
        /// The fastest of many repetitions of a fixed computation.
        var canarySeconds = 0.0
    }

    /// A shorter interval has too few kernel ticks, so it is merged into the next one.
    private static let secondsMin = 0.5
    private static let canaryRepetitions = 24
    private static let canarySteps = 20_000

    /// The most attempts, with pauses between them, while the canary (the fixed computation) is slow. The host slows a
    /// processor for moments all the time.
    private static let canaryAttemptsMax: Int = 6
    private static let canaryPauseSeconds: Double = 0.02
    private static let readingsMax: Int = 32

    /// The counters at one moment.
    private struct Reading {
        private let stat: String = SystemFiles.text("/proc/stat")
        private let memoryPressure: String = SystemFiles.text("/proc/pressure/memory")
        let throttledSeconds: Double = ResourceLimits.throttledSeconds()
        let ownSeconds: Double
        let others: [Int32: ProcessFamily.Program]
        let time: UInt64

        init(processes: [Int32]) {
            (ownSeconds, time) = (NoiseLog.userSeconds(of: processes), MonotonicClock.now())
            others = ProcessFamily(of: SystemFiles.processes).programs(beside: Set(processes + [getpid()]))
        }

        func counters(on processors: Set<Int>) -> MachineCounters {
            MachineCounters(
                stat: stat, memoryPressure: memoryPressure, ticksPerSecond: SystemFiles.ticksPerSecond,
                processors: processors)
        }
    }

    var intervals: [Interval] = []
    /// The newest last; never empty.
    private var readings: [Reading]
    private var sink: UInt64 = 1

    var readAt: UInt64 { readings[readings.count - 1].time }

    /// Starts recording noise.
    /// - Parameter processes: the run's live children. This process and its reaped children always count as its own.
    public init(processes: [Int32] = []) {
        readings = [Reading(processes: processes)]
        intervals.append(Interval(name: "the start", canarySeconds: measureSpeed()))
    }

    /// Records the end of a measurement. The call takes a few milliseconds, or a tenth of a second on a slow processor.
    public mutating func mark(_ name: String, processes: [Int32]) {
        mark(name, processes: processes, at: MonotonicClock.now())
    }

    mutating func mark(_ name: String, processes: [Int32], at now: UInt64) {
        guard MonotonicClock.seconds(from: readAt, to: now) >= Self.secondsMin else { return }
        record(name, since: readings[readings.count - 1], processes: processes, at: now)
    }

    /// Starts a window. Earlier noise does not count for it.
    package mutating func beginWindow(processes: [Int32]) {
        readings = readings.suffix(Self.readingsMax - 1) + [Reading(processes: processes)]
    }

    /// Returns the noise since the last call, or since ``beginWindow(processes:)``. A window that is too short to judge
    /// is extended backwards; nil if the whole run is too short.
    package mutating func endWindow(processes: [Int32]) -> WindowNoise? {
        let now = MonotonicClock.now()
        guard let start = readings.last(where: { MonotonicClock.seconds(from: $0.time, to: now) >= Self.secondsMin })
        else { return nil }
        record("", since: start, processes: processes, at: now)
        return Self.noise(ofLast: intervals)
    }

    /// The processor's speed in a window is the mean of its speeds at both ends.
    static func noise(ofLast intervals: [Interval]) -> WindowNoise? {
        guard let last = intervals.last, let fastest = intervals.map(\.canarySeconds).min() else { return nil }
        let mean = Sample(intervals.suffix(2).map(\.canarySeconds)).mean ?? fastest
        return WindowNoise(
            otherLoad: last.otherLoad, steal: last.steal, memoryStall: last.memoryStall,
            slowdown: fastest > 0 ? mean / fastest - 1 : nil, throttled: last.throttled)
    }

    private mutating func record(_ name: String, since old: Reading, processes: [Int32], at now: UInt64) {
        let new = Reading(processes: processes)
        // Running servers may be bound to other processors than LoadGen.
        let statuses = (processes + [getpid()]).map { SystemFiles.text("/proc/\($0)/status") }
        let usable = Set(statuses.flatMap(ResourceLimits.allowedProcessors))
        let seconds = MonotonicClock.seconds(from: old.time, to: now)
        var interval = Self.interval(
            name, from: old.counters(on: usable), to: new.counters(on: usable), own: new.ownSeconds - old.ownSeconds,
            seen: Self.seconds(from: old.others, to: new.others, on: usable), seconds: seconds)
        let stopped = new.throttledSeconds - old.throttledSeconds
        if stopped > 0 { interval.throttled = stopped / (stopped + seconds * Double(ResourceLimits.own.processors)) }
        interval.canarySeconds = measureSpeed()
        intervals.append(interval)
        readings = readings.suffix(Self.readingsMax - 1) + [new]
    }

    /// The time that the programs which still run have used between two readings, unless they run on other processors.
    static func seconds(
        from old: [Int32: ProcessFamily.Program], to new: [Int32: ProcessFamily.Program], on processors: Set<Int> = []
    ) -> Double {
        new.filter { processors.isEmpty || $0.value.processor.map(processors.contains) != false }
            .reduce(0) { $0 + max(0, $1.value.seconds - (old[$1.key]?.seconds ?? 0)) }
    }

    /// - Parameters:
    ///   - own: the run's user time. The rest of the machine's includes programs that have ended, or that are hidden.
    ///   - seen: the user and system time of the other programs that can be seen.
    static func interval(
        _ name: String, from old: MachineCounters, to new: MachineCounters, own: Double, seen: Double = 0,
        seconds: Double
    ) -> Interval {
        let all = max(new.allSeconds - old.allSeconds, 1e-9)
        return Interval(
            name: name, otherLoad: min(1, max(seen, new.userSeconds - old.userSeconds - own) / all),
            steal: max(0, new.stolenSeconds - old.stolenSeconds) / all,
            memoryStall: max(0, new.memoryStallSeconds - old.memoryStallSeconds) / max(seconds, 1e-9))
    }

    /// Returns one check for each kind of noise, or none before a measurement was recorded.
    /// - Parameter knowsServers: false if local servers may not be children of this run. Their CPU time would look like
    ///   another program's, so that check is omitted.
    public func checks(knowsServers: Bool) -> [Check] {
        guard intervals.count > 1 else { return [] }
        var checks = knowsServers ? [worst(.otherLoad, \.otherLoad)] : []
        checks += [worst(.steal, \.steal), worst(.memory, \.memoryStall)]
        let speeds = intervals.map(\.canarySeconds)
        let fastest = speeds.min() ?? 0
        if fastest > 0, let slowest = intervals.max(by: { $0.canarySeconds < $1.canarySeconds }) {
            checks.append(Self.judge(.processor, slowest.canarySeconds / fastest - 1, slowest.name))
        }
        return checks
    }

    private func worst(_ rule: NoiseLimit, _ value: KeyPath<Interval, Double>) -> Check {
        let worst = intervals.max { $0[keyPath: value] < $1[keyPath: value] }
        return Self.judge(rule, worst?[keyPath: value] ?? 0, worst?.name ?? "")
    }

    private static func judge(_ rule: NoiseLimit, _ value: Double, _ name: String) -> Check {
        Check(
            rule.check, passed: value <= rule.flagged,
            detail: "\(rule.text(value)) (worst case: \(name))",
            voidsRun: value > rule.voiding)
    }

    /// User time of this process, of its reaped children, and of `processes` with all that they forked.
    private static func userSeconds(of processes: [Int32]) -> Double {
        var total = 0.0
        for who in [RUSAGE_SELF, RUSAGE_CHILDREN] {
            var usage = rusage()
            getrusage(__rusage_who_t(who.rawValue), &usage)
            total += Double(usage.ru_utime.tv_sec) + Double(usage.ru_utime.tv_usec) / 1e6
        }
        for process in processes {
            let fields = ProcessFamily.fields(ofStat: SystemFiles.text("/proc/\(process)/stat"))
            if fields.count > 11 { total += fields[11] / SystemFiles.ticksPerSecond }
        }
        return ProcessFamily.descendants(of: processes).reduce(total) { $0 + $1.userSeconds }
    }

    /// The canary's best time. A log's first time has nothing to be compared with, so it is measured twice.
    private mutating func measureSpeed() -> Double {
        var best = measureCanary()
        let usual = intervals.map(\.canarySeconds).min()
        for _ in 1..<(usual == nil ? 2 : Self.canaryAttemptsMax) {
            if let usual, best <= usual * (1 + NoiseLimit.processor.flagged) { break }
            MonotonicClock.sleep(seconds: Self.canaryPauseSeconds)
            best = min(best, measureCanary())
        }
        return best
    }

    /// Times a fixed computation, so that any difference comes from the CPU.
    private mutating func measureCanary() -> Double {
        var fastest = UInt64.max
        for _ in 0..<Self.canaryRepetitions {
            let start = MonotonicClock.now()
            for _ in 0..<Self.canarySteps { sink = SeededRandom.mix(sink | 1) }
            fastest = min(fastest, MonotonicClock.now() - start)
        }
        return Double(fastest) / 1e9
    }
}
