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
    private let status: Mutex<EtcdNodeStatus>

    /// The first of `members`, as a leader with history.
    init() {
        var leading = EtcdNodeState(clusterID: 77, memberID: Self.members[0].member.id.rawValue)
        (leading.term, leading.leader, leading.history) = (3, leading.memberID, .on)
        state = Mutex(leading)
        var serving = EtcdNodeStatus(members: Self.members)
        (serving.commitIndex, serving.appliedIndex, serving.storeBytes) = (17, 16, 4096)
        status = Mutex(serving)
    }

    func change(_ change: (inout EtcdNodeState) -> Void) { state.withLock { change(&$0) } }

    func etcdState() -> EtcdNodeState { state.withLock { $0 } }

    func changeStatus(_ change: (inout EtcdNodeStatus) -> Void) { status.withLock { change(&$0) } }

    func etcdStatus() -> EtcdNodeStatus { status.withLock { $0 } }

    func moveLeader(to name: String, completion: @escaping @Sendable (Result<Int, RequestError>) -> Void) {
        let target = etcdStatus().members.first { $0.member.name == name }
        change { $0.leader = target?.member.id.rawValue ?? 0 }
        completion(.success(1))
    }

    func membersWithLowDisk(completion: @escaping @Sendable (Result<[UInt64], RequestError>) -> Void) {
        completion(.success([9]))
    }
}
