// What a reader sees of transactions.
package import Cluster

/// The records that a read may return.
package enum Isolation: Hashable, Sendable {
    /// All records up to the high watermark, also those of open and of aborted transactions.
    case uncommitted
    /// The records before the first open transaction, without those of aborted ones.
    case committed
}

/// A transaction whose records in one partition don't count.
package struct AbortedTransaction: Hashable, Sendable {
    package let producerID: Int64
    /// Its first record in the partition, or at least its first one in the offsets that were asked for.
    package let firstOffset: UInt64
    package let markerOffset: UInt64
}

/// A broker whose readers choose their isolation. ``BrokerService`` reads what is committed.
package protocol IsolatingService: Sendable {
    /// Reads as ``BrokerService`` does: dense batches, and no markers.
    func fetch(
        _ position: FetchPosition, waitMilliseconds: UInt32, from replica: ReadReplica, isolation: Isolation,
        completion: @escaping @Sendable (Result<FetchedBatches, RequestError>) -> Void)
}
