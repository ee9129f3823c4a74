// What the coordinators of transactions need of the rest of the cluster.
package import Cluster
package import ConsumerGroups

/// Reaches the partitions and coordinators of a cluster, on whichever nodes they are. Any thread; returns at once.
package protocol TransactionParticipants: Sendable {
    /// Finds a partition that may take part in a transaction.
    func participant(_ partition: NamedPartition) throws(RequestError) -> TopicPartition

    /// A coordinator as a partition of the internal topic; nil if this node does not know that topic.
    func participant(coordinator number: UInt32) -> TopicPartition?

    /// Reserves a producer id for which ``Coordinator/number(forProducer:)`` gives this coordinator.
    func reserveProducerID(
        for coordinator: UInt32, completion: @escaping @Sendable (Result<Int64, RequestError>) -> Void)

    /// Has a participant write a marker. It also succeeds if the participant's topic was deleted.
    func mark(
        _ participant: TopicPartition, with decision: TransactionalID.Decision,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)

    /// Sends a command or a question to a coordinator's leader, once.
    func send(
        _ payload: [UInt8], toCoordinator number: UInt32,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void)
}

extension Coordinator {
    /// The coordinator of a transactional producer, which a participant knows only by its id.
    package static func number(forProducer id: Int64) -> UInt32 { UInt32(id.magnitude % UInt64(count)) }
}
