// The leader's last contact with each member. This is not replicated: a new leader gives every member a full session
// time-out.

/// The sessions of all members, at the leader. Times are in milliseconds of any clock that does not go back.
package struct GroupSessions: Sendable {
    private var ends: [GroupMemberName: UInt64] = [:]

    /// Begins a leader's term: every member has its full session time-out from now on.
    package init(_ coordinator: GroupCoordinator, time: UInt64) {
        for (name, milliseconds) in coordinator.sessionTimeouts { ends[name] = time.after(milliseconds) }
    }

    /// Extends a member's session.
    ///
    /// Call it for requests that keep a member alive, including a static member's temporary leave. Also call it while a
    /// classic join or sync waits for its answer, because clients send no heartbeats then.
    package mutating func noteContact(_ name: GroupMemberName, sessionTimeoutMs: UInt32, time: UInt64) {
        ends[name] = time.after(sessionTimeoutMs)
    }

    /// The members to name as silent in the next ``GroupTick``, in order. They are named again until the coordinator
    /// has removed them or their sessions are extended.
    ///
    /// - Complexity: linear in members.
    package mutating func silentMembers(in coordinator: GroupCoordinator, time: UInt64) -> [GroupMemberName] {
        let due = ends.filter { $0.value <= time }.map(\.key).sorted()
        var silent: [GroupMemberName] = []
        for name in due {
            if coordinator.sessionTimeoutMs(of: name) == nil { ends[name] = nil } else { silent.append(name) }
        }
        return silent
    }
}
