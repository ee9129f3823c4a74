// What becomes of a replica that could not be opened, and the words with which the node asks its operator for help.
import Base
import Cluster
import Raft
import SegmentedLog

extension ClusterHost {
    /// Keeps a replica out of service. Unless it is refused, it is opened again, or rebuilt once a peer grants that.
    /// - Parameters:
    ///   - peers: the other nodes with a replica; nil if all members have one.
    ///   - lastResort: what helps if none of them is intact.
    ///   - open: makes another attempt. It is called on the host's thread.
    func keepClosed(
        _ id: GroupID, named name: String, after error: NodeError, peers: [NodeID]? = nil,
        lastResort: Remedy = .recover, open: @escaping @Sendable (ReplicaRepair?) -> Void
    ) {
        let reason = "it can't be opened: \(error)"
        guard error.openingScope != .node else { return stop(because: "\(name): \(reason)") }
        var closed: ClosedReplica?
        if case .damaged(let damage) = error {
            closed = ClosedReplica(
                term: damage.term, logEnd: damage.logEnd.map { SnapshotPoint(index: $0.index, term: $0.term) },
                peers: peers, lastResort: lastResort
            ) { open(.rebuild(damage)) }
        }
        let retry: @Sendable () -> Void = { open(nil) }
        setUnavailable(id, named: name, because: reason, retry: error.isRefusal ? nil : retry, closed: closed)
    }
}

extension Remedy {
    /// The advice, with its command, for a replica in a data folder.
    func words(for replica: String, in directory: String) -> String {
        let (repair, data) = ("Server storage repair", "--data \(directory.shellWord)")
        return switch self {
        case .startNodes:
            "another replica must check its files first, and not all of them answer: start all nodes with a replica, "
                + "and upgrade those that are older"
        case .restart: "restart this node, which then opens the replica anew"
        case .rebuild:
            "no intact replica is known to have all its entries: restore a backup, or stop this node and give its "
                + "replica up with: \(repair) --rebuild \(replica) \(data)"
        case .acceptLoss:
            "restore a backup, or stop this node and keep what is readable with: \(repair) --accept-loss \(replica) "
                + data
        case .reassign:
            "its other replicas never caught up: restore a backup, or assign it to this node alone with Server topics "
                + "reassign. Then stop this node and keep what is readable with: \(repair) --accept-loss \(replica) "
                + data
        case .recover:
            "no intact replica is left: check the disks. Then restore a backup, or stop all nodes and make a new "
                + "cluster from the one with the highest TERM and LAST ENTRY for \(replica), which loses all that it "
                + "lacks. To compare them, run on each: Server recover \(data)"
        case .replaceMember:
            "restore the file from a backup, or remove this member from the cluster and add it again with an empty "
                + "data folder"
        case .rewriteRegistry: "\(repair) --registry \(data)"
        }
    }
}
