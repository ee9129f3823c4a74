// Member ids that the leader has handed out, and with which nobody has joined yet. They are not replicated: a client
// whose id is forgotten is told that it is unknown, and asks for another.
import Base
import ConsumerGroups

/// A leader's reserved member ids. Times are in milliseconds.
struct ReservedMembers: Sendable {
    /// The most ids that are remembered, each for one session timeout. One more makes the leader forget the half that
    /// expires first. Their clients get `UNKNOWN_MEMBER_ID`, and ask again.
    static let countMax: Int = 10_000

    private var ends: [GroupMemberName: UInt64] = [:]

    mutating func reserve(_ name: GroupMemberName, until end: UInt64) {
        if ends.count >= Self.countMax {
            let first = ends.sorted { ($0.value, $0.key) < ($1.value, $1.key) }.prefix(Self.countMax / 2)
            for (name, _) in first { ends[name] = nil }
            Eviction.reservedMember.count(first.count)
        }
        ends[name] = end
    }

    /// Whether the id was reserved. An id can be claimed once, so a member that was removed can't come back unnoticed.
    mutating func claim(_ name: GroupMemberName, now: UInt64) -> Bool {
        ends.removeValue(forKey: name).map { now < $0 } ?? false
    }
}
