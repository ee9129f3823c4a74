// A node for etcd's front end, in whatever state a test gives it.
import Cluster
import FrontEndKit
import Raft
import Synchronization

final class FakeEtcdNode: EtcdNodeSource {
    static let members = [
        ClusterMember(Member(name: "node1", incarnation: "1", address: "10.0.0.1:9092")),
        ClusterMember(Member(name: "node2", incarnation: "2", address: "10.0.0.2:9092"), role: .learner),
    ]

    private let state: Mutex<EtcdNodeState>

    /// The first of `members`, as a leader with history.
    init() {
        var leading = EtcdNodeState(clusterID: 77, memberID: Self.members[0].member.id.rawValue)
        (leading.term, leading.leader, leading.history) = (3, leading.memberID, .on)
        state = Mutex(leading)
    }

    func change(_ change: (inout EtcdNodeState) -> Void) { state.withLock { change(&$0) } }

    func etcdState() -> EtcdNodeState { state.withLock { $0 } }

    func etcdStatus() -> EtcdNodeStatus {
        var status = EtcdNodeStatus(members: Self.members)
        (status.commitIndex, status.appliedIndex, status.storeBytes) = (17, 16, 4096)
        return status
    }

    func membersLackingRoom(completion: @escaping @Sendable (Result<[UInt64], RequestError>) -> Void) {
        completion(.success([9]))
    }
}
