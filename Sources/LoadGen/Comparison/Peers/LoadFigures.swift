// What one load on one side measured: its rate and latency, and the processor time that the servers and the generator
// took for it. A side whose generator was the limit could do more than its rate says.
import Base
import Glibc
import LoadCore

struct LoadFigures: Hashable, Sendable {
    var rate: Double
    var p99Milliseconds: Double
    var busy: BusyProcessors

    /// A thread or a machine that is busier than this has no time left.
    private static let saturation: Double = 0.9

    /// The rows of an operation, in the order of `values`.
    static func rows(_ name: String) -> [(name: String, quantity: Quantity)] {
        [(name, .rate), ("\(name) p99", .latency), ("\(name) server CPU", .cost), ("\(name) generator CPU", .cost)]
    }

    var values: [Double] { [rate, p99Milliseconds, busy.servers / rate * 1e6, busy.generator / rate * 1e6] }

    /// Whether the generator's threads had no time left, or the machine had none and the generator took the most.
    static func isGeneratorLimit(_ busy: BusyProcessors, threads: Int, processors: Int) -> Bool {
        busy.generator >= saturation * Double(threads)
            || (busy.generator > busy.servers && busy.generator + busy.servers >= saturation * Double(processors))
    }
}

/// Processor time for each second: 1 is one processor, fully busy.
struct BusyProcessors: Hashable, Sendable {
    var servers: Double
    var generator: Double
}

extension BusyProcessors {
    /// The processor seconds so far.
    struct Reading {
        let time: UInt64 = MonotonicClock.now()
        let generator: Double = BusyProcessors.seconds(of: [getpid()])
        let servers: Double

        init(_ servers: [pid_t]) { self.servers = BusyProcessors.seconds(of: servers) }
    }

    init(from first: Reading, to last: Reading) {
        let passed = MonotonicClock.seconds(from: first.time, to: last.time)
        self.init(
            servers: (last.servers - first.servers) / passed, generator: (last.generator - first.generator) / passed)
    }

    /// Sleeps through a load's warm-up and window, and measures the window. The generator is this process.
    static func measure(_ servers: [pid_t], warmupSeconds: Double, windowSeconds: Double) -> BusyProcessors {
        wait(seconds: warmupSeconds)
        let before = Reading(servers)
        wait(seconds: windowSeconds)
        return BusyProcessors(from: before, to: Reading(servers))
    }

    /// Sleeps, but not beyond an interruption.
    private static func wait(seconds: Double) {
        let end = MonotonicClock.now() + UInt64(seconds * 1e9)
        while MonotonicClock.now() < end, !Interruption.isRequested {
            MonotonicClock.sleep(until: min(end, MonotonicClock.now() + 100_000_000))
        }
    }

    /// The user and system time of all threads. /proc counts in ticks of 10 ms, too coarse for a short window.
    private static func seconds(of processes: [pid_t]) -> Double {
        processes.reduce(0) { (sum: Double, pid: pid_t) in
            var (clock, time): (clockid_t, timespec) = (0, timespec())
            guard clock_getcpuclockid(pid, &clock) == 0, clock_gettime(clock, &time) == 0 else { return sum }
            return sum + Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
        }
    }
}
