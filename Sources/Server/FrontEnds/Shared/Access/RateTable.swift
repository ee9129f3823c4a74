// Leaky buckets by name. A bucket is one number, the time at which it will be empty (the generic cell rate algorithm).
// A flood of new names must never make the table grow without a bound, nor make it forget a bucket that is not empty.
import Base

/// Limits how fast each name may use something. Times are nanoseconds of the monotonic clock.
package struct RateTable {
    /// Names with a bucket of their own. Further names share one bucket.
    package static let namesMax = 16_384
    /// The longest that one large amount keeps a bucket full, and so the longest wait after a large request.
    package static let debtNanosecondsMax = 60 * MonotonicClock.nanosecondsPerSecond

    private let nanosecondsPerUnit: Double
    private let burstNanoseconds: UInt64
    private var emptyAt: [String: UInt64] = [:]
    private var sharedEmptyAt: UInt64 = 0
    private var nextSweep: UInt64 = 0

    /// - Parameters:
    ///   - perSecond: units that leak from each bucket; 0 for no limit.
    ///   - burstSeconds: a bucket holds what leaks in this time.
    init(perSecond: UInt64, burstSeconds: UInt64 = 1) {
        nanosecondsPerUnit = perSecond == 0 ? 0 : 1e9 / Double(perSecond)
        burstNanoseconds = burstSeconds * MonotonicClock.nanosecondsPerSecond
    }

    /// Nanoseconds until the bucket is empty.
    package func level(of name: String, now: UInt64) -> UInt64 {
        max(emptyAt[name] ?? (emptyAt.count < Self.namesMax ? 0 : sharedEmptyAt), now) - now
    }

    /// A bucket that is not full takes any amount, so that a request larger than the bucket can pass too.
    func isFull(_ name: String, now: UInt64) -> Bool { level(of: name, now: now) >= burstNanoseconds }

    /// Nanoseconds until the bucket is no longer full.
    func timeUntilWithinRates(_ name: String, now: UInt64) -> UInt64 {
        max(level(of: name, now: now) + 1, burstNanoseconds) - burstNanoseconds
    }

    /// Adds units to a bucket. A negative amount takes them back.
    package mutating func add(_ amount: Int, to name: String, now: UInt64) {
        guard nanosecondsPerUnit > 0, amount != 0 else { return }
        // Empty buckets go before the table grows.
        if emptyAt.count >= min(emptyAt.capacity, Self.namesMax), now >= nextSweep {
            emptyAt = emptyAt.filter { $0.value > now }
            nextSweep = now + MonotonicClock.nanosecondsPerSecond
        }
        let level = Double(level(of: name, now: now)) + Double(amount) * nanosecondsPerUnit
        let time = now + UInt64(min(max(level.rounded(.up), 0), Double(Self.debtNanosecondsMax)))
        if emptyAt.count < Self.namesMax || emptyAt[name] != nil { emptyAt[name] = time } else { sharedEmptyAt = time }
    }
}
