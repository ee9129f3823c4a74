// What the routes of `/cluster` need to know about the other members. The node's runtime provides it.
import Cluster
import Raft

/// One member's version and lag.
struct MemberReport: Hashable, Sendable {
    var version: String
    /// Committed entries that the member lacks, over all its groups.
    var entriesBehind: UInt64
}

/// Knows which nodes have asked to be added.
protocol ClusterApplicants: Sendable {
    var applicants: [Member] { get }
}

/// Queries the status of members.
protocol ClusterReports: Sendable {
    /// Returns the reports of the members that answer.
    func reports(from members: [Member]) async -> [NodeID: MemberReport]
}
