// The information about a node and its cluster that etcd's API reports. The node's runtime provides it.
package import Cluster

/// The state of the node that every call of etcd's API needs.
package struct EtcdNodeState: Hashable, Sendable {
    /// Whether the cluster keeps the history of keys.
    package enum History: Sendable {
        case on, off
        /// It may be on in a moment: the node is starting, or its setting is not in effect yet.
        case starting
    }

    /// Both are never 0, and stay the same for the life of the cluster and of the member.
    package var clusterID: UInt64
    package var memberID: UInt64
    /// The term and the leader of the key-value group. `leader` is a member's ID, or 0 if none is known.
    package var term: UInt64 = 0
    package var leader: UInt64 = 0
    /// The newest revision that this node has applied.
    package var revision: UInt64 = 0
    /// The oldest revision that can be read.
    package var oldestRevision: UInt64 = 0
    package var history: History = .starting

    package init(clusterID: UInt64, memberID: UInt64) { (self.clusterID, self.memberID) = (clusterID, memberID) }
}

/// The further state that `Status` and `MemberList` report.
package struct EtcdNodeStatus: Hashable, Sendable {
    package var members: [ClusterMember]
    /// The commit index and the applied index of the key-value group.
    package var commitIndex: UInt64 = 0
    package var appliedIndex: UInt64 = 0
    /// The size of the store's files, plus the bytes that it has yet to write to them.
    package var storeBytes: UInt64 = 0
    /// Whether the node's disk is nearly full.
    package var isDiskLow: Bool = false
    /// Why the node can't serve; nil if it can.
    package var problem: String?
    /// Whether the node's own replica of the keys is in service, with or without a leader.
    package var hasKeys: Bool = true
    /// Whether a failure of its storage has taken that replica out of service.
    package var hasLostKeys: Bool = false
    /// Whether the node has caught up after its start.
    package var hasCaughtUp: Bool = true

    package init(members: [ClusterMember]) { self.members = members }
}

/// The node as etcd's API sees it. Any thread may call it, and no method blocks.
package protocol EtcdNodeSource: Sendable {
    func etcdState() -> EtcdNodeState

    func etcdStatus() -> EtcdNodeStatus

    /// Finds the IDs of the members whose disks are nearly full. `completion` runs on any thread.
    func membersWithLowDisk(completion: @escaping @Sendable (Result<[UInt64], RequestError>) -> Void)

    /// Asks the key-value group's leader to hand over to a member, and counts the transfers that have begun.
    /// `completion` runs on any thread.
    func moveLeader(to name: String, completion: @escaping @Sendable (Result<Int, RequestError>) -> Void)
}
