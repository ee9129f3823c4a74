// Which groups a turn has to look at: the dirty ones, to which something happened, and at ticks the awake ones, whose
// timers run. A group that sleeps (`RaftCore+Quiescence`) and has nobody waiting costs nothing, however many there are.
import Raft

final class GroupSchedule {
    /// What the schedule remembers of a group; kept by the group, written here only.
    final class Slot {
        fileprivate(set) var isDirty = false
        fileprivate var isAwake = false
    }

    // Unchecked: every turn reads these lists several times, and nothing that changes one calls back into this type.
    @exclusivity(unchecked) private var dirty: [Group] = []
    @exclusivity(unchecked) private(set) var awake: [Group] = []

    /// Bytes that each group may keep of its log in memory beyond what it needs; follows from how many groups there
    /// are.
    private(set) var tailBytes = LogTail.keptBytesMax

    func setGroupCount(_ count: Int) { tailBytes = LogTail.keptBytes(ofGroups: count) }

    var hasDirty: Bool { !dirty.isEmpty }

    /// Something happened to the group: it gets its part of this turn, or of the next when this one is past it.
    func touch(_ group: Group) {
        if !group.slot.isDirty {
            group.slot.isDirty = true
            dirty.append(group)
        }
        if !group.slot.isAwake {
            group.slot.isAwake = true
            awake.append(group)
        }
    }

    /// The groups of this turn, in the order in which they were touched. Until ``endTurn(_:)`` it is this turn that
    /// looks after what happens to them.
    func beginTurn() -> [Group] {
        let turn = dirty
        dirty.removeAll(keepingCapacity: true)
        return turn
    }

    func endTurn(_ turn: [Group]) {
        for group in turn { group.slot.isDirty = false }
    }

    /// Groups whose proposals are delayed.
    @exclusivity(unchecked) private var delayed: [Group] = []

    func delay(_ group: Group) {
        if !delayed.contains(where: { $0 === group }) { delayed.append(group) }
    }

    /// When the first of the delayed groups may go on.
    var nextRelease: UInt64 { delayed.lazy.map(\.proposals.releaseTime).min() ?? .max }

    func releaseDelayed(now: UInt64) {
        guard !delayed.isEmpty else { return }
        for group in delayed where group.proposals.releaseTime <= now { touch(group) }
        delayed.removeAll { $0.proposals.releaseTime <= now }
    }

    /// The host ends.
    func removeAll() {
        dirty = []
        awake = []
        delayed = []
    }

    /// The group is gone.
    func remove(_ group: Group) {
        dirty.removeAll { $0 === group }
        awake.removeAll { $0 === group }
        delayed.removeAll { $0 === group }
    }

    /// Lets go of the groups that need no ticks.
    func dropSleeping() {
        guard awake.contains(where: \.needsNoTicks) else { return }
        awake.removeAll { group in
            guard group.needsNoTicks else { return false }
            group.slot.isAwake = false
            return true
        }
    }
}
