// Builds a node's status from the status table. Safe from every thread.
package import Cluster
import Raft
import Synchronization

/// Answers `/status` and `/health` for a node.
package final class NodeStatusReader: NodeStatusService {
    private let statuses: StatusTable
    private let clusterID: String
    private let members: MembershipTable
    private let member: Member
    private let inbox: HostInbox
    private let failure = Mutex<String?>(nil)
    /// The node is not ready until this has been started and has finished.
    package let catchUp: CatchUp

    /// Creates a status reader for an open node.
    package init(node: borrowing Node, cluster: FormedCluster, member: Member) {
        statuses = node.statuses
        clusterID = cluster.id
        members = node.host.members
        inbox = node.host.inbox
        self.member = member
        catchUp = CatchUp(inbox: inbox, statuses: statuses, keeper: node.keeper)
    }

    /// Records a storage failure, which is reported until the process ends.
    package func fail(_ reason: String) {
        failure.withLock { $0 = reason }
    }

    /// Returns the node's health and the Raft status of its key-value group.
    package func status() -> NodeStatus {
        var status = groupStatus
        status.featureLevel = inbox.featureLevel.load(ordering: .relaxed)
        status.disk = inbox.diskRoom
        status.lag = catchUp.lag
        return status
    }

    private var groupStatus: NodeStatus {
        let failure = failure.withLock { $0 }
        let outages = statuses.outages
        if let outage = statuses.outage(of: .keyValue) {
            return NodeStatus(
                nodeID: member.name, clusterID: clusterID, state: failure == nil ? "unavailable" : "failed", term: 0,
                commitIndex: 0, logLength: 0, leader: nil, isLeader: false, isHealthy: false,
                problem: failure ?? "\(outage.error)", outages: outages)
        }
        guard let group = statuses.status(of: .keyValue) else {
            return NodeStatus(
                nodeID: member.name, clusterID: clusterID, state: "starting", term: 0, commitIndex: 0, logLength: 0,
                leader: nil, isLeader: false, isHealthy: false, problem: failure ?? "the node is starting",
                outages: outages)
        }
        let leader = members.address(of: group.leader)
        // Without its controller a node doesn't learn of new members, so it may not know the leader either.
        let cause = failure ?? stall ?? statuses.outage(of: .controller).map { "\($0.error)" }
        let trouble = cause ?? (leader == nil ? "no leader is known" : problem(of: group))
        return NodeStatus(
            nodeID: member.name, clusterID: clusterID, state: failure == nil ? Self.name(of: group.role) : "failed",
            term: group.term,
            commitIndex: group.commitIndex, logLength: group.lastIndex + 1 - group.firstIndex, leader: leader,
            isLeader: group.role == .leader, isHealthy: trouble == nil, problem: trouble, outages: outages)
    }

    /// Why the node can't serve, although the keys have a leader.
    private func problem(of keys: GroupStatus) -> String? {
        if inbox.counters.lacksController.load(ordering: .relaxed) { return "the controller's leader can't be reached" }
        if inbox.counters.isUnheard.load(ordering: .relaxed) { return "this node's messages don't reach the leader" }
        if inbox.counters.areCommitsStalled.load(ordering: .relaxed) {
            return "the leader of the key-value store can't commit: no majority of the replicas stores its entries"
        }
        // A leader with damage has found nobody to hand over to, and is the best that the cluster has.
        if keys.isDamaged, keys.role != .leader { return "the key-value store is damaged, and waits to be rebuilt" }
        // A node with a full disk reports that in `disk`, and serves what it has.
        guard keys.isBehind, inbox.diskRoom != .full else { return nil }
        return "this node is seconds behind the leader of the key-value store"
    }

    /// The problem to report while the disk or the store's maintenance is stalled.
    private var stall: String? {
        if inbox.counters.isStorageStuck.load(ordering: .relaxed) {
            return "a write of the log is stuck on the disk"
        }
        guard inbox.counters.maintenanceStalled.load(ordering: .relaxed) != 0 else { return nil }
        return "the store's background work makes no progress, and writes wait for it"
    }

    /// The role's name for users. A pre-candidate is shown as a candidate.
    private static func name(of role: Role) -> String {
        switch role {
        case .follower: "Follower"
        case .preCandidate, .candidate: "Candidate"
        case .leader: "Leader"
        }
    }
}
