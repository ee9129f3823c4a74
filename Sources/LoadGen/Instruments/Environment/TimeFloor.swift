// Measures how late this machine wakes a sleeping thread. Latencies and tails below this floor can't be told apart from
// the machine's own delay.
import Base

/// The times of a step that a probe repeats.
public struct TimeFloor: Codable, Hashable, Sendable {
    /// The median.
    public var p50Seconds: Double
    /// The 99th percentile.
    public var p99Seconds: Double

    /// How long after its time a thread wakes that sleeps `count` times for a millisecond.
    public static func timer(count: Int = 1000) -> TimeFloor {
        var lateness: [Double] = []
        for _ in 0..<count {
            let due = MonotonicClock.now() + 1_000_000
            MonotonicClock.sleep(until: due)
            lateness.append(MonotonicClock.seconds(from: due, to: max(due, MonotonicClock.now())))
        }
        return of(lateness)
    }

    static func of(_ seconds: [Double]) -> TimeFloor {
        let sample = Sample(seconds)
        return TimeFloor(p50Seconds: sample.median ?? 0, p99Seconds: sample.quantile(0.99) ?? 0)
    }
}
