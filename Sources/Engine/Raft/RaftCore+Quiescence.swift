// Optional sleep for idle groups (CockroachDB's quiescence): no heartbeats or timers until a member has an event. A
// member may sleep only if it has every entry and knows that all are committed. Messages wake it. The host watches the
// leader's node for all groups at once and sends `forgetLeader` when that node is lost.

extension RaftCore {
    /// Leader: tells everybody to sleep once all are equal and nothing is under way. True when the group sleeps.
    mutating func sleepIfIdle(_ ready: inout Ready) -> Bool {
        if settings.quiesceTicks == 0 { return false }
        idleTicks = isIdle ? idleTicks + 1 : 0
        // Activity is not part of `isIdle`: the quorum check clears it every `lossTicks`, which may be less than
        // `quiesceTicks`.
        if idleTicks < settings.quiesceTicks || !isEveryoneActive { return false }
        for slot in progress.indices where progress[slot].id != id {
            var heartbeat = message(.heartbeat, to: progress[slot].id)
            heartbeat.commit = commitIndex
            heartbeat.index = lastIndex
            heartbeat.force = true
            ready.messages.append(heartbeat)
        }
        // A sleeping group counts no ticks, so its lease would never expire.
        voidLease()
        isAsleep = true
        return true
    }

    var isIdle: Bool {
        guard commitIndex == lastIndex, appliedIndex == commitIndex, reads.count == 0, transferTarget == nil,
            configurationEntries.isEmpty, !configuration.isJoint
        else { return false }
        for slot in progress.indices where progress[slot].id != id {
            guard progress[slot].match == lastIndex, !progress[slot].isRecovering else { return false }
        }
        return true
    }

    private var isEveryoneActive: Bool {
        progress.allSatisfy { $0.id == id || $0.recentActive }
    }

    /// Puts a follower to sleep on the leader's request. It stays awake if it is behind, or has a pending read, which
    /// could not time out in sleep. Its response then wakes the leader.
    mutating func fallsAsleep(_ heartbeat: Message) -> Bool {
        guard heartbeat.force, settings.quiesceTicks > 0, !isRecovering, reads.count == 0 || Mutant.isOn(.readerSleeps)
        else { return false }
        let isComplete = heartbeat.index == lastIndex && commitIndex == lastIndex
        guard isComplete || Mutant.isOn(.quiesceBehind) else { return false }
        isAsleep = true
        return true
    }

    /// Wakes the group, except for ticks, pauses, completions and repeated requests to sleep.
    mutating func wake(for input: Input, _ ready: inout Ready) {
        switch input {
        case .tick, .appendDurable, .hardStateDurable, .applied, .entriesAvailable, .paused:
            break
        case .receive(let message) where message.kind == .heartbeat && message.force && message.term == term:
            break
        case .unreachable where role == .leader:
            wake(&ready)
            // The host has been patient with the member already.
            electionElapsed = patienceTicks
        default:
            wake(&ready)
        }
    }

    mutating func wake(_ ready: inout Ready) {
        isAsleep = false
        idleTicks = 0
        electionElapsed = 0
        guard role == .leader else { return }
        for slot in progress.indices { progress[slot].recentActive = true }
        broadcastHeartbeat(&ready)
    }
}
