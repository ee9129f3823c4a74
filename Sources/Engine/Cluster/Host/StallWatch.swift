// Detects stalls of this node's process, log disk and store maintenance, and of the commits of the keys that it leads.
// A node with a stalled disk still sends heartbeats, so its peers would not notice (etcd #13527, hashicorp/raft #666).
// It must report the stall and resign its leaderships itself. A pause of the process stops these timers, and must never
// reset them: pauses that recur would then hide a stall for good.
import Raft

struct StallWatch {
    /// How long something has lasted while this process ran.
    private struct Timer {
        private var since: UInt64?
        private var pausedNanoseconds: UInt64 = 0

        mutating func note(pause: Range<UInt64>) {
            if let since { pausedNanoseconds += pause.upperBound - min(max(pause.lowerBound, since), pause.upperBound) }
        }

        /// Returns the nanoseconds since `start` without the pauses; 0 for nil.
        mutating func measure(since start: UInt64?, now: UInt64, lastPause: Range<UInt64>) -> UInt64 {
            if start != since {
                // An operation that has run beside the last one may have seen all its pauses.
                let shared = start ?? .max < lastPause.lowerBound ? pausedNanoseconds : 0
                (since, pausedNanoseconds) = (start, 0)
                note(pause: lastPause)
                pausedNanoseconds = max(pausedNanoseconds, shared)
            }
            return since.map { now - min(now, $0 + pausedNanoseconds) } ?? 0
        }
    }

    private(set) var isStorageStalled = false
    /// How long the oldest log operation had run at the last check, in nanoseconds.
    private(set) var storageBusyNanoseconds: UInt64 = 0
    private(set) var isMaintenanceStalled = false
    private(set) var areCommitsStalled: Bool = false
    private var lastPause: Range<UInt64> = 0..<0
    private var storage: Timer = Timer()
    private var maintenance: Timer = Timer()
    private var commits: Timer = Timer()
    /// The commit index that has not advanced, and when that was first seen.
    private var stuckCommit: (index: LogIndex, since: UInt64)?
    private var nextNotice: UInt64 = 0

    /// The end of the last pause of this process, on the host's clock.
    var pauseEnd: UInt64 { lastPause.upperBound }

    mutating func notePause(of nanoseconds: UInt64, until now: UInt64) {
        lastPause = now - nanoseconds..<now
        storage.note(pause: lastPause)
        maintenance.note(pause: lastPause)
        commits.note(pause: lastPause)
    }

    /// Checks the age of the oldest running log operation. Returns true when a stall begins.
    mutating func watchStorage(busySince since: UInt64?, now: UInt64, limit: UInt64) -> Bool {
        storageBusyNanoseconds = storage.measure(since: since, now: now, lastPause: lastPause)
        let isStalled = storageBusyNanoseconds > limit
        defer { isStorageStalled = isStalled }
        return isStalled && !isStorageStalled
    }

    /// Checks how long maintenance has blocked writers without progress. Returns true when a stall begins. A leader in
    /// this state blocks its group's writes, and no follower notices.
    mutating func watchMaintenance(stuckSince since: UInt64?, now: UInt64, limit: UInt64) -> Bool {
        let isStalled = maintenance.measure(since: since, now: now, lastPause: lastPause) > limit
        defer { isMaintenanceStalled = isStalled }
        return isStalled && !isMaintenanceStalled
    }

    /// Checks how long a leader's commits have stood still. Any commit ends the stall, so load alone causes none.
    /// - Parameter index: the commit index, if an entry waits for a majority or would have to; otherwise nil.
    mutating func watchCommits(waitingAt index: LogIndex?, now: UInt64, limit: UInt64) {
        if index != stuckCommit?.index { stuckCommit = index.map { ($0, now) } }
        areCommitsStalled = commits.measure(since: stuckCommit?.since, now: now, lastPause: lastPause) > limit
    }

    /// Whether the groups are to be told that the node is stalled: at once, and again every `interval`.
    mutating func isNoticeDue(now: UInt64, isNew: Bool, interval: UInt64) -> Bool {
        guard isStorageStalled || isMaintenanceStalled, isNew || now >= nextNotice else { return false }
        nextNotice = now + interval
        return true
    }
}
