// The JSON of `/cluster`: what the route writes and what `Server cluster` reads.
package import Cluster
package import Raft

/// A node's picture of its cluster.
package struct ClusterDocument: Codable, Sendable {
    package struct MemberDocument: Codable, Sendable {
        package var name: String
        package var address: String
        /// As declared: voter or learner.
        package var role: String
        /// Groups that it leads.
        package var leads: Int
        /// The numbers of groups in which it is a voter and a learner. Groups adopt the desired role one by one.
        package var votesIn: Int
        package var learnsIn: Int
        /// `up`; `silent` if the answering node receives nothing from it; `unresponsive` if its peer messages arrive
        /// but its gRPC listener does not answer.
        package var state: String
        /// The program's version; nil if the member did not answer.
        package var version: String?
        /// Committed entries that it lacks, over the groups that it holds; nil when it did not answer, or when one of
        /// these groups does not run there. Without a majority it counts against the longest log of those who answer.
        package var behind: UInt64?
        /// The highest feature level that it supports; nil if unknown.
        package var featureLevel: UInt32?
        /// Whether its disk is nearly full, as far as the answering node knows.
        var lacksRoom: Bool?
    }
    package struct GroupDocument: Codable, Sendable {
        package var group: String
        package var leader: String?
        package var term: UInt64
        package var voters: [String]
        var learners: [String]
        /// Whether the group is in joint consensus.
        var isJoint: Bool
    }

    package struct OutageDocument: Codable, Sendable {
        package var group: String
        /// The readable name, such as `events-3`.
        package var name: String
        package var reason: String
        /// The node tries again by itself.
        package var isRetried: Bool
    }

    package var cluster: String
    /// The index of the controller's entry that set the desired membership.
    package var version: UInt64
    /// The feature level that all members support.
    package var featureLevel: UInt32?
    package var members: [MemberDocument]
    package var groups: [GroupDocument]
    /// Nodes that asked this one to be added.
    package var applicants: [String]
    /// Groups that are out of service on the node that answers; nil when there are none.
    package var unavailableGroups: [OutageDocument]?
    /// The rate at which each node copies to new replicas; nil from a node of 0.19.0.
    package var moveBytesPerSecond: UInt64?
    /// Nil while no partition moves.
    var moves: MovesDocument?

    package init(_ overview: ClusterOverview, reports: [NodeID: MemberReport], applicants: [Member]) {
        let membership = overview.membership
        func name(_ node: NodeID) -> String {
            membership.member(node)?.member.name
                ?? membership.removed.first { $0.id == node }.map { "\($0.name) (removed)" } ?? "\(node)"
        }
        let local = Set(overview.groups.map(\.group))
        let remote = reports.values.flatMap(\.remoteGroups).filter { !local.contains($0.group) }
        let all = (overview.groups + remote).sorted { $0.group < $1.group }
        cluster = overview.clusterID
        version = membership.version
        featureLevel = overview.featureLevel
        members = membership.members.map { member in
            let id = member.member.id
            return MemberDocument(
                name: member.member.name, address: member.member.address, role: member.role.description,
                leads: all.count { $0.leader == id },
                votesIn: all.count { $0.configuration.voters.contains(id) },
                learnsIn: all.count { $0.configuration.learners.contains(id) },
                state: !overview.heard.contains(id) ? "silent" : reports[id] == nil ? "unresponsive" : "up",
                version: reports[id]?.version, behind: reports[id]?.entriesBehind,
                featureLevel: overview.supportedLevels[id], lacksRoom: overview.lackingRoom.contains(id))
        }
        groups = all.map { group in
            GroupDocument(
                group: group.group.description, leader: group.leader.map(name), term: group.term,
                voters: group.configuration.voters.map(name).sorted(),
                learners: group.configuration.learners.map(name).sorted(), isJoint: group.configuration.isJoint)
        }
        self.applicants = applicants.map(\.name)
        (moveBytesPerSecond, moves) = (overview.copyRate, MovesDocument(overview))
        unavailableGroups =
            overview.outages.isEmpty
            ? nil
            : overview.outages.map {
                OutageDocument(
                    group: $0.group.description, name: $0.name, reason: $0.reason, isRetried: $0.isRetried)
            }
    }
}

extension ClusterDocument {
    /// Names the members whose disks are nearly full; nil if there are none.
    package var spaceMessage: String? {
        let names = members.filter { $0.lacksRoom == true }.map(\.name)
        return names.isEmpty
            ? nil : "the disk of \(names.joined(separator: ", ")) is nearly full: records and keys are refused there"
    }

    /// Explains why the cluster's feature level is below the highest that a member supports; nil if it isn't.
    package var levelMessage: String? {
        let highest = members.compactMap(\.featureLevel).max() ?? 0
        guard let featureLevel, featureLevel < highest else { return nil }
        let missing = members.filter { $0.featureLevel ?? 0 < highest }.map(\.name)
        if missing.isEmpty { return "the cluster is about to rise to feature level \(highest)" }
        if featureLevel < FeatureLevel.oldest, highest > FeatureLevel.oldest {
            return "the cluster waits for \(missing.joined(separator: ", ")), and refuses members below feature level "
                + "\(FeatureLevel.oldest): start or remove those that are down; for older ones, stop all nodes once "
                + "and start them with this version"
        }
        return "the cluster rises to feature level \(highest) once \(missing.joined(separator: ", ")) can read it; "
            + "until then the others can go back to their earlier version"
    }
}

/// The body of `POST /cluster/members`.
package struct MemberRequest: Codable, Sendable {
    package var name: String
    /// voter when not given.
    package var role: String?

    package init(name: String, role: String? = nil) {
        self.name = name
        self.role = role
    }
}

package struct TransferBody: Codable, Sendable {
    /// The member that is to lead.
    var to: String
    /// controller, keyvalue or partition-<number>; all groups when not given.
    package var group: String?

    package init(to: String, group: String? = nil) {
        self.to = to
        self.group = group
    }
}

/// The answer to a change.
package struct ChangeAnswer: Codable, Sendable {
    package var success: Bool
    package var version: UInt64?
    package var transfers: Int?
    package var error: String?
    /// A warning for the operator, although the request succeeded.
    package var warning: String?

    package init(success: Bool, version: UInt64? = nil, transfers: Int? = nil, warning: String? = nil) {
        self.warning = warning
        self.success = success
        self.version = version
        self.transfers = transfers
    }
}
