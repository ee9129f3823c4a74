// The JSON of `/cluster`: what the route writes and what `Server cluster` reads.
import Cluster
import Raft

/// A node's picture of its cluster.
struct ClusterDocument: Codable, Sendable {
    struct MemberDocument: Codable, Sendable {
        var name: String
        var address: String
        /// As declared: voter or learner.
        var role: String
        /// Groups that it leads.
        var leads: Int
        /// The numbers of groups in which it is a voter and a learner. Groups adopt the desired role one by one.
        var votesIn: Int
        var learnsIn: Int
        /// `up`; `silent` if the answering node receives nothing from it; `unresponsive` if its peer messages arrive
        /// but its gRPC listener does not answer.
        var state: String
        /// The program's version; nil if the member did not answer.
        var version: String?
        /// Committed entries that it lacks, over the groups that it holds; nil when it did not answer.
        var behind: UInt64?
        /// The highest feature level that it supports; nil if unknown.
        var featureLevel: UInt32?
        /// Whether its disk is nearly full, as far as the answering node knows. Older versions omit it.
        var lacksRoom: Bool?
    }
    struct GroupDocument: Codable, Sendable {
        var group: String
        var leader: String?
        var term: UInt64
        var voters: [String]
        var learners: [String]
        /// Whether the group is in joint consensus.
        var isJoint: Bool
    }

    struct OutageDocument: Codable, Sendable {
        var group: String
        /// The readable name, such as `events-3`.
        var name: String
        var reason: String
        /// The node tries again by itself.
        var isRetried: Bool
    }

    var cluster: String
    /// The index of the controller's entry that set the desired membership.
    var version: UInt64
    /// The feature level that all members support. Older versions omit it.
    var featureLevel: UInt32?
    var members: [MemberDocument]
    var groups: [GroupDocument]
    /// Nodes that asked this one to be added.
    var applicants: [String]
    /// Groups that are out of service on the node that answers; nil when there are none.
    var unavailableGroups: [OutageDocument]?

    init(_ overview: ClusterOverview, reports: [NodeID: MemberReport], applicants: [Member]) {
        let membership = overview.membership
        func name(_ node: NodeID) -> String {
            membership.member(node)?.member.name
                ?? membership.removed.first { $0.id == node }.map { "\($0.name) (removed)" } ?? "\(node)"
        }
        cluster = overview.clusterID
        version = membership.version
        featureLevel = overview.featureLevel
        members = membership.members.map { member in
            let id = member.member.id
            return MemberDocument(
                name: member.member.name, address: member.member.address, role: member.role.description,
                leads: overview.groups.count { $0.leader == id },
                votesIn: overview.groups.count { $0.configuration.voters.contains(id) },
                learnsIn: overview.groups.count { $0.configuration.learners.contains(id) },
                state: !overview.heard.contains(id) ? "silent" : reports[id] == nil ? "unresponsive" : "up",
                version: reports[id]?.version, behind: reports[id]?.entriesBehind,
                featureLevel: overview.supportedLevels[id], lacksRoom: overview.lackingRoom.contains(id))
        }
        groups = overview.groups.map { group in
            GroupDocument(
                group: group.group.description, leader: group.leader.map(name), term: group.term,
                voters: group.configuration.voters.map(name).sorted(),
                learners: group.configuration.learners.map(name).sorted(), isJoint: group.configuration.isJoint)
        }
        self.applicants = applicants.map(\.name)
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
    var roomSentence: String? {
        let names = members.filter { $0.lacksRoom == true }.map(\.name)
        return names.isEmpty
            ? nil : "the disk of \(names.joined(separator: ", ")) is nearly full: no records and keys are taken there"
    }

    /// Explains why the cluster's feature level is below the highest that a member supports; nil if it isn't.
    var levelSentence: String? {
        let highest = members.compactMap(\.featureLevel).max() ?? 0
        guard let featureLevel, featureLevel < highest else { return nil }
        let missing = members.filter { $0.featureLevel ?? 0 < highest }.map(\.name)
        if missing.isEmpty { return "feature level \(highest) is about to come" }
        return "feature level \(highest) comes once \(missing.joined(separator: ", ")) can read it; until then the "
            + "others can go back to their earlier version"
    }
}

/// The body of `POST /cluster/members`.
struct MemberRequest: Codable, Sendable {
    var name: String
    /// voter when not given.
    var role: String?
}

struct TransferBody: Codable, Sendable {
    /// The member that is to lead.
    var to: String
    /// controller, keyvalue or partition-<number>; all groups when not given.
    var group: String?
}

/// The answer to a change.
struct ChangeAnswer: Codable, Sendable {
    var success: Bool
    var version: UInt64?
    var transfers: Int?
    var error: String?
}
