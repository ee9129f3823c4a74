// Describes the node behind the gate in the terms of etcd's API. Members have their Raft IDs.
package import Cluster
package import FrontEndKit
import KeyValue
import PeerNetworking
import Raft
import Storage
import StrataNode

/// A running, starting or forming node.
package struct EtcdNode: EtcdNodeSource {
    private let gate: ServiceGate
    private let keepsHistory: Bool?

    /// - Parameter keepsHistory: the node's setting; nil if it has none.
    package init(gate: ServiceGate, keepsHistory: Bool?) { (self.gate, self.keepsHistory) = (gate, keepsHistory) }

    package func etcdState() -> EtcdNodeState {
        let (cluster, own): (FormedCluster?, Member) = (gate.directory.cluster, gate.directory.member)
        var state = EtcdNodeState(
            clusterID: Member.nodeID(for: cluster?.id ?? "").rawValue,
            memberID: (cluster?.membership.member(named: own.name)?.member ?? own).id.rawValue)
        guard let services = gate.current else { return state }
        let group = services.statuses.status(of: .keyValue)
        let keys = services.keyValue.statistics.state
        (state.term, state.leader) = (group?.term ?? 0, group?.leader?.rawValue ?? 0)
        (state.revision, state.oldestRevision) = (keys?.revision ?? 0, keys?.oldestRevision ?? 0)
        if keys?.hasHistory == true {
            state.history = .on
        } else if !(keepsHistory ?? (services.status.status().lag != nil)) {
            // A node without the setting knows that of its cluster once it has caught up.
            state.history = .off
        }
        return state
    }

    package func etcdStatus() -> EtcdNodeStatus {
        let node = gate.status()
        var status = EtcdNodeStatus(
            members: gate.directory.cluster?.membership.members
                ?? gate.directory.view.members.map { ClusterMember($0) })
        (status.commitIndex, status.problem, status.isDiskLow) = (node.commitIndex, node.problem, node.disk != .enough)
        status.hasKeys = ["Follower", "Candidate", "Leader"].contains(node.state)
        status.hasLostKeys = node.outages.contains { $0.group == .keyValue }
        status.hasCaughtUp = node.lag == nil
        let services = gate.current
        status.appliedIndex = services?.statuses.status(of: .keyValue)?.appliedIndex ?? 0
        if let store = services?.store {
            status.storeBytes = store.activity.fileBytes + UInt64(clamping: store.memory.tableBytes)
        }
        return status
    }

    package func membersWithLowDisk(completion: @escaping @Sendable (Result<[UInt64], RequestError>) -> Void) {
        guard let cluster = gate.current?.administration else { return completion(.failure(gate.notYet)) }
        cluster.overview { completion($0.map { $0.lackingRoom.map(\.rawValue).sorted() }) }
    }

    package func moveLeader(to name: String, completion: @escaping @Sendable (Result<Int, RequestError>) -> Void) {
        guard let cluster = gate.current?.administration else { return completion(.failure(gate.notYet)) }
        cluster.transfer(group: .keyValue, to: name, completion: completion)
    }
}
