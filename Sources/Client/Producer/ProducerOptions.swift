// How a producer batches, compresses and waits. Every buffer has a bound, every wait ends.

/// How the records of a batch are compressed.
public enum Compression: String, Hashable, Sendable, CaseIterable {
    /// The Kafka codec of this name; `none` leaves records uncompressed.
    case none, gzip, snappy, lz4, zstd
}

/// The settings of a ``Producer``.
public struct ProducerOptions: Hashable, Sendable {
    /// The acknowledgement that each batch waits for.
    public var acks: Acknowledgement = .quorum
    /// Chooses the partition of records that are sent without one.
    public var partitioner: Partitioner = .keyHash
    /// The codec for batches, which the broker stores as sent. A batch that would not shrink stays uncompressed.
    public var compression: Compression = .none
    /// The size at which a batch is full, capped at ``ClientOptions/batchBytesMax`` and at the topic's
    /// `max.message.bytes`. A larger record gets its own batch.
    public var batchBytes = 256 * 1024
    /// How long a batch that is not full waits for more records. While one batch of a partition is under way the next
    /// one fills up anyway, so 0 makes large batches under load and small ones without it.
    public var linger = Duration.zero
    /// The most bytes of records that are queued or in flight. Further senders wait. One record always fits.
    public var bufferBytesMax = 32 * 1024 * 1024
    /// Whether batches carry sequence numbers, so that the cluster stores a resent batch once.
    ///
    /// It applies only with ``Acknowledgement/quorum``: the other levels can lose a batch and keep its successor.
    public var isIdempotent = true

    /// Creates the default options.
    public init() {}
}
