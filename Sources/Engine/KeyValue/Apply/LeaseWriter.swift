// Grants, renews and ends leases. They run on the cluster's clock, which stands still without a leader. A lease lives
// until an entry ends it. If its keys are too many for one command, it is marked as ending and goes in several steps.
import Storage

/// A command's change to a lease.
enum LeaseChange {
    case stored(LeaseRow)
    case ended(id: Int64)
}

/// Decides one command about a lease. Deleted keys go to `writer`; the caller writes the lease's row.
struct LeaseWriter {
    let keys: StoredKeyspace<EntryRows>
    let writer: CommandWriter
    /// The entry's index, which names a renewal.
    let index: UInt64
    let limits: ApplyLimits

    func grant(id: Int64, seconds: Int64) throws(KeyspaceError) -> LeaseRow {
        if id != 0, try keys.lease(id) != nil { throw .refused(.leaseExists) }
        guard keys.state.leaseCount < limits.leases else {
            throw .refused(.exhausted("\(limits.leases) leases exist; revoke some, or let keys share a lease"))
        }
        var chosen = id
        if id == 0 {
            // Sequences never repeat, not even after a restore. The high bit keeps clear of clients' small numbers.
            chosen = Int64(truncatingIfNeeded: keys.rows.nextSequence | 1 << 62)
            while try keys.lease(chosen) != nil { chosen += 1 }
        }
        return renewed(LeaseRow(id: chosen, grantedSeconds: max(seconds, 1), deadline: 0, renewal: 0))
    }

    func renew(_ id: Int64) throws(KeyspaceError) -> LeaseRow { renewed(try keys.liveLease(id)) }

    /// - Parameter within: the ranges in which all of the lease's keys must lie; nil for any.
    func revoke(_ id: Int64, within: [KeyRange]?) throws(KeyspaceError) -> LeaseChange {
        try end(try keys.liveLease(id), within: within.flatMap { $0.contains(.all) ? nil : $0 })
    }

    /// Returns nil if the lease is gone, was renewed since, or has time left.
    func expire(_ id: Int64, renewal: UInt64) throws(KeyspaceError) -> LeaseChange? {
        guard let lease = try keys.lease(id), lease.renewal == renewal, lease.isOver(at: keys.state.clusterTime) else {
            return nil
        }
        return try end(lease, within: nil)
    }

    private func renewed(_ lease: LeaseRow) -> LeaseRow {
        assert(!lease.isEnding, "a lease that is ending is never renewed")
        var lease = lease
        let seconds = UInt64(clamping: min(lease.grantedSeconds, KeyspaceLimits.leaseSecondsMax))
        lease.deadline = keys.state.clusterTime.addingClamped(seconds * 1000)
        lease.renewal = index
        return lease
    }

    private func end(_ lease: LeaseRow, within: [KeyRange]?) throws(KeyspaceError) -> LeaseChange {
        // Keys that a blind put has taken from the lease.
        var detached: [[UInt8]] = []
        var detachedBytes = 0
        var hasMore = false
        try keys.forEachAttachedKey(of: lease.id) { (key) throws(KeyspaceError) in
            let isFirst = detached.isEmpty && writer.changes.isEmpty
            hasMore = !isFirst && (writer.hasFilledStep || detachedBytes > limits.deletionStep.bytesWritten)
            guard !hasMore else { return false }
            guard let record = try writer.record(of: key), record.lease == lease.id else {
                detached.append(key)
                detachedBytes += key.count
                return true
            }
            let name = KeyDatabase.key(ofRow: key)
            guard within?.contains(where: { $0.contains(name) }) ?? true else { throw .refused(.leaseNotPermitted) }
            try writer.delete(record)
            return true
        }
        guard !hasMore || within == nil else {
            throw .refused(
                .tooLarge(
                    "the lease has too many keys to check against your permissions; let it expire, or delete its "
                        + "keys first"))
        }
        for key in detached { keys.rows.batch.deleteRow(key: KeyspaceRows.attached(key, to: lease.id)) }
        guard hasMore else { return .ended(id: lease.id) }
        assert(!detached.isEmpty || writer.hasChanges, "each step of a lease's end removes a key")
        var ending = lease
        ending.isEnding = true
        return .stored(ending)
    }
}

extension LeaseRow {
    /// The first cluster time at which an expiry ends the lease.
    var end: UInt64 { isEnding ? 0 : deadline.addingClamped(1) }

    func isOver(at time: UInt64) -> Bool { time >= end }

    func description(at time: UInt64) -> LeaseDescription {
        LeaseDescription(
            id: id, grantedSeconds: grantedSeconds,
            remainingMilliseconds: Int64(clamping: deadline - min(time, deadline)))
    }
}

extension StoredKeyspace {
    /// A lease that exists and is not ending.
    func liveLease(_ id: Int64) throws(KeyspaceError) -> LeaseRow {
        guard let lease = try lease(id), !lease.isEnding else { throw .refused(.leaseNotFound) }
        return lease
    }

    /// Answers ``KeyspaceRequest/describeLease(id:withKeys:)`` at a cluster time.
    func describeLease(_ id: Int64, withKeys: Bool, at time: UInt64) throws(KeyspaceError) -> KeyspaceAnswer.Outcome {
        var description = try liveLease(id).description(at: max(time, state.clusterTime))
        guard withKeys else { return .lease(description) }
        var bytes = 0
        try forEachRecord(ofLease: id) { (record) throws(KeyspaceError) in
            guard KeyDatabase(ofRow: record.key) == .zero else { return true }
            bytes += record.key.count + 8
            guard bytes <= KeyspaceLimits.answerBytesMax else {
                throw .refused(.tooLarge("the lease's keys do not fit one answer; ask without them"))
            }
            description.keys.append(record.key)
            return true
        }
        return .lease(description)
    }

    /// Answers ``KeyspaceRequest/listLeases``. A lease that is ending is listed until its last key is gone.
    func listLeases() throws(KeyspaceError) -> KeyspaceAnswer.Outcome {
        .leases(try leases().map(\.id))
    }
}
