// Removed groups whose files other threads still use. Code that opens, moves or deletes those files waits here until
// the group's log writes, apply task and snapshot tasks have finished. Log reads are not tracked.

struct LeavingGroups {
    private struct Waiter {
        var group: GroupID
        var body: () -> Void
    }
    private var groups: [Group] = []
    private var waiters: [Waiter] = []

    /// Nobody waits for a group's files.
    var hasNoWaiters: Bool { waiters.isEmpty }

    /// The group was taken out of the host.
    mutating func add(_ group: Group) { if group.isInUse { groups.append(group) } }

    /// Whether other threads still use the files of a removed group.
    func isInUse(_ id: GroupID) -> Bool { groups.contains { $0.id == id } }

    /// Has `body` called once the group is no longer in use, with the next tick at the earliest.
    mutating func whenUnused(_ id: GroupID, _ body: @escaping () -> Void) {
        waiters.append(Waiter(group: id, body: body))
    }

    /// Takes out the waiters whose groups' files are not used any more.
    mutating func drainUnused() -> [() -> Void] {
        guard !waiters.isEmpty else { return [] }
        let inUse = groups.map(\.id)
        let ready = waiters.filter { !inUse.contains($0.group) }
        waiters.removeAll { !inUse.contains($0.group) }
        return ready.map(\.body)
    }

    /// Handles a storage receipt for a removed group.
    mutating func stored(_ receipt: StorageReceipt) {
        for group in groups where group.id == receipt.group { _ = group.log.complete(through: receipt.sequence) }
        groups.removeAll { !$0.isInUse }
    }

    /// Handles the end of a snapshot task of a removed group.
    mutating func finishedSnapshotTask(of id: GroupID) {
        for group in groups where group.id == id { group.snapshots?.endTask() }
        groups.removeAll { !$0.isInUse }
    }

    /// Handles the end of an apply task of a removed group.
    mutating func applied(_ outcome: ApplyOutcome) {
        for group in groups where group.id == outcome.group { group.applier.abandonTask() }
        groups.removeAll { !$0.isInUse }
    }
}
