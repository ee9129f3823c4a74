// Selects the groups that a turn visits: dirty groups, which had an event, and on ticks the awake groups, whose timers
// run. A sleeping group (`RaftCore+Quiescence`) without waiting requests gets no Raft ticks.
import Raft

final class GroupSchedule {
    /// A group's scheduling flags. The group stores them; only the schedule writes them.
    final class Slot {
        fileprivate(set) var isDirty = false
        fileprivate(set) var isAwake = false
    }

    // Unchecked: every turn reads these lists several times, and nothing that changes one calls back into this type.
    @exclusivity(unchecked) private var dirty: [Group] = []
    @exclusivity(unchecked) private(set) var awake: [Group] = []

    /// Bytes of log that each group may cache in memory. Depends on the number of groups.
    private(set) var tailBytes = LogTail.keptBytesMax

    func setGroupCount(_ count: Int) { tailBytes = LogTail.keptBytes(ofGroups: count) }

    var hasDirty: Bool { !dirty.isEmpty }

    /// Marks a group dirty and awake. It runs in this turn, or in the next if this turn's groups are already chosen.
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

    /// Returns this turn's groups in the order in which they were touched. They stay dirty until `endTurn(_:)`, so
    /// touching them again schedules no further turn.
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

    func removeAll() {
        dirty = []
        awake = []
        delayed = []
    }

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
