// Short forms of a node's calls, for the many tests that leave most arguments at their usual values.
package import Broker
package import Cluster
package import FileIO
package import Storage
package import StrataNode

extension ReplicatedBroker {
    /// Creates a topic with the default replication factor and settings.
    package func createTopic(
        name: String, partitions: UInt32, ifNotExists: Bool,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        createTopic(NewTopic(name: name, partitions: partitions), ifNotExists: ifNotExists, completion: completion)
    }

    /// Adds partitions, and lets the controller place them.
    package func addPartitions(
        to name: String, count: UInt32, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        addPartitions(to: name, count: count, on: [], isDryRun: false, completion: completion)
    }

    /// Appends a batch. All such batches have the same sender.
    package func produce(
        topic: String, partition: UInt32, batch: [UInt8], acks: Acks, waitMilliseconds: UInt32 = 0,
        completion: @escaping @Sendable (Result<ProduceReceipt, RequestError>) -> Void
    ) {
        produce(
            topic: topic, partition: partition, batch: batch, acks: acks, waitMilliseconds: waitMilliseconds, from: 0,
            completion: completion)
    }

    /// Reads the records before the first open transaction.
    package func fetch(
        topic: String, partition: UInt32, offset: UInt64, maxBytes: Int, waitMilliseconds: UInt32,
        from replica: ReadReplica = .leader,
        completion: @escaping @Sendable (Result<FetchedBatches, RequestError>) -> Void
    ) {
        fetch(
            FetchPosition(topic: topic, partition: partition, offset: offset, maxBytes: maxBytes),
            waitMilliseconds: waitMilliseconds, from: replica, isolation: .committed, completion: completion)
    }

    /// Returns the readable offsets of a partition that this node leads.
    package func offsets(
        topic: String, partition: UInt32,
        completion: @escaping @Sendable (Result<PartitionOffsets, RequestError>) -> Void
    ) {
        offsets(topic: topic, partition: partition, from: .leader, completion: completion)
    }
}

extension Partition {
    /// Reads the records before the first open transaction. Blocks on the disk.
    package func read(from offset: UInt64, maxBytes: Int) throws(RequestError) -> FetchedBatches {
        try read(from: offset, maxBytes: maxBytes, isolation: .committed) { _ in }
    }
}

extension StateHashService {
    /// Hashes a group's replicated state, without a way to cancel.
    package func stateHash(
        group: GroupID, index: UInt64?, from: UInt64?,
        completion: @escaping @Sendable (Result<GroupStateHash, RequestError>) -> Void
    ) {
        stateHash(group: group, index: index, from: from, unless: { false }, completion: completion)
    }
}

extension GroupRepair {
    /// Repairs a replica as if its node belonged to no cluster.
    package static func acceptLoss(
        of name: String, in directory: String, engine: StorageEngineKind? = nil, fileSystem: any FileSystem
    ) throws(NodeError) -> Report {
        try acceptLoss(of: name, on: nil, in: directory, engine: engine, fileSystem: fileSystem)
    }
}
