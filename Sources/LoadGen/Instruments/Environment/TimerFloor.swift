// Measures how late this machine wakes a sleeping thread. Latencies and tails below this floor can't be told apart from
// the machine's own delay.
import Base

/// How long after its time a sleeping thread wakes.
public struct TimerFloor: Codable, Hashable, Sendable {
    /// The median.
    public var p50Seconds: Double
    /// The 99th percentile.
    public var p99Seconds: Double

    /// Sleeps `count` times for a millisecond.
    public static func probe(count: Int = 1000) -> TimerFloor {
        var lateness: [Double] = []
        for _ in 0..<count {
            let due = MonotonicClock.now() + 1_000_000
            MonotonicClock.sleep(until: due)
            lateness.append(MonotonicClock.seconds(from: due, to: max(due, MonotonicClock.now())))
        }
        let sample = Sample(lateness)
        return TimerFloor(p50Seconds: sample.median ?? 0, p99Seconds: sample.quantile(0.99) ?? 0)
    }
}
