// A store reads no clock. It measures time in calls of maintenance that find nothing to do.

/// Tells whether a store is quiet, which means that it has time for work that gains little.
struct WritePace: Sendable {
    /// Idle calls of maintenance in one period. That is 1 to 7 seconds in the server.
    static let periodCalls: Int = 128

    /// The sequence at the end of the last period, if that had at most one operation for each call.
    private var quietSequence: UInt64?
    private var calls: Int = 0
    private var startSequence: UInt64 = 0

    /// Counts an idle call, and returns true if it ends a period.
    /// - Parameter sequence: the store's newest sequence.
    mutating func endsPeriod(at sequence: UInt64) -> Bool {
        if calls == 0 { startSequence = sequence }
        calls += 1
        guard calls == Self.periodCalls else { return false }
        calls = 0
        quietSequence = sequence - startSequence <= UInt64(Self.periodCalls) ? sequence : nil
        return true
    }

    /// True for every 16th idle call, which checks the disk's free space.
    var isSpaceCheckDue: Bool { calls % 16 == 0 }

    /// Whether the last period was quiet, and no load has begun since.
    func isQuiet(at sequence: UInt64) -> Bool {
        quietSequence.map { sequence - $0 <= UInt64(Self.periodCalls) } ?? false
    }
}
