// Selects the groups that a turn visits: dirty groups, which had an event, and on ticks the awake groups, whose timers
// run. A sleeping group (`RaftCore+Quiescence`) without waiting requests gets no Raft ticks.
import Raft

final class GroupSchedule {
    /// A group's scheduling flags. The group stores them.
    struct Slot {
        private(set) var isDirty = false
        private(set) var isAwake = false
        private(set) var isRemoved: Bool = false
        /// Whether the running turn leaves work for the next one.
        private var hasMore: Bool = false
        /// The number of ticks that may skip the group, and the number that have skipped it.
        private(set) var quietTicks: Int = 0
        private var owedTicks: Int = 0

        /// - Returns: the flags as they were.
        fileprivate mutating func touch() -> (isDirty: Bool, isAwake: Bool) {
            (exchange(&isDirty, with: true), exchange(&isAwake, with: true))
        }

        /// Asks for the next turn too. Call it during the group's turn.
        mutating func noteMore() { hasMore = true }

        /// - Returns: whether the group needs the next turn too.
        fileprivate mutating func endTurn() -> Bool {
            isDirty = false
            return exchange(&hasMore, with: false)
        }

        fileprivate mutating func remove() { isRemoved = true }

        fileprivate mutating func sleep() { isAwake = false }

        /// Returns whether this tick may skip the group. The core then gets it before its next input.
        mutating func skipsTick() -> Bool {
            guard !isDirty, owedTicks < quietTicks else { return false }
            owedTicks += 1
            return true
        }

        /// Returns the ticks that the core must get before any other input.
        mutating func drainOwedTicks() -> Int {
            quietTicks = 0
            return exchange(&owedTicks, with: 0)
        }

        /// - Parameter ticks: counted from the last tick that the core got.
        mutating func noteQuiet(ticks: Int) { quietTicks = ticks }
    }

    // Unchecked: every turn reads these lists several times, and nothing that changes one calls back into this type.
    @exclusivity(unchecked) private var dirty: [Group] = []
    @exclusivity(unchecked) private var turn: [Group] = []
    @exclusivity(unchecked) private(set) var awake: [Group] = []

    /// Bytes of log that each group may cache in memory. Depends on the number of groups.
    private(set) var tailBytes = LogTail.keptBytesMax

    func setGroupCount(_ count: Int, within memory: MemoryBudget) {
        tailBytes = LogTail.keptBytes(ofGroups: count, within: memory)
    }

    var hasDirty: Bool { !dirty.isEmpty }

    /// Marks a group dirty and awake. It runs in this turn, or in the next if this turn's groups are already chosen.
    func touch(_ group: Group) {
        let before = group.slot.touch()
        if !before.isDirty { dirty.append(group) }
        if !before.isAwake { awake.append(group) }
    }

    /// Calls `body` with this turn's groups in the order in which they were touched. They stay dirty until
    /// `endTurn(of:)`, so touching them again schedules no further turn.
    @inline(__always)
    func withTurn(_ body: ([Group]) -> Void) {
        swap(&turn, &dirty)
        body(turn)
        turn.moveEach { _ in }
    }

    func endTurn(of group: Group) {
        assert(group.slot.isDirty && group.slot.isAwake, "a turn visits a group once, and only an awake one")
        if group.slot.endTurn() { touch(group) }
        group.planTicks()
    }

    /// Groups whose proposals are delayed.
    @exclusivity(unchecked) private var delayed: [Group] = []

    func delay(_ group: Group) {
        if !delayed.contains(where: { $0 === group }) { delayed.append(group) }
    }

    /// When the first of the delayed groups may go on.
    var nextRelease: UInt64 { delayed.lazy.map(\.proposer.queue.releaseTime).min() ?? .max }

    func releaseDelayed(now: UInt64) {
        guard !delayed.isEmpty else { return }
        for group in delayed where group.proposer.queue.releaseTime <= now { touch(group) }
        delayed.removeAll { $0.proposer.queue.releaseTime <= now }
    }

    /// Before this time, no idle group has to check its log.
    private var snapshotsDue: UInt64 = 0
    /// The groups whose snapshots have something to do on the next tick.
    private var busySnapshots: [GroupID] = []

    func noteBusySnapshots(of group: GroupID) { busySnapshots.append(group) }

    func drainBusySnapshots() -> [GroupID] { exchange(&busySnapshots, with: []) }

    func noteSnapshots(dueAt time: UInt64) { snapshotsDue = min(snapshotsDue, time) }

    /// Returns whether any idle group's check is due. If so, all groups must note their times again.
    func beginSnapshotTick(now: UInt64) -> Bool {
        guard now >= snapshotsDue else { return false }
        snapshotsDue = .max
        return true
    }

    func removeAll() {
        dirty = []
        awake = []
        delayed = []
    }

    func remove(_ group: Group) {
        group.slot.remove()
        dirty.removeAll { $0 === group }
        awake.removeAll { $0 === group }
        delayed.removeAll { $0 === group }
    }

    /// Removes the groups that need no ticks from the list of awake groups.
    func dropSleeping() {
        guard awake.contains(where: { $0.slot.quietTicks == 0 && $0.needsNoTicks }) else { return }
        awake.removeAll { group in
            guard group.needsNoTicks else { return false }
            assert(!group.log.hasRequests, "no group sleeps on a write that it has not submitted")
            group.slot.sleep()
            return true
        }
    }
}
