// Forwards the front ends' requests to the node's services. While the cluster is forming or the node is starting, it
// reports the status itself. Other requests fail as unavailable, which guarantees that nothing was written.
package import AccessControl
package import Broker
package import Cluster
import FrontEndKit
import GroupService
package import KeyValue
package import PeerNetworking
import Storage
import StrataNode
import Synchronization

package final class ServiceGate: Sendable {
    private let services = Mutex<NodeRuntime.Services?>(nil)
    package let directory: PeerDirectory
    /// Whether the node checks credentials. It is then not ready before it knows the users.
    private let needsUsers: Bool

    package init(directory: PeerDirectory, needsUsers: Bool = false) {
        self.needsUsers = needsUsers
        self.directory = directory
    }

    package func open(_ services: NodeRuntime.Services) {
        self.services.withLock { $0 = services }
    }

    /// The node behind the gate has started.
    var isOpen: Bool { current != nil }

    package var current: NodeRuntime.Services? { services.withLock { $0 } }

    /// Avoids copying all of `Services`, because a secured node reads this on every request.
    package var access: (any GuardedAccessService)? { services.withLock { $0?.access } }

    /// The store for the request layer.
    package var keyValue: Result<any KeyValueBatchService, RequestError> {
        current.map { .success($0.keyValue) } ?? .failure(notYet)
    }

    /// Avoids copying all of `Services`, because each transaction reads this several times.
    var transactions: (any TransactionService)? { services.withLock { $0?.consumerGroups } }

    package var notYet: RequestError {
        .unavailable(directory.cluster == nil ? directory.formingMessage : "the node is starting")
    }
}

extension ServiceGate: BrokerService {
    package func initProducer(completion: @escaping @Sendable (Result<ProducerIdentity, RequestError>) -> Void) {
        guard let current else { return completion(.failure(notYet)) }
        current.broker.initProducer(completion: completion)
    }

    package func createTopic(
        _ topic: NewTopic, ifNotExists: Bool, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.broker.createTopic(topic, ifNotExists: ifNotExists, completion: completion)
    }

    package func produce(
        topic: String, partition: UInt32, batch: [UInt8], acks: Acks,
        completion: @escaping @Sendable (Result<ProduceReceipt, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.broker.produce(
            topic: topic, partition: partition, batch: batch, acks: acks, completion: completion)
    }

    package func fetch(
        topic: String, partition: UInt32, offset: UInt64, maxBytes: Int, waitMilliseconds: UInt32,
        completion: @escaping @Sendable (Result<FetchedBatches, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.broker.fetch(
            topic: topic, partition: partition, offset: offset, maxBytes: maxBytes,
            waitMilliseconds: waitMilliseconds, completion: completion)
    }

    package func produce(
        topic: String, partition: UInt32, batch: [UInt8], acks: Acks, waitMilliseconds: UInt32,
        completion: @escaping @Sendable (Result<ProduceReceipt, RequestError>) -> Void
    ) {
        // Without a copy of all services.
        guard let broker = services.withLock({ $0?.broker }) else { return completion(.failure(notYet)) }
        broker.produce(
            topic: topic, partition: partition, batch: batch, acks: acks, waitMilliseconds: waitMilliseconds,
            completion: completion)
    }

    package func offsets(
        topic: String, partition: UInt32,
        completion: @escaping @Sendable (Result<PartitionOffsets, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.broker.offsets(topic: topic, partition: partition, completion: completion)
    }

    package func fetch(
        topic: String, partition: UInt32, offset: UInt64, maxBytes: Int, waitMilliseconds: UInt32,
        from replica: ReadReplica, completion: @escaping @Sendable (Result<FetchedBatches, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.broker.fetch(
            topic: topic, partition: partition, offset: offset, maxBytes: maxBytes,
            waitMilliseconds: waitMilliseconds, from: replica, completion: completion)
    }

    package func offsets(
        topic: String, partition: UInt32, from replica: ReadReplica,
        completion: @escaping @Sendable (Result<PartitionOffsets, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.broker.offsets(topic: topic, partition: partition, from: replica, completion: completion)
    }

    package func describe(
        topics: [String], waitMilliseconds: UInt32,
        completion: @escaping @Sendable (Result<ClusterDescription, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.broker.describe(topics: topics, waitMilliseconds: waitMilliseconds, completion: completion)
    }

    package func describe() -> ClusterDescription {
        if let current { return current.broker.describe() }
        return ClusterDescription(
            clusterID: directory.cluster?.id ?? "", members: directory.view.members.map(\.memberAddress),
            controller: nil, topics: [])
    }
}

extension ServiceGate: IsolatingService {
    package func fetch(
        _ position: FetchPosition, waitMilliseconds: UInt32, from replica: ReadReplica, isolation: Isolation,
        completion: @escaping @Sendable (Result<FetchedBatches, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.broker.fetch(
            position, waitMilliseconds: waitMilliseconds, from: replica, isolation: isolation, completion: completion)
    }
}

extension ServiceGate: RecompressingService {
    package func recompresses(topic: String) -> Bool {
        services.withLock { $0?.broker }?.recompresses(topic: topic) == true
    }
}

extension ServiceGate: TimeIndexService {
    package func skipRecords(
        olderThan time: Int64, topic: String, partition: UInt32, from offset: UInt64,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.broker.skipRecords(
            olderThan: time, topic: topic, partition: partition, from: offset, completion: completion)
    }

    package func newestIndexedTime(topic: String, partition: UInt32, in offsets: Range<UInt64>) -> Int64? {
        current?.broker.newestIndexedTime(topic: topic, partition: partition, in: offsets)
    }
}

extension ServiceGate: LeaderService {
    /// Avoids copying all of `Services`, because producers and consumers read this on every request.
    private var leader: (any LeaderService)? { services.withLock { $0?.broker } }

    package func leadership(topic: String, partition: UInt32) -> Leadership? {
        leader?.leadership(topic: topic, partition: partition)
    }

    package func serves(_ position: FetchPosition) -> Bool { leader?.serves(position) ?? false }

    package func fetch(
        _ positions: [FetchPosition], maxBytes: Int, isolation: Isolation,
        completion: @escaping @Sendable (FetchedPartitions) -> Void
    ) {
        guard let leader else { return completion(FetchedPartitions(failing: positions.count, with: notYet)) }
        leader.fetch(positions, maxBytes: maxBytes, isolation: isolation, completion: completion)
    }

    package func end(
        ofTerm term: UInt64, topic: String, partition: UInt32,
        completion: @escaping @Sendable (Result<TermEnd?, RequestError>) -> Void
    ) {
        guard let leader else { return completion(.failure(notYet)) }
        leader.end(ofTerm: term, topic: topic, partition: partition, completion: completion)
    }
}

extension ServiceGate: TopicAdministration {
    package func deleteTopic(_ name: String, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {
        guard let current else { return completion(.failure(notYet)) }
        current.topics.deleteTopic(name, completion: completion)
    }

    package func addPartitions(
        to name: String, count: UInt32, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.topics.addPartitions(to: name, count: count, completion: completion)
    }

    package func changeTopic(
        _ name: String, replicationFactor: UInt32, settings: [TopicSettings.Change],
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.topics.changeTopic(
            name, replicationFactor: replicationFactor, settings: settings, completion: completion)
    }

    package func deleteRecords(
        topic: String, partition: UInt32, before offset: UInt64,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.topics.deleteRecords(topic: topic, partition: partition, before: offset, completion: completion)
    }

    package func place(
        topic: String, partition: UInt32, on nodes: [String], isDryRun: Bool,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.topics.place(
            topic: topic, partition: partition, on: nodes, isDryRun: isDryRun, completion: completion)
    }

    package func balance(isDryRun: Bool, completion: @escaping @Sendable (Result<[ReplicaMove], RequestError>) -> Void)
    {
        guard let current else { return completion(.failure(notYet)) }
        current.topics.balance(isDryRun: isDryRun, completion: completion)
    }
}

extension ServiceGate: ClusterAdministration {
    package func overview(completion: @escaping @Sendable (Result<ClusterOverview, RequestError>) -> Void) {
        guard let current else { return completion(.failure(notYet)) }
        current.administration.overview(completion: completion)
    }

    package func change(
        _ command: MembershipCommand, completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.administration.change(command, completion: completion)
    }

    package func transfer(
        group: GroupID?, to name: String, completion: @escaping @Sendable (Result<Int, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.administration.transfer(group: group, to: name, completion: completion)
    }
}

extension ServiceGate: ClusterApplicants {
    package var applicants: [Member] { directory.applicants }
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

extension ServiceGate: StateHashService {
    func stateHash(
        group: GroupID, index: UInt64?, from: UInt64?, unless isOver: @escaping @Sendable () -> Bool,
        completion: @escaping @Sendable (Result<GroupStateHash, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.stateHash.stateHash(
            group: group, index: index, from: from, unless: isOver, completion: completion)
    }
}

extension ServiceGate {
    /// What the store's memory is used for, for metrics; nil before it is open.
    var storeMemory: StoreMemory? { current?.store?.memory }

    /// The states of this node's groups; empty until the node is open.
    package var groups: [(group: GroupID, status: GroupStatus)] { current?.statuses.all ?? [] }

    /// Groups that are out of service on this node.
    package var outages: [GroupOutage] { current?.statuses.outages ?? [] }

    /// Nil until the node is open.
    var snapshots: SnapshotCounters? { current?.snapshots }
}
