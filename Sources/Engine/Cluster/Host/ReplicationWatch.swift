// Counts the partitions that have fewer replicas than they should, for metrics. A replica that is a moment behind, as
// the slowest of a busy group always is, does not count as missing.
import Raft

struct ReplicationWatch {
    /// Nanoseconds between checks, which is also the lag that a replica is allowed.
    static let interval: UInt64 = 1_000_000_000

    private var nextLook: UInt64 = 0
    /// The commit index of each group led here, as of the last check.
    private var committed: [GroupID: LogIndex] = [:]

    mutating func isDue(now: UInt64) -> Bool {
        guard now >= nextLook else { return false }
        nextLook = now + Self.interval
        return true
    }

    /// Counts the partitions led here with a replica that is not yet a voter, is down, or is behind the last check's
    /// commit index.
    /// - Parameter all: the target of a group without assigned nodes.
    mutating func countUnderReplicated(_ groups: [Group], orElse all: GroupTarget, isAlive: (NodeID) -> Bool) -> Int {
        var count = 0
        var next: [GroupID: LogIndex] = [:]
        for group in groups where group.id >= .firstPartition && group.core.role == .leader {
            let expected = committed[group.id] ?? 0
            let isComplete = group.target(orElse: all).voters.allSatisfy { node in
                if node == group.core.id { return true }
                guard group.core.configuration.voters.contains(node), isAlive(node) else { return false }
                return group.core.matchIndex(of: node) ?? 0 >= expected
            }
            if !isComplete { count += 1 }
            next[group.id] = group.core.commitIndex
        }
        committed = next
        return count
    }
}
