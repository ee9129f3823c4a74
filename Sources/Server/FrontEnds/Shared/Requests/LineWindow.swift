// Keeps a flood of one kind of event out of a log. It reads no clock: callers pass the time.

/// A fixed-window rate limit for log lines: the first few are written, the rest are counted.
package struct LineWindow {
    /// Lines of one kind that are written within ``interval``.
    static let linesMax = 5
    /// Nanoseconds.
    package static let interval: UInt64 = 10_000_000_000

    private var startedAt: UInt64 = 0
    private var lines = 0
    private var leftOut: UInt64 = 0

    package init() {}

    /// Returns nil if the line must be suppressed; otherwise the number of lines suppressed before it.
    package mutating func admit(now: UInt64) -> UInt64? {
        if lines == 0 || now &- startedAt >= Self.interval {
            startedAt = now
            lines = 0
        }
        guard lines < Self.linesMax else {
            leftOut += 1
            return nil
        }
        lines += 1
        defer { leftOut = 0 }
        return leftOut
    }
}
