// The front ends' interface for changing existing topics. Except for deleting records, each change is a controller
// command that any node accepts.
package import Cluster

/// A change of the nodes that hold a partition.
package struct ReplicaMove: Hashable, Sendable {
    /// The topic's name.
    package var topic: String
    /// The partition's number.
    package var partition: UInt32
    /// The node names before the move, the preferred leader first.
    package var before: [String]
    /// The node names after the move, the preferred leader first.
    package var after: [String]
}

/// Deletes and changes topics, and says which nodes hold them.
package protocol TopicAdministration: AnyObject, Sendable {
    /// Deletes a topic with all its records.
    func deleteTopic(_ name: String, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)

    /// Raises a topic's number of partitions to `count`. Keys may map to other partitions from then on.
    func addPartitions(
        to name: String, count: UInt32, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)

    /// Changes settings, and the replication factor unless that is 0.
    func changeTopic(
        _ name: String, replicationFactor: UInt32, settings: [TopicSettings.Change],
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)

    /// Removes a partition's records before an offset, on all replicas. Only the leader accepts the request.
    ///
    /// `offset` is at most the high watermark, which removes all records. Completes with the new log start offset.
    func deleteRecords(
        topic: String, partition: UInt32, before offset: UInt64,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void)

    /// Assigns a partition to the named nodes, the preferred leader first.
    ///
    /// New replicas catch up in the background. A dry run only validates the request.
    func place(
        topic: String, partition: UInt32, on nodes: [String], isDryRun: Bool,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)

    /// Spreads all replicas evenly over the voters; they move in the background.
    ///
    /// Completes with the changed partitions, sorted by topic and number. A dry run only computes them.
    func balance(isDryRun: Bool, completion: @escaping @Sendable (Result<[ReplicaMove], RequestError>) -> Void)
}

/// Changes that may name the nodes of each partition, the preferred leader first.
package protocol ReplicaAssignment: AnyObject, Sendable {
    /// Raises a topic's number of partitions to `count`. A dry run only validates the request.
    /// - Parameter replicas: of each new partition; empty to have them placed.
    func addPartitions(
        to name: String, count: UInt32, on replicas: [[String]], isDryRun: Bool,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)

    /// Begins to move partitions. Completes with the refusals of single ones; the others are on their way.
    /// - Parameters:
    ///   - replicas: by partition; nil cancels its move.
    ///   - keepsFactor: refuses to change a partition's number of replicas.
    func reassign(
        _ replicas: [UInt32: [String]?], of name: String, keepsFactor: Bool,
        completion: @escaping @Sendable (Result<[UInt32: RequestError], RequestError>) -> Void)
}

extension RequestError.Invalid {
    /// Given replicas are missing, repeat a node, or name one that can't hold a replica.
    package static let invalidAssignment: Self = Self(rawValue: 46)
    /// There is no move to cancel.
    package static let notMoving: Self = Self(rawValue: 47)
}

/// Says whether a change of a topic would be refused, and changes nothing. Any node answers. Only the controller's
/// leader knows its limit of open files, so a change may still exceed that.
package protocol TopicValidation: AnyObject, Sendable {
    /// Checks the creation of a topic.
    func validate(_ topic: NewTopic, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)

    /// Checks changes of a topic's settings.
    func validate(
        _ changes: [TopicSettings.Change], of name: String,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)
}
