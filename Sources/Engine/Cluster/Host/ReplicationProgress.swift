// How far the other members are behind this node, and how much of the snapshots that are under way is still to come,
// for metrics. It only reads, once a second, on the host's thread.
import Raft

/// The replication lag of other members and the progress of snapshot transfers.
package struct ReplicationProgress: Sendable, Hashable {
    /// Snapshots under way in one direction.
    package struct Transfers: Sendable, Hashable {
        /// The number of running transfers.
        package var count = 0
        /// Bytes that are still to come.
        package var remainingBytes: UInt64 = 0

        fileprivate mutating func add(_ bytes: UInt64?) {
            guard let bytes else { return }
            count += 1
            remainingBytes += bytes
        }
    }

    /// Entries that each other member has not confirmed, by its name: the sum over the groups that this node leads,
    /// except those that still probe for a live member's first position.
    package private(set) var entriesBehind: [String: UInt64] = [:]
    /// The snapshots that this node is sending.
    package private(set) var sending = Transfers()
    /// The snapshots that this node is receiving.
    package private(set) var receiving = Transfers()

    init() {}

    /// - Complexity: O(groups × members).
    init(_ groups: [Group], of members: [Member], except own: NodeID, isAlive: (NodeID) -> Bool) {
        var behind: [NodeID: UInt64] = [:]
        for group in groups {
            sending.add(group.snapshots?.sender.remainingBytes)
            receiving.add(group.snapshots?.receiver.remainingBytes)
            guard group.core.role == .leader else { continue }
            let last = group.core.lastIndex
            for node in group.core.configuration.voters + group.core.configuration.learners where node != own {
                let confirmed = group.ask { $0.matchIndex(of: node) } ?? 0
                // A new leader does not know its followers' positions yet.
                if confirmed == 0, group.core.isProbing(node), isAlive(node) { continue }
                behind[node, default: 0] += last - min(last, confirmed)
            }
        }
        for member in members where member.id != own { entriesBehind[member.name] = behind[member.id] ?? 0 }
    }
}
