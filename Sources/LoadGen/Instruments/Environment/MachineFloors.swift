// The time that the machine needs to wake a thread, answer over loopback and copy memory. Readers can compare a run's
// results with these floors; the verdict doesn't use them. For the disk, see DiskFloor.
import Base
internal import Glibc

/// The floors that don't depend on a disk. One that could not be measured is nil.
public struct MachineFloors: Codable, Hashable, Sendable {
    /// How late a sleeping thread wakes.
    public var timer: TimeFloor
    /// A round trip over TCP.
    public var loopback: TimeFloor?
    /// How fast one thread copies a large buffer.
    public var memcpyBytesPerSecond: Double?

    /// Measures all three floors. The timer probe sleeps `sleeps` times for a millisecond.
    public static func probe(sleeps: Int = 200) -> MachineFloors {
        MachineFloors(timer: .timer(count: sleeps), loopback: .loopback(), memcpyBytesPerSecond: copyRate())
    }

    /// The name and the formatted figures of each floor.
    public var facts: [(name: String, text: String)] {
        func times(_ p50: Double?, _ p99: Double?) -> String {
            "p50 \(NumberText.milliseconds(p50)) p99 \(NumberText.milliseconds(p99)) ms"
        }
        return [
            ("timer", times(timer.p50Seconds, timer.p99Seconds)),
            ("loopback", times(loopback?.p50Seconds, loopback?.p99Seconds)),
            ("memcpy", NumberText.significant(memcpyBytesPerSecond.map { $0 / 1e9 }) + " GB/s"),
        ]
    }

    /// Bytes per second of the fastest of three copies. The memory is mapped, so the compiler can't drop a copy.
    static func copyRate(bytes: Int = 64 << 20) -> Double? {
        guard let memory = mmap(nil, 2 * bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0),
            Int(bitPattern: memory) != -1
        else { return nil }
        defer { munmap(memory, 2 * bytes) }
        // Page faults happen here and are not timed.
        memset(memory, 0x5A, 2 * bytes)
        var fastest = Double.infinity
        for _ in 0..<3 {
            let start = MonotonicClock.now()
            memcpy(memory + bytes, memory, bytes)
            fastest = min(fastest, MonotonicClock.seconds(from: start, to: MonotonicClock.now()))
        }
        return fastest > 0 ? Double(bytes) / fastest : nil
    }
}
