// Replicated state expires by this clock. Its time is stored in the log, so that all replicas reach the same result. A
// state machine never reads a local clock while it applies.

/// A millisecond clock that advances only while there is a leader.
///
/// Each leader continues from the newest time in the log at the rate of its own clock. The clocks of different nodes
/// are never compared.
package struct ClusterClock: Sendable {
    private var newest: UInt64
    private var anchor: (term: UInt64, time: UInt64, nanoseconds: UInt64)?
    private let clock: @Sendable () -> UInt64

    /// Creates a clock that continues from the applied state's time.
    /// - Parameters:
    ///   - start: the newest time that the applied state knows, in milliseconds.
    ///   - clock: nanoseconds of a clock that only goes forward.
    package init(start: UInt64, clock: @escaping @Sendable () -> UInt64) {
        newest = start
        self.clock = clock
    }

    /// Records the time of a log entry, in milliseconds. The clock never returns an earlier time afterwards.
    package mutating func saw(_ time: UInt64) {
        newest = max(newest, time)
    }

    /// The time for an entry that this node proposes as the leader of `term`.
    package mutating func now(term: UInt64) -> UInt64 {
        let nanoseconds = clock()
        guard let anchor, anchor.term == term else {
            anchor = (term, newest, nanoseconds)
            return newest
        }
        let passed = (nanoseconds - min(nanoseconds, anchor.nanoseconds)) / 1_000_000
        // The anchor comes from the log, where a peer may have written any value, so the sum can overflow.
        let (time, overflow) = anchor.time.addingReportingOverflow(passed)
        return max(newest, overflow ? .max : time)
    }
}
