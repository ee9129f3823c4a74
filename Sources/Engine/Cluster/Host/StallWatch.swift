// Detects stalls of this node's process, log disk and store maintenance. A node with a stalled disk still sends
// heartbeats, so its peers would not notice (etcd #13527, hashicorp/raft #666). It must report the stall and resign its
// leaderships itself.

struct StallWatch {
    /// The end of the last pause of this process, on the host's clock.
    private(set) var pauseEnd: UInt64 = 0
    private(set) var isStorageStalled = false
    private(set) var isMaintenanceStalled = false
    private var nextNotice: UInt64 = 0

    mutating func notePause(until now: UInt64) { pauseEnd = now }

    /// Checks the age of the oldest running log operation. Returns true when a stall begins.
    mutating func watchStorage(busySince since: UInt64?, now: UInt64, limit: UInt64) -> Bool {
        let isStalled = hasLasted(since: since, now: now, limit)
        defer { isStorageStalled = isStalled }
        return isStalled && !isStorageStalled
    }

    /// Checks how long maintenance has blocked writers without progress. Returns true when a stall begins. A leader in
    /// this state blocks its group's writes, and no follower notices.
    mutating func watchMaintenance(stuckSince since: UInt64?, now: UInt64, limit: UInt64) -> Bool {
        let isStalled = hasLasted(since: since, now: now, limit)
        defer { isMaintenanceStalled = isStalled }
        return isStalled && !isMaintenanceStalled
    }

    /// Whether the groups are to be told that the node is stalled: at once, and again every `interval`.
    mutating func isNoticeDue(now: UInt64, isNew: Bool, interval: UInt64) -> Bool {
        guard isStorageStalled || isMaintenanceStalled, isNew || now >= nextNotice else { return false }
        nextNotice = now + interval
        return true
    }

    /// Whether more than `limit` has passed since `since` and since the last process pause.
    func hasLasted(since: UInt64?, now: UInt64, _ limit: UInt64) -> Bool {
        guard let since else { return false }
        let start = max(since, pauseEnd)
        return now > start && now - start > limit
    }
}
