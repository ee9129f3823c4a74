// Decides what the removal of a member would destroy. A removed member never comes back, so the decision rests on what
// the members say of their replicas now: one that does not answer must never count as a copy.
package import Cluster
package import Raft

/// One member's replica of a group, as that member reports it.
package struct ReplicaReport: Hashable, Sendable {
    package var committed: UInt64
    package var last: UInt64
    /// The group's voters; empty if they were not asked for, or the member's version can't name them.
    package var voters: [NodeID]
    /// The former voters while the group is in joint consensus.
    package var outgoing: [NodeID]

    package init(committed: UInt64, last: UInt64, voters: [NodeID] = [], outgoing: [NodeID] = []) {
        self.committed = committed
        self.last = last
        self.voters = voters
        self.outgoing = outgoing
    }
}

/// A Raft group and the nodes to which the controller gives it.
package struct PlacedGroup: Hashable, Sendable {
    package var id: GroupID
    /// Such as `events-3`.
    package var name: String
    package var replicas: [NodeID]
    /// Nodes that keep their replica until a move has ended.
    package var leaving: [NodeID]

    package init(_ id: GroupID, name: String, replicas: [NodeID], leaving: [NodeID] = []) {
        self.id = id
        self.name = name
        self.replicas = replicas
        self.leaving = leaving
    }
}

/// The groups that depend on a member, by name.
package struct RemovalRisk: Hashable, Sendable {
    /// The most groups that a message names in one list.
    static let namesMax = 100

    private var name: String
    /// The member is their only voter, and does not serve them.
    package private(set) var lost: [String] = []
    /// Too few of their other voters serve them.
    package private(set) var withoutMajority: [String] = []
    /// The member is their only voter, and can copy them to others before it exits.
    package private(set) var handedOver: [String] = []

    /// - Parameters:
    ///   - replicas: the running replicas of each member that has answered.
    ///   - removed: former members, which the groups are about to drop.
    package init(
        removing member: Member, from groups: [PlacedGroup], replicas: [NodeID: [GroupID: ReplicaReport]],
        removed: Set<NodeID> = []
    ) {
        name = member.name
        let node = member.id
        for group in groups {
            let running = replicas.compactMapValues { $0[group.id] }
            let holders = group.replicas + group.leaving
            let newest = running.values.filter { !$0.voters.isEmpty }.max { $0.committed < $1.committed }
            let voters = newest.map { [$0.voters, $0.outgoing].filter { !$0.isEmpty } } ?? [holders]
            let votes = voters.contains { $0.contains(node) }
            // The newest report may be a learner's and outdated, so any holder with entries may be a voter.
            guard votes || holders.contains(node) && running[node]?.last != 0 else { continue }
            func hasMajority(_ nodes: [NodeID]) -> Bool { nodes.count { running[$0] != nil } > nodes.count / 2 }
            let staying = voters[0].filter { $0 != node && !removed.contains($0) }
            if !voters.allSatisfy(hasMajority) {
                if voters == [[node]] { lost.append(group.name) } else { withoutMajority.append(group.name) }
            } else if staying.isEmpty {
                handedOver.append(group.name)
            } else if votes, !hasMajority(staying) {
                withoutMajority.append(group.name)
            }
        }
    }

    /// A message that says what the removal would destroy; nil if nothing.
    package var harm: String? {
        let parts = [
            Self.list(lost).map { "\(name) has the only replica of \($0) and can't hand it over" },
            Self.list(withoutMajority).map { "without \(name), too few replicas of \($0) answer for a majority" },
        ].compactMap(\.self)
        return parts.isEmpty ? nil : parts.joined(separator: "; ")
    }

    /// The warning for the operator after the removal; nil if there is none.
    package var warning: String? {
        let handover = Self.list(handedOver).map {
            "\(name) has the only replica of \($0); keep it running until it has handed that over and exits"
        }
        let parts = [harm.map { "forced, although \($0)" }, handover].compactMap(\.self)
        return parts.isEmpty ? nil : parts.joined(separator: "; ")
    }

    private static func list(_ names: [String]) -> String? {
        guard !names.isEmpty else { return nil }
        let more = names.count > namesMax ? " and \(names.count - namesMax) more" : ""
        return names.prefix(namesMax).joined(separator: ", ") + more
    }
}
