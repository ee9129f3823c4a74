// Counter, gauge and histogram. Each consists of atomics that any thread may update without a lock. Callers get them
// once from a registry and keep them, so hot paths never look up a name.
public import Synchronization

/// A number that only grows.
public final class Counter: Sendable {
    @usableFromInline let count = Atomic<UInt64>(0)

    /// Creates an unregistered counter at zero.
    public init() {}

    /// Adds `amount` atomically, wrapping on overflow.
    @inlinable  // A call from another module would retain the counter.
    public func increment(by amount: UInt64 = 1) {
        count.wrappingAdd(amount, ordering: .relaxed)
    }

    /// The current count.
    public var value: UInt64 { count.load(ordering: .relaxed) }
}

/// A number that can rise and fall.
public final class Gauge: Sendable {
    private let bits = Atomic<UInt64>(0)

    init() {}

    /// Replaces the value.
    public func set(_ value: Double) {
        bits.store(value.bitPattern, ordering: .relaxed)
    }

    /// Adds `amount`, which may be negative, atomically.
    public func add(_ amount: Double) {
        var old = bits.load(ordering: .relaxed)
        while true {
            let new = (Double(bitPattern: old) + amount).bitPattern
            let (exchanged, original) = bits.weakCompareExchange(expected: old, desired: new, ordering: .relaxed)
            if exchanged { return }
            old = original
        }
    }

    /// The current value.
    public var value: Double { Double(bitPattern: bits.load(ordering: .relaxed)) }
}

/// Durations in fixed buckets, on a 1-2-5 ladder from 10 µs to 10 s, exported in seconds.
public final class Histogram: Sendable {
    /// Upper bounds in nanoseconds; one more bucket is above the last.
    public static let bounds: [UInt64] = [
        10_000, 20_000, 50_000, 100_000, 200_000, 500_000, 1_000_000, 2_000_000, 5_000_000, 10_000_000, 20_000_000,
        50_000_000, 100_000_000, 200_000_000, 500_000_000, 1_000_000_000, 2_000_000_000, 5_000_000_000, 10_000_000_000,
    ]

    private let buckets: [Counter]
    private let sum = Counter()

    /// Creates an empty, unregistered histogram.
    public init() {
        buckets = (0...Self.bounds.count).map { _ in Counter() }
    }

    /// Adds one duration. O(log buckets).
    public func record(nanoseconds: UInt64) { record(nanoseconds: nanoseconds, times: 1) }

    package func record(nanoseconds: UInt64, times: UInt64) {
        var low = 0
        var high = Self.bounds.count
        while low < high {
            let middle = (low + high) / 2
            if Self.bounds[middle] < nanoseconds { low = middle + 1 } else { high = middle }
        }
        buckets[low].increment(by: times)
        sum.increment(by: nanoseconds &* times)
    }

    /// The number of durations at or below each bound, followed by the total count.
    public var cumulative: [UInt64] {
        var total: UInt64 = 0
        return buckets.map { bucket in
            total += bucket.value
            return total
        }
    }

    var sumSeconds: Double { Double(sum.value) / 1e9 }
}
