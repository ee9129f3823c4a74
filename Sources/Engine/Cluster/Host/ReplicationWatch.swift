// Counts the partitions that have fewer replicas than they should, for metrics. A replica that is a moment behind, as
// the slowest of a busy group always is, does not count as missing.
package import Raft

/// The replicas that this node knows to be behind or away.
package struct MissingReplicas: Sendable {
    /// Of the partitions that this node leads.
    var behind: [GroupID: [NodeID]] = [:]
    /// Only a leader knows its followers' positions. For other partitions, silence is the only evidence.
    package var silent: [NodeID] = []

    package func contains(_ node: NodeID, of group: GroupID) -> Bool {
        silent.contains(node) || behind[group]?.contains(node) == true
    }
}

struct ReplicationWatch {
    /// Nanoseconds between checks, which is also the lag that a replica is allowed.
    static let interval: UInt64 = 1_000_000_000

    /// Nanoseconds after a start in which no peer counts as silent, because it may still be connecting.
    static let settlingTime: UInt64 = 3_000_000_000

    private var firstLook: UInt64?
    private var nextLook: UInt64 = 0
    /// The commit index of each group led here, as of the last check.
    private var committed: [GroupID: LogIndex] = [:]
    /// The replicas that the last check missed.
    private(set) var behind: [GroupID: [NodeID]] = [:]

    mutating func hasSettled(now: UInt64) -> Bool {
        let first = firstLook ?? now
        firstLook = first
        return now >= first + Self.settlingTime
    }

    mutating func isDue(now: UInt64) -> Bool {
        guard now >= nextLook else { return false }
        nextLook = now + Self.interval
        return true
    }

    /// Counts the partitions led here with a replica that is not yet a voter, is down, or is behind the last check's
    /// commit index.
    /// - Parameter all: the target of a group without assigned nodes.
    mutating func countUnderReplicated(_ groups: [Group], orElse all: GroupTarget, isAlive: (NodeID) -> Bool) -> Int {
        behind = [:]
        var next: [GroupID: LogIndex] = [:]
        for group in groups where group.id >= .firstPartition && group.core.role == .leader {
            let expected = committed[group.id] ?? 0
            let missing = group.target(orElse: all).voters.filter { node in
                if node == group.core.id { return false }
                guard group.core.configuration.voters.contains(node), isAlive(node) else { return true }
                return (group.core.matchIndex(of: node) ?? 0) < expected
            }
            if !missing.isEmpty { behind[group.id] = missing }
            next[group.id] = group.core.commitIndex
        }
        committed = next
        return behind.count
    }
}
