// What a reader sees of transactions.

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
