// The groups of a node. A group runs or is out of service, never both. Only a running group gets turns, ticks and
// messages, and has its log sealed when it is idle (see `SealTimer`).
//
// Other threads may still use the files of a group that has stopped running. Code that opens, moves or deletes those
// files waits here until the group's log writes, apply task and snapshot tasks have finished. Reads are not tracked.
import Raft

final class GroupTable: HostPart {
    /// The most logs sealed per tick, so that seals don't crowd out writes. The lower limit applies during elections,
    /// whose votes wait for the same disk.
    static let sealsPerTickMax: Int = 32
    static let sealsPerTickInElections: Int = 1
    /// The most ticks over which the seals of busy logs are spread. A tick seals one busy log, and one more for each
    /// `busySealTicks` unsealed logs. The others wait for a later tick.
    static let busySealTicks: Int = 500

    let context: HostContext
    /// The running groups, sorted by id.
    private(set) var all: [Group] = []
    private(set) var withSnapshots: [Group] = []
    private var byID: [GroupID: Group] = [:]
    /// Groups whose logs lack a final sync marker.
    private var unsealed: [Group] = []
    /// Groups that may hold entries in memory.
    private var unswept: [Group] = []
    private(set) var outages: OutageTable = OutageTable()
    /// The removed groups whose files are still in use, and the calls that wait for those files.
    private var leaving: [Group] = []
    private var waiters: [(group: GroupID, body: () -> Void)] = []

    init(context: HostContext) { self.context = context }

    subscript(id: GroupID) -> Group? { byID[id] }

    /// Whether the group still runs. A failure may remove it in the middle of a turn.
    func isRunning(_ group: Group) -> Bool { !group.slot.isRemoved }

    var needsNoTicks: Bool { unsealed.isEmpty && waiters.isEmpty }

    func add(_ group: Group, isSealed: Bool) {
        schedule.touch(group)
        all.insert(group, at: all.lastIndex { $0.id < group.id }.map { $0 + 1 } ?? 0)
        byID[group.id] = group
        if group.snapshots != nil { withSnapshots.append(group) }
        group.snapshots?.wake()
        schedule.setGroupCount(all.count, within: inbox.memory)
        if !isSealed { noteUnsealed(group) }
        endOutage(of: group.id)
    }

    /// Stops running a group, and fails its requests as ``Group/failRequests(_:unknown:)`` does.
    func remove(_ group: Group, refusal: RequestError, unknown: String) {
        assert(isRunning(group), "a group is removed only once")
        if let place = all.firstIndex(where: { $0 === group }) { all.remove(at: place) }
        if let place = withSnapshots.firstIndex(where: { $0 === group }) { withSnapshots.remove(at: place) }
        unsealed.removeAll { $0 === group }
        unswept.removeAll { $0 === group }
        byID[group.id] = nil
        schedule.setGroupCount(all.count, within: inbox.memory)
        schedule.remove(group)
        group.followers.close(group)
        context.replayReads.cancel(of: group.id)
        group.failRequests(refusal, unknown: unknown)
        if group.isInUse { leaving.append(group) }
    }

    /// Ticks the snapshot transfers and the trimmers, if any of them is due.
    func tickSnapshots() {
        for id in schedule.drainBusySnapshots() {
            if let group = byID[id] { group.snapshots?.tick(in: group, wasListed: true) }
        }
        guard schedule.beginSnapshotTick(now: now) else { return }
        withSnapshots.visit { $0.snapshots?.tick(in: $0, wasListed: false) }
    }

    // MARK: groups that don't run

    func beginOutage(_ outage: GroupOutage, retry: (@Sendable () -> Void)?, closed: ClosedReplica?) {
        assert(byID[outage.group] == nil, "a group that is out of service does not run")
        outages.add(outage, now: now, retry: retry, closed: closed)
    }

    /// Adds the operator's next step to the reason of an outage.
    func advise(_ words: String, about id: GroupID) {
        outages.advise(words, about: id)
        if let outage = outages.outage(of: id) { context.callbacks.outageObserver(id, outage) }
    }

    /// See ``OutageTable/rebuildClosed(_:now:)``.
    func rebuildClosed(_ id: GroupID) -> Bool { outages.rebuildClosed(id, now: now) }

    func endOutage(of id: GroupID) {
        if outages.remove(id) { context.callbacks.outageObserver(id, nil) }
    }

    /// Lets `end` record that a task of another thread has ended, if its group has been removed.
    func endTask(ofRemoved id: GroupID, _ end: (Group) -> Void) {
        guard !leaving.isEmpty else { return }
        for group in leaving where group.id == id { end(group) }
        leaving.removeAll { !$0.isInUse }
    }

    /// Calls `body` once a removed group's files are no longer in use, with the next tick at the earliest.
    func whenUnused(_ id: GroupID, _ body: @escaping () -> Void) { waiters.append((id, body)) }

    /// Starts the attempts to reopen groups that are due, and makes the calls whose files are free.
    func releaseFiles() {
        if outages.isEmpty, waiters.isEmpty { return }
        for retry in outages.drainDue(now: now, isInUse: isInUse) { retry() }
        let ready = waiters.filter { !isInUse($0.group) }
        waiters.removeAll { !isInUse($0.group) }
        for waiter in ready { waiter.body() }
    }

    private func isInUse(_ id: GroupID) -> Bool { leaving.contains { $0.id == id } }

    // MARK: memory

    /// Notes that a log was written.
    func noteUnswept(_ group: Group) {
        if group.isWrittenSinceSweep == nil { unswept.append(group) }
        group.noteUnswept()
    }

    /// Lets the idle groups give their memory back, and returns all that may have done so.
    func sweep() -> [Group] {
        let swept = unswept
        swept.visit { $0.sweep() }
        unswept.removeAll { $0.isWrittenSinceSweep == nil }
        return swept
    }

    // MARK: seals

    /// Notes that a log's end needs a seal, because something became durable or a crash left it so.
    func noteUnsealed(_ group: Group) {
        if !group.seals.isUnsealed { unsealed.append(group) }
        group.noteUnsealed()
    }

    /// Seals idle logs and records the durable position of busy ones. Called on every tick.
    func sealIdleLogs() {
        guard unsealed.contains(where: { $0.seals.isDue(now: now, allowsBusy: true) }) else { return }
        let isSeeking = schedule.awake.contains { $0.core.leader == nil }
        var left = isSeeking ? Self.sealsPerTickInElections : Self.sealsPerTickMax
        // A topic's logs become busy together, and their appends wait behind their seals. So those are spread out.
        var busyLeft = 1 + unsealed.count / Self.busySealTicks
        unsealed.removeAll { group in
            assert(group.seals.isUnsealed, "a log is listed once, and only until it is sealed")
            guard left > 0, let seal = group.sealIfDue(allowsBusy: busyLeft > 0) else { return false }
            if seal == .floor { busyLeft -= 1 }
            left -= 1
            return !group.seals.isUnsealed
        }
    }

    /// Seals all logs at once, at shutdown.
    func sealLogs() {
        for group in unsealed {
            group.log.seal(.end, commit: group.sealedCommit)
            var requests: [StorageRequest] = []
            group.log.drainRequests(into: &requests)
            for request in requests { environment.submit(request) }
        }
        unsealed = []
    }
}
