// A store reads no clock. It measures time in calls of maintenance that find nothing to do.
internal import FileIO

/// Tells whether a store is quiet, which means that it has time for work that gains little.
struct WritePace: Sendable {
    /// Idle calls of maintenance in one period. That is 1 to 7 seconds in the server.
    static let periodCalls: Int = 128

    /// Whether the last period had at most one operation for each call.
    private(set) var isQuiet: Bool = false
    private var calls: Int = 0
    private var startSequence: UInt64 = 0

    /// Counts an idle call, and returns true if it ends a period.
    /// - Parameter sequence: the store's newest sequence.
    mutating func endsPeriod(at sequence: UInt64) -> Bool {
        if calls == 0 { startSequence = sequence }
        calls += 1
        guard calls == Self.periodCalls else { return false }
        calls = 0
        isQuiet = sequence - startSequence <= UInt64(Self.periodCalls)
        return true
    }
}

/// Whether the disk has room for work that could also wait. Such work must not fail a store whose disk is nearly full.
func hasRoom(toRewrite bytes: UInt64, in directory: String, _ fileSystem: any FileSystem) -> Bool {
    let reserveBytes: UInt64 = 1 << 20
    do throws(FileIOError) {
        guard let space = try fileSystem.space(at: directory) else { return true }
        return space.freeBytes >= 2 * bytes + reserveBytes
    } catch {
        return false
    }
}
