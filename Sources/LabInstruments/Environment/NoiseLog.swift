// Records noise during a run: other programs, other guests of the host, memory pressure and changes of CPU speed.
// Counters are read between measurements, never during one. Only the user time of other programs is seen, not their
// system time or I/O.
import Base
internal import Foundation
internal import Glibc

/// Cumulative counters of the machine.
struct MachineCounters: Hashable, Sendable {
    /// In seconds, over all processors.
    var userSeconds = 0.0
    var stolenSeconds = 0.0
    var allSeconds = 0.0
    /// The time during which at least one process waited for memory.
    var memoryStallSeconds = 0.0

    static func read() -> MachineCounters {
        func text(_ path: String) -> String {
            String(decoding: FileManager.default.contents(atPath: path) ?? Data(), as: UTF8.self)
        }
        return MachineCounters(
            stat: text("/proc/stat"), memoryPressure: text("/proc/pressure/memory"),
            ticksPerSecond: Double(max(1, sysconf(Int32(_SC_CLK_TCK)))))
    }

    init() {}

    /// Parses /proc/stat and /proc/pressure/memory. Missing values count as zero.
    init(stat: String, memoryPressure: String, ticksPerSecond: Double) {
        // user, nice, system, idle, iowait, irq, softirq, steal; guests are in `user` already.
        let times = stat.prefix { $0 != "\n" }.split(separator: " ").dropFirst().prefix(8).map { Double($0) ?? 0 }
        if times.count == 8 {
            userSeconds = (times[0] + times[1]) / ticksPerSecond
            stolenSeconds = times[7] / ticksPerSecond
            allSeconds = times.reduce(0, +) / ticksPerSecond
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
        /// The share of all CPU time that programs outside this run spent in user mode.
        var otherLoad = 0.0
        /// The share of all CPU time that went to other guests of the host.
        var steal = 0.0
        /// The share of elapsed time in which a process waited for memory.
        var memoryStall = 0.0
        /// The fastest of many repetitions of a fixed computation.
        var canarySeconds = 0.0
    }

    /// A value above `flagged` is reported, one above `voiding` makes the run invalid.
    private struct Rule {
        var check: String
        var flagged: Double
        var voiding: Double
        var what: String
    }

    private static let otherLoad = Rule(
        check: "no_other_load", flagged: 0.03, voiding: 0.1, what: "of the processors worked for other programs")
    private static let steal = Rule(
        check: "no_steal", flagged: 0.02, voiding: 0.1, what: "of the processors went to other guests of the host")
    private static let memory = Rule(
        check: "no_memory_pressure", flagged: 0.01, voiding: 0.1, what: "of the time somebody waited for memory")
    private static let canary = Rule(
        check: "steady_processor", flagged: 0.05, voiding: 0.25, what: "between the fastest and the slowest processor")

    /// A shorter interval has too few kernel ticks, so it is merged into the next one.
    private static let secondsMin = 0.5
    private static let canaryRepetitions = 24
    private static let canarySteps = 20_000

    var intervals: [Interval] = []
    private var counters: MachineCounters
    private var ownSeconds: Double
    private(set) var readAt: UInt64
    private var sink: UInt64 = 1

    /// Starts recording noise.
    /// - Parameter processes: the run's live children. This process and its reaped children always count as its own.
    public init(processes: [Int32] = []) {
        counters = .read()
        ownSeconds = Self.userSeconds(of: processes)
        readAt = MonotonicClock.now()
        intervals.append(Interval(name: "the start", canarySeconds: measureCanary()))
    }

    /// Records the end of a measurement. The call takes a few milliseconds.
    public mutating func mark(_ name: String, processes: [Int32]) {
        mark(name, processes: processes, at: MonotonicClock.now())
    }

    mutating func mark(_ name: String, processes: [Int32], at now: UInt64) {
        let seconds = MonotonicClock.seconds(from: readAt, to: now)
        guard seconds >= Self.secondsMin else { return }
        let (new, own) = (MachineCounters.read(), Self.userSeconds(of: processes))
        var interval = Self.interval(name, from: counters, to: new, own: own - ownSeconds, seconds: seconds)
        interval.canarySeconds = measureCanary()
        intervals.append(interval)
        (counters, ownSeconds, readAt) = (.read(), Self.userSeconds(of: processes), MonotonicClock.now())
    }

    static func interval(
        _ name: String, from old: MachineCounters, to new: MachineCounters, own: Double, seconds: Double
    ) -> Interval {
        let all = max(new.allSeconds - old.allSeconds, 1e-9)
        return Interval(
            name: name, otherLoad: max(0, new.userSeconds - old.userSeconds - own) / all,
            steal: max(0, new.stolenSeconds - old.stolenSeconds) / all,
            memoryStall: max(0, new.memoryStallSeconds - old.memoryStallSeconds) / max(seconds, 1e-9))
    }

    /// Returns one check for each kind of noise, or none before a measurement was recorded.
    /// - Parameter knowsServers: false if local servers may not be children of this run. Their CPU time would look like
    ///   another program's, so that check is omitted.
    public func checks(knowsServers: Bool) -> [Check] {
        guard intervals.count > 1 else { return [] }
        var checks = knowsServers ? [worst(Self.otherLoad, \.otherLoad)] : []
        checks += [worst(Self.steal, \.steal), worst(Self.memory, \.memoryStall)]
        let speeds = intervals.map(\.canarySeconds)
        let fastest = speeds.min() ?? 0
        if fastest > 0, let slowest = intervals.max(by: { $0.canarySeconds < $1.canarySeconds }) {
            checks.append(Self.judge(Self.canary, slowest.canarySeconds / fastest - 1, slowest.name))
        }
        return checks
    }

    private func worst(_ rule: Rule, _ value: KeyPath<Interval, Double>) -> Check {
        let worst = intervals.max { $0[keyPath: value] < $1[keyPath: value] }
        return Self.judge(rule, worst?[keyPath: value] ?? 0, worst?.name ?? "")
    }

    private static func judge(_ rule: Rule, _ value: Double, _ name: String) -> Check {
        Check(
            rule.check, passed: value <= rule.flagged,
            detail: "\(NumberText.fixed(value * 100, 1)) % \(rule.what), at worst (\(name))",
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
        let ticks = Double(max(1, sysconf(Int32(_SC_CLK_TCK))))
        for process in processes {
            let stat = FileManager.default.contents(atPath: "/proc/\(process)/stat") ?? Data()
            // The command stands in parentheses and may hold anything; user time is the twelfth field behind it.
            let fields = String(decoding: stat, as: UTF8.self).split(separator: ")").last?.split(separator: " ") ?? []
            if fields.count > 11 { total += (Double(fields[11]) ?? 0) / ticks }
        }
        return ProcessFamily.descendants(of: processes).reduce(total) { $0 + $1.userSeconds }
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
