// Former names of this module's API, for programs that were written against them. Strata's own code must not use them.
public import Raft
public import Synchronization

/// The former name of ``StorageRequest``.
@available(*, deprecated, renamed: "StorageRequest")
public typealias StorageWork = StorageRequest

/// The former name of ``SnapshotTask``.
@available(*, deprecated, renamed: "SnapshotTask")
public typealias SnapshotWork = SnapshotTask

/// The former name of ``ChunkHead``.
@available(*, deprecated, renamed: "ChunkHead")
public typealias PieceHead = ChunkHead

/// The former name of ``ChunkPool``.
@available(*, deprecated, renamed: "ChunkPool")
public typealias PiecePool = ChunkPool

/// The former name of ``ReceivedChunk``.
@available(*, deprecated, renamed: "ReceivedChunk")
public typealias ReceivedPiece = ReceivedChunk

extension ChunkHead {
    /// The former name of ``chunkByteCount``.
    @available(*, deprecated, renamed: "chunkByteCount")
    public var pieceBytes: Int { chunkByteCount }
}

extension StorageTurn {
    /// The former name of ``batches``.
    @available(*, deprecated, renamed: "batches")
    public var waves: [[Run]] { batches }
}

extension SnapshotStore {
    /// Accepts all received files, for a store that predates this requirement.
    @available(*, deprecated, message: "implement check(_:), so that a peer's bad files can't replace the state")
    public func check(_ manifest: SnapshotManifest) throws(SnapshotFailure) {}
}

extension HostEvent {
    /// Creates the event for a chunk of a snapshot file.
    @available(*, deprecated, renamed: "receivedChunk(from:_:)")
    public static func receivedPiece(from peer: NodeID, _ chunk: ReceivedChunk) -> HostEvent {
        .receivedChunk(from: peer, chunk)
    }
}

extension HostInbox {
    /// The bytes that unanswered proposals may take.
    @available(*, deprecated, message: "the limit is internal; a proposal beyond it fails with an error")
    public static var proposalBytesMax: Int { Int(clientBytesMax) }
}

extension HostCounters {
    /// Stands in for an atomic, which a computed property can't return.
    @available(*, deprecated, message: "use throttledNanoseconds")
    public struct HeldTime: Sendable {
        fileprivate let counters: HostCounters

        /// Reads the counter, with the strongest ordering.
        public func load(ordering: AtomicLoadOrdering) -> UInt64 {
            counters.throttledNanoseconds.load(ordering: .sequentiallyConsistent)
        }
    }

    /// The former name of ``throttledNanoseconds``, for reading.
    @available(*, deprecated, renamed: "throttledNanoseconds")
    public var heldNanoseconds: HeldTime { HeldTime(counters: self) }
}

extension ClusterHost {
    /// The number of callers that may wait for one group to apply an entry.
    @available(*, deprecated, message: "the limit is internal; a wait beyond it fails with an error")
    public static var momentsMax: Int { ApplyWaiters.countMax }

    /// The number of long gaps between turns.
    @available(*, deprecated, message: "use inbox.counters.pauses")
    public var pauses: UInt64 { inbox.counters.pauses.load(ordering: .relaxed) }

    /// The number of times that the log's disk was stuck.
    @available(*, deprecated, message: "use inbox.counters.storageStalls")
    public var storageStalls: UInt64 { inbox.counters.storageStalls.load(ordering: .relaxed) }

    /// Transfers this node's leaderships to other voters, and gives up after `nanoseconds`.
    @available(*, deprecated, message: "use handOver(patience:finished:), which goes on while it makes progress")
    public func handOver(within nanoseconds: UInt64, finished: @escaping @Sendable (_ complete: Bool) -> Void) {
        guard failure == nil else { return finished(false) }
        handover.begin(patience: nanoseconds, within: nanoseconds, finished: finished)
    }
}
