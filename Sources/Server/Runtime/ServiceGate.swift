// Hands the node's services to the front ends, once the node runs. While the cluster is forming or the node is
// starting, it describes the node itself, from what the peers have told it.
import AccessControl
package import Broker
package import Cluster
package import FrontEndKit
import GroupService
package import KeyValue
package import PeerNetworking
import StrataNode
import Synchronization

/// A node that is forming its cluster, starting or running. The gate opens once, and never closes.
package final class ServiceGate: Sendable {
    package let directory: PeerDirectory
    private let services: AtomicLazyReference<NodeServices> = AtomicLazyReference()
    /// Whether the node checks credentials. It is then not ready before it knows the users.
    private let needsUsers: Bool
    private let hasStopSignal: Atomic<Bool> = Atomic(false)

    package init(directory: PeerDirectory, needsUsers: Bool = false) {
        self.needsUsers = needsUsers
        self.directory = directory
    }

    func open(_ started: NodeServices) {
        assert(current == nil, "a node starts once, and handles keep its services")
        _ = services.storeIfNil(started)
    }

    /// From now on, the node invites no more clients. It still serves those that come.
    func noteStop() { hasStopSignal.store(true, ordering: .relaxed) }

    var isStopping: Bool { hasStopSignal.load(ordering: .relaxed) }

    /// Nil until the node runs.
    package var current: NodeServices? { services.load() }

    /// The services, or the answer to a request that comes too early.
    package var running: Result<NodeServices, RequestError> {
        current.map { .success($0) } ?? .failure(notYet)
    }

    var notYet: RequestError {
        .unavailable(directory.cluster == nil ? directory.formingMessage : "the node is starting")
    }

    /// Returns the handle by which a front end reaches one of the services.
    package func handle<Service>(_ pick: @escaping @Sendable (NodeServices) -> Service) -> ServiceHandle<Service> {
        ServiceHandle { self.running.map(pick) }
    }

    /// The store for the request layer, whose event loops each keep it once they have found it.
    package func keyValue() -> Result<any KeyValueBatchService, RequestError> { running.map { $0.keyValue } }

    /// Nil until the node knows the users, so that nobody can sign in before.
    func accessTable() -> AccessTable? { current?.access.accessTable() }

    package func topicName(_ id: UInt64) -> String? { current?.consumerGroups.topicName(id) }

    /// The states of this node's groups; empty until the node runs.
    var groups: [(group: GroupID, status: GroupStatus)] { current?.statuses.all ?? [] }

    /// This node's view of the cluster. It has no topics until the node runs.
    package func describe() -> ClusterDescription {
        if let current { return current.broker.describe() }
        return ClusterDescription(
            clusterID: directory.cluster?.id ?? "", members: directory.view.members.map(\.memberAddress),
            controller: nil, topics: [])
    }
}

extension ServiceGate: NodeStatusService {
    package func status() -> NodeStatus {
        if let current {
            var status = current.status.status()
            if needsUsers, status.isHealthy, current.access.accessTable() == nil {
                status.isHealthy = false
                status.problem = "the node does not know the users yet; it waits for the controller's majority"
            }
            return status
        }
        let isFormed = directory.cluster != nil
        return NodeStatus(
            nodeID: directory.member.name, clusterID: directory.cluster?.id ?? "",
            state: isFormed ? "starting" : "forming", term: 0, commitIndex: 0, logLength: 0, leader: nil,
            isLeader: false, isHealthy: false,
            problem: isFormed ? "the node is starting" : directory.formingMessage)
    }
}
