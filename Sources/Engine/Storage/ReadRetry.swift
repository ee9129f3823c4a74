// A read that fails says nothing yet about the file, and changes nothing on the disk. So background work that meets one
// is tried again before it counts as failed. A store has no clock: its pauses are counted in calls of maintenance.
internal import FileIO

/// The retries of one kind of background work.
struct ReadRetry: Sendable {
    /// The calls of maintenance to skip before each retry. A server makes 20 to 100 calls a second. The failure after
    /// the last retry is thrown.
    private static let pauses: [Int] = [0, 10, 30, 100]

    private var failures: Int = 0
    private var pause: Int = 0

    /// Counts a call of maintenance, and returns whether the work must wait for a later one.
    mutating func waits() -> Bool {
        guard pause > 0 else { return false }
        pause -= 1
        return true
    }

    mutating func noteSuccess() { failures = 0 }

    /// Counts a failure, and returns whether the work is tried again.
    mutating func retries(after error: StorageError) -> Bool {
        guard error.isFailedRead else { return false }
        // Wrong bytes are read once more. Waiting does not change them.
        let retriesMax = if case .io = error { Self.pauses.count } else { 1 }
        guard failures < retriesMax else {
            failures = 0
            return false
        }
        pause = Self.pauses[failures]
        failures += 1
        return true
    }
}

extension StorageError {
    /// Whether a read has failed or given wrong bytes. The disk's content is then as known as before.
    var isFailedRead: Bool {
        switch self {
        case .corruption: true
        case .io(let cause): cause.operation == .read || cause.operation == .size
        default: false
        }
    }
}
