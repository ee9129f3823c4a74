// The groups that are out of service on this node. Temporary failures are retried with exponential backoff.

struct OutageTable {
    private struct Entry {
        var outage: GroupOutage
        var attempts: Int
        /// The time of the next attempt on the host's clock; `.max` while one is under way, or if none will come.
        var retryAt: UInt64
        var retry: (@Sendable () -> Void)?
        /// Set if the replica's files are damaged, until its rebuild is granted.
        var closed: ClosedReplica?
        /// What the operator was last told about a closed replica. It outlives the attempts.
        var advice: String?

        var advisedOutage: GroupOutage {
            var outage = outage
            if let advice { outage.reason += "; " + advice }
            return outage
        }
    }
    private var entries: [GroupID: Entry] = [:]

    var isEmpty: Bool { entries.isEmpty }
    /// All outages, sorted by group.
    var all: [GroupOutage] { entries.values.map(\.advisedOutage).sorted { $0.group < $1.group } }

    func outage(of id: GroupID) -> GroupOutage? { entries[id]?.advisedOutage }

    func closed(_ id: GroupID) -> ClosedReplica? { entries[id]?.closed }

    mutating func advise(_ words: String, about id: GroupID) { entries[id]?.advice = words }

    /// Lets a closed replica's rebuild take the place of its next attempt. Returns false while an attempt is under way.
    mutating func rebuildClosed(_ id: GroupID, now: UInt64) -> Bool {
        guard var entry = entries[id], let closed = entry.closed, entry.retryAt != .max else { return false }
        (entry.retry, entry.retryAt, entry.attempts, entry.closed, entry.advice) = (closed.rebuild, now, 0, nil, nil)
        entries[id] = entry
        return true
    }

    /// - Parameter retry: reopens the group; nil leaves it out of service until a restart.
    mutating func add(_ outage: GroupOutage, now: UInt64, retry: (@Sendable () -> Void)?, closed: ClosedReplica?) {
        let before = entries[outage.group]
        let attempts = (before?.attempts ?? 0) + 1
        let delay = min(ClusterHost.reopenDelayMin << UInt64(min(attempts - 1, 16)), ClusterHost.reopenDelayMax)
        entries[outage.group] = Entry(
            outage: outage, attempts: attempts, retryAt: retry == nil ? .max : now + delay, retry: retry,
            closed: closed, advice: closed == nil ? nil : before?.advice)
    }

    /// Ends a group's outage. Returns false if it had none.
    mutating func remove(_ id: GroupID) -> Bool { entries.removeValue(forKey: id) != nil }

    /// Returns the retries that are due, sorted by group, and records them as running.
    /// - Parameter isInUse: tells whether threads still use a group's files.
    mutating func drainDue(now: UInt64, isInUse: (GroupID) -> Bool) -> [@Sendable () -> Void] {
        var due: [@Sendable () -> Void] = []
        for (id, entry) in entries.sorted(by: { $0.key < $1.key }) where entry.retryAt <= now {
            guard let retry = entry.retry, !isInUse(id) else { continue }
            entries[id]?.retryAt = .max
            due.append(retry)
        }
        return due
    }
}
