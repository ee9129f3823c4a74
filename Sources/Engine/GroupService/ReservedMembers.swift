// Member ids that the leader has handed out, and with which nobody has joined yet. They are not replicated: a client
// whose id is forgotten is told that it is unknown, and asks for another.
import ConsumerGroups

/// A leader's reserved member ids. Times are in milliseconds.
struct ReservedMembers: Sendable {
    /// Ids that are remembered. One more makes the leader forget them.
    static let countMax: Int = 10_000

    private var ends: [GroupMemberName: UInt64] = [:]

    mutating func reserve(_ name: GroupMemberName, until end: UInt64) {
        if ends.count >= Self.countMax { ends.removeAll() }
        ends[name] = end
    }

    /// Whether the id was reserved. An id can be claimed once, so a member that was removed can't come back unnoticed.
    mutating func claim(_ name: GroupMemberName, now: UInt64) -> Bool {
        ends.removeValue(forKey: name).map { now < $0 } ?? false
    }
}
