// The options of the hash log.
public import Memory

/// The configuration of a ``HashLogStore``.
public struct HashLogOptions: Sendable, Hashable {
    /// A data file is sealed once it holds this many bytes; the batch that crosses the limit still goes into it.
    public var fileBytes = 128 << 20
    /// Bytes collected in memory before they are written to the data file.
    public var writeBufferBytes = 256 << 10
    /// Sealed files without a checkpoint at which ``HashLogStore/needsBackpressure`` turns true.
    public var sealedFilesMax = 2
    /// Share of dead bytes from which a file is merged.
    public var mergeDeadShare = 0.5
    /// Bytes of input that one call of ``HashLogStore/performMaintenance()`` merges.
    public var mergeStepBytes = 1 << 20
    /// The allocator of the index's memory.
    public var allocator = AllocatorKind.arena
    /// The identifier of a new store. Give each production store a different one.
    public var seed: UInt64 = 0x5354_5241_5441

    /// The largest `fileBytes`. File offsets have 32 bits, and the last batch may exceed the limit.
    public static let fileBytesMax = 1 << 30
    /// The largest encoded batch, in bytes. A larger one fails with `invalidBatch`, and nothing is written.
    public static let batchBytesMax = 1 << 30

    /// Creates the default options.
    public init() {}
}
