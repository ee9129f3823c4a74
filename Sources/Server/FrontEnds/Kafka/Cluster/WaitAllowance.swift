// The time that a connection's Metadata requests may spend waiting for the controller. A client asks for Metadata at
// each change of a leader, and its other requests queue behind that. Waits for a slow controller must not add up.

struct WaitAllowance {
    /// A connection waits for at most one part in this many of its time, after a first `burst` of nanoseconds.
    private static let share: UInt64 = 20
    private static let burst: UInt64 = 250_000_000

    /// When the waits so far are paid for.
    private var paidAt: UInt64 = 0

    func allowsWait(at now: UInt64) -> Bool { paidAt < now + Self.share * Self.burst }

    /// One wait counts up to `burst`.
    mutating func noteWait(from start: UInt64, to end: UInt64) {
        paidAt = max(paidAt, start) + Self.share * min(end - start, Self.burst)
    }
}
