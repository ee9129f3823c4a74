// Makes the store's maintenance and the cleaner yield to the log. A compaction at full speed takes a processor and
// the disk for seconds, although it is rarely urgent. It reads no clock itself.

/// The pause after one step of maintenance.
struct MaintenanceRest {
    /// When the store has full slack, maintenance rests this many times as long as its last step took.
    static let factor: Double = 7
    /// The longest rest, in nanoseconds.
    static let nanosecondsMax: Double = 500_000_000
    /// A rest checks the store at this interval, so that it can end early.
    static let sliceNanoseconds: UInt64 = 10_000_000

    private let start: UInt64
    private let worked: UInt64
    private var applied: UInt64

    /// - Parameter applied: the store's applied index when the step began.
    init(afterStepFrom begun: UInt64, to end: UInt64, applied: UInt64) {
        (start, worked, self.applied) = (end, end - begun, applied)
    }

    /// How long to sleep; nil when the rest is over. It ends as soon as writes pause, or the store has no more slack.
    mutating func next(now: UInt64, slack: Double, applied index: UInt64) -> UInt64? {
        let end = start + UInt64(min(Double(worked) * Self.factor, Self.nanosecondsMax) * slack)
        guard exchange(&applied, with: index) != index, now < end else { return nil }
        return min(end - now, Self.sliceNanoseconds)
    }
}
