// Random numbers that a seed repeats, for simulations, workloads and tests. Not for secrets.

/// SplitMix64 (Steele, Lea, Flood, OOPSLA 2014): 64 bits of state, equidistributed, a few cycles a number.
public struct SeededRandom: RandomNumberGenerator, Hashable, Sendable {
    @usableFromInline var state: UInt64

    /// Creates a generator. The same seed gives the same numbers.
    @inlinable
    public init(seed: UInt64) {
        state = seed
    }

    /// A generator for one worker of many: streams of different indexes don't overlap in practice.
    @inlinable
    public init(seed: UInt64, stream: UInt64) {
        state = SeededRandom.mix(seed &+ SeededRandom.mix(stream &+ 0x9E37_79B9_7F4A_7C15))
    }

    /// Returns 64 uniformly distributed bits.
    @inlinable
    public mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        return SeededRandom.mix(state)
    }

    /// Uniform in `0..<bound` (Lemire's multiplication; the bias is below 2^-32 for bounds below 2^32).
    @inlinable
    public mutating func below(_ bound: Int) -> Int {
        precondition(bound > 0, "a random number needs a range that is not empty")
        return Int(next().multipliedFullWidth(by: UInt64(bound)).high)
    }

    /// Returns true with probability `part / whole`.
    @inlinable
    public mutating func chance(_ part: Int, in whole: Int) -> Bool {
        below(whole) < part
    }

    /// Hashes one integer with SplitMix64's finalizer.
    @inlinable
    public static func mix(_ value: UInt64) -> UInt64 {
        var z = value
        z = (z ^ (z >> 30)) &* 0xBF58_476D_1CE4_E5B9
        z = (z ^ (z >> 27)) &* 0x94D0_49BB_1331_11EB
        return z ^ (z >> 31)
    }
}
