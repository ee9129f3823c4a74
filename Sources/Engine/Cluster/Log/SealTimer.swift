// Decides when to seal a log. Sealing writes a sync marker at the log's end and records the durable position in another
// file. Recovery can then tell damage, truncation or deletion from a torn write. A log is sealed after one idle second
// and at shutdown. A busy log only has its position recorded, at most every ten seconds.

struct SealTimer {
    /// Nanoseconds without an append after which the log is sealed.
    static let idleTime: UInt64 = 1_000_000_000
    /// The durable position of a log that is never idle is recorded this often, in nanoseconds.
    static let busyTime: UInt64 = 10_000_000_000

    /// Whether anything became durable since the log was sealed, or a crash left it unsealed.
    private(set) var isUnsealed = false
    private var lastWrite: UInt64 = 0
    private var lastRecord: UInt64 = 0

    mutating func noteWrite(now: UInt64) {
        lastWrite = now
        guard !isUnsealed else { return }
        isUnsealed = true
        lastRecord = now
    }

    /// Whether ``due(now:)`` would return a seal. The seal of a busy log counts only if `allowsBusy`.
    func isDue(now: UInt64, allowsBusy: Bool) -> Bool {
        now - lastWrite >= Self.idleTime || allowsBusy && now - lastRecord >= Self.busyTime
    }

    /// Returns the seal that is due, if any, and records it as done.
    mutating func due(now: UInt64) -> StorageRequest.Seal? {
        guard isUnsealed else { return nil }
        if now - lastWrite >= Self.idleTime {
            isUnsealed = false
            return .end
        }
        guard now - lastRecord >= Self.busyTime else { return nil }
        lastRecord = now
        return .floor
    }
}
