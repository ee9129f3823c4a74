// The visible state of all groups of a node, written by the host's thread and read by front ends.
package import Raft
import Synchronization

/// A thread-safe table of the status, leader and outage of each group.
package final class StatusTable: Sendable {
    private let table = Mutex<[GroupID: GroupStatus]>([:])
    private let outageTable = Mutex<[GroupID: GroupOutage]>([:])
    /// The leaders that peers have announced, and whether contact was lost since.
    private let leaderTable = Mutex<[GroupID: (term: Term, leader: NodeID, isLost: Bool)]>([:])
    /// What the newest leader of each partition, this node included, has said about its replicas.
    private let replicaTable: Mutex<[GroupID: LedGroup]> = Mutex([:])

    /// Creates an empty table.
    package init() {}

    /// Stores the status of a local group.
    package func set(_ status: GroupStatus, of group: GroupID) {
        let before = table.withLock { $0.updateValue(status, forKey: group) }
        guard status.leader == nil, !status.isLeaving, let lost = before?.leader else { return }
        // The leader was lost, so its announcement is obsolete.
        leaderTable.withLock { if $0[group]?.leader == lost { $0[group] = nil } }
    }

    /// Returns a group's status, or nil if the group does not run on this node.
    package func status(of group: GroupID) -> GroupStatus? {
        table.withLock { $0[group] }
    }

    /// Records a leader's announcement, unless one with a newer term is known.
    package func note(leader: NodeID, of group: GroupID, term: Term) {
        leaderTable.withLock { table in
            if let known = table[group], known.term > term { return }
            table[group] = (term, leader, false)
        }
    }

    /// Records what a leader says about its replicas, unless the leader of a newer term has spoken.
    package func note(_ led: LedGroup) {
        replicaTable.withLock { if $0[led.group]?.term ?? 0 <= led.term { $0[led.group] = led } }
    }

    /// The last that a leader has said about a partition's replicas.
    package func replicas(of group: GroupID) -> LedGroup? { replicaTable.withLock { $0[group] } }

    /// Returns the leader of a local or remote group, or nil if none is known.
    package func leader(of group: GroupID) -> NodeID? { leadership(of: group)?.leader }

    /// Returns the leader of a local or remote group with the term in which it leads.
    package func leadership(of group: GroupID) -> (leader: NodeID, term: Term)? {
        newestLeader(of: group).map { ($0.leader, $0.term) }
    }

    /// Returns ``leadership(of:)`` together with ``isLeaderLost(of:)``. A replica that the group has removed sleeps on
    /// with its old leader, so an announcement then goes first.
    package func newestLeader(of group: GroupID) -> (term: Term, leader: NodeID, isLost: Bool)? {
        let own = table.withLock { $0[group].map { (term: $0.term, leader: $0.leader, isLeaving: $0.isLeaving) } }
        let known = own.flatMap { own in own.leader.map { (own.term, $0, false) } }
        if known != nil, own?.isLeaving == false { return known }
        guard let told = leaderTable.withLock({ $0[group] }), told.term >= own?.term ?? 0 else { return known }
        return told
    }

    /// The leader for a replica that knows none itself, as one that moves here or away. A replica that has lost its
    /// leader has dropped that leader's announcement.
    package func announcedLeader(of group: GroupID) -> NodeID? {
        newestLeader(of: group).flatMap { $0.isLost ? nil : $0.leader }
    }

    /// Records that contact with a peer is lost or back. A lost peer's announcements stay as hints, because clients may
    /// still reach it.
    package func note(isLost: Bool, _ peer: NodeID) {
        leaderTable.withLock { table in
            table = table.mapValues { ($0.term, $0.leader, $0.leader == peer ? isLost : $0.isLost) }
        }
    }

    /// Whether ``leader(of:)`` rests on the announcement of a peer that was lost since.
    package func isLeaderLost(of group: GroupID) -> Bool { newestLeader(of: group)?.isLost == true }

    /// Removes the status and outage of a group that left this node.
    package func forget(_ group: GroupID) {
        table.withLock { $0[group] = nil }
        outageTable.withLock { $0[group] = nil }
    }

    /// Removes the announcements of a deleted group.
    package func forgetLeader(of group: GroupID) {
        leaderTable.withLock { $0[group] = nil }
        replicaTable.withLock { $0[group] = nil }
    }

    /// The number of groups that run on this node.
    package var count: Int { table.withLock { $0.count } }

    /// The groups that run on this node, sorted.
    package var all: [(group: GroupID, status: GroupStatus)] {
        table.withLock { table in
            table.map { ($0.key, $0.value) }.sorted { $0.0 < $1.0 }
        }
    }

    /// Records a group's outage on this node; nil ends it.
    package func set(_ outage: GroupOutage?, of group: GroupID) {
        outageTable.withLock { $0[group] = outage }
        if outage != nil { table.withLock { $0[group] = nil } }
    }

    /// Why a group is out of service on this node; nil when it is not.
    package func outage(of group: GroupID) -> GroupOutage? {
        outageTable.withLock { $0[group] }
    }

    /// All groups that are out of service on this node, sorted.
    package var outages: [GroupOutage] {
        outageTable.withLock { $0.values.sorted { $0.group < $1.group } }
    }
}
