// The numbers that a restored, recovered or repaired cluster leaves out. Running clients hold numbers that no file here
// knows: those that the old cluster gave out later, and those of earlier restores. Only the time orders all of them, so
// each counter jumps to the reading of a clock that runs faster than it. See Docs/Formats/backup.md.
import Base

/// The value at which each counter continues.
struct NumberGaps {
    /// The start of 2025, in Unix milliseconds.
    private static let origin: Int64 = 1_735_689_600_000
    /// 64 years. Until then counters stay below 2^53, and so are exact as doubles, and epochs fit an `Int32`.
    private static let spanMilliseconds: Int64 = 64 * 365 * 86_400_000
    /// The pace of the clock for counters. It is more than a cluster gives out, on average since its last jump.
    private static let numbersPerMillisecond: UInt64 = 4096
    /// Lua writes a number with 14 digits, and its clients send revisions back. This pace keeps them exact until 2056.
    private static let revisionsPerMillisecond: UInt64 = 100
    private static let exactInLua: Range<UInt64> = 0..<100_000_000_000_000

    /// Milliseconds since the origin; 0 if the clock is outside the span.
    private let elapsed: UInt64
    /// The jump of a counter that is ahead of the clock. It varies, so that two restores don't share numbers.
    private let fallback: UInt64

    init(unixMilliseconds now: Int64) {
        elapsed = (Self.origin..<Self.origin + Self.spanMilliseconds).contains(now) ? UInt64(now - Self.origin) : 0
        var random = SeededRandom(seed: UInt64(bitPattern: now))
        fallback = .random(in: 1 << 32..<1 << 33, using: &random)
    }

    /// The lowest Raft term, and the lowest epoch of a consumer group. Kafka has 31 bits for both, so they count
    /// seconds.
    var epoch: Int32 { Int32(elapsed / 1000) }

    /// The value at which a counter of 64 bits continues. The jump has no minimum, because that would put the counter
    /// ahead of the clock, and so ahead of the next restore.
    func number(after last: UInt64) -> UInt64 { jump(from: last, to: elapsed * Self.numbersPerMillisecond) }

    /// The value at which a counter of the key-value store continues. A counter that already has 15 digits, as after a
    /// restore by version 0.17, uses the faster clock of ``number(after:)``, because only that clock is ahead of it.
    func revision(after last: UInt64) -> UInt64 {
        let reading = elapsed * Self.revisionsPerMillisecond
        return Self.exactInLua.contains(max(last, reading)) ? jump(from: last, to: reading) : number(after: last)
    }

    private func jump(from last: UInt64, to reading: UInt64) -> UInt64 {
        reading > last ? reading : last + min(fallback, .max - last)
    }
}
