// The information about other members that the routes of `/cluster` need. The node's runtime provides it.
package import Cluster
package import Raft

/// One member's version, lag and traffic.
package struct MemberReport: Hashable, Sendable {
    package var version: String
    /// Committed entries that the member lacks, over all its groups; nil if one of them does not run there.
    /// Without a majority nobody knows what is committed, so it counts against the longest log of those who answer.
    package var entriesBehind: UInt64?
    /// Nil for this node, and for a member whose version does not tell it.
    package var traffic: NodeTraffic?
    /// In this node's own report: the cluster's groups of which it has no replica.
    package var remoteGroups: [GroupOverview] = []

    package init(version: String, entriesBehind: UInt64?, traffic: NodeTraffic? = nil) {
        self.version = version
        self.traffic = traffic
        self.entriesBehind = entriesBehind
    }
}

/// The members of the cluster, as an operator sees and changes them.
package protocol ClusterReports: Sendable {
    var administration: ServiceHandle<any ClusterAdministration> { get }

    /// The nodes that have asked to be added.
    var applicants: [Member] { get }

    /// Returns the reports of the members that answer.
    func reports(from members: [Member]) async -> [NodeID: MemberReport]

    /// Asks the members what the removal of one of them would destroy; nil if no member has this name.
    func risk(ofRemoving name: String) async throws -> RemovalRisk?

    /// Sets the bytes a second at which each node copies to new replicas; nil restores the default.
    func throttleMoves(to rate: UInt64?) async throws
}

extension ClusterReports {
    /// Returns the members and the groups as this node knows them.
    package func overview() async throws(RequestError) -> ClusterOverview {
        try await administration.call(.read) { $0.overview(completion: $1) }.get()
    }
}
