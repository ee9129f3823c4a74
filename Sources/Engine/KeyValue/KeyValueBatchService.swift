// The key-value store as the server's request layer sees it: many requests cross each border between threads as one
// value. Completions run on any thread or inside the call, and must not block. Proposing and confirming may run the
// host's turn, so the caller must hold no lock.
package import Cluster

/// The replicated key-value store, for a caller that collects requests into batches.
package protocol KeyValueBatchService: AnyObject, Sendable {
    /// Proposes runs of writes in their order. `completion` gets each run's position and its answer.
    func propose(_ runs: [WriteRun], completion: @escaping @Sendable (Int, Result<RunAnswer, RequestError>) -> Void)

    /// Calls `propose`. If that pays, it then waits a moment for the log's write, and applies it on this thread.
    /// - Parameter maySync: whether this thread may perform the write itself. A stalled disk then holds it.
    func finishShortWrite(maySync: Bool, after propose: () -> Void)

    /// The answer to a request that is malformed, or that this node's engine can't serve. Only a request for which it
    /// is nil may be proposed or read.
    func refusal(of request: KeyspaceRequest) -> KeyspaceAnswer?

    /// Confirms one read if that needs no other thread. If it returns false, call ``confirm(_:reads:completion:)``.
    func confirmAtOnce(_ consistency: ReadConsistency) -> Bool

    /// Completes when the local store is fresh enough for reads that have arrived before this call.
    func confirm(
        _ consistency: ReadConsistency, reads: Int,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)

    /// Serves a confirmed read from memory. `body` gets the value or nil; the bytes are valid until it returns.
    /// - Returns: false if the read needs the disk or the key is past its deadline; `body` did not run then.
    func withValueInMemory(of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) -> Void) -> Bool

    /// Whether linearizable reads need no confirmation now, as on a group's only member.
    var readsAtOnce: Bool { get }

    /// Serves linearizable reads from memory, in their order and from one moment of the store. It stops at the first
    /// that needs more than that, or whose value `body` does not take.
    /// - Returns: the number of reads that were served.
    func withValuesAtOnce(
        of keys: UnsafeBufferPointer<UnsafeRawBufferPointer>, _ body: (BorrowedValue?) -> Bool
    ) -> Int

    /// Serves confirmed reads on a thread that may block. It stops early, but not before the first key, once the values
    /// have `bytesMax` bytes.
    func read(
        _ keys: [[UInt8]], bytesMax: Int, completion: @escaping @Sendable ([Result<[UInt8]?, RequestError>]) -> Void)

    /// Serves a confirmed request that can't write, if it names a few keys that are all in memory.
    /// - Returns: nil if ``read(_:unless:completion:)`` must serve it.
    func answerInMemory(_ request: KeyspaceRequest) -> KeyspaceAnswer?

    /// Serves a confirmed request that can't write, on a thread that may block.
    /// - Parameter isAbandoned: asked on that thread, before the read and during a long one. True makes it fail.
    func read(
        _ request: KeyspaceRequest, unless isAbandoned: @escaping @Sendable () -> Bool,
        completion: @escaping @Sendable (Result<KeyspaceAnswer, RequestError>) -> Void)

    /// A draft that never blocks: a read that needs more than memory throws a storage error.
    /// - Parameter now: nil for this node's clock.
    /// - Returns: nil if the store keeps no revisions yet, or if that can't be told from memory.
    func draftInMemory(now: Int64?, bytesMax: Int) -> KeyDraft?

    /// A draft on one moment of the store, for a thread that may block; nil if the store keeps no revisions yet.
    /// - Parameter isAbandoned: asked during long reads. True makes them throw a storage error.
    func draft(now: Int64?, unless isAbandoned: @escaping () -> Bool) -> KeyDraft?

    /// Completes when the local store is fresh enough and has revisions, so that a watch can begin.
    func prepareWatch(
        _ consistency: ReadConsistency, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)

    /// Passes on an answer which says that a lease has ended, once the last of its keys is gone.
    func finishEnd(
        ofLease id: Int64, _ answer: KeyspaceAnswer,
        completion: @escaping @Sendable (Result<KeyspaceAnswer, RequestError>) -> Void)

    /// This node's watches; nil if the store could not be opened.
    var watches: WatchHub? { get }

    /// Whether history is on, as far as this node has applied the log.
    var keepsHistory: Bool { get }

    /// Whether the cluster is known to lack ``FeatureLevel/wholeTransactions``.
    /// While the level is unknown, a whole transaction waits for it.
    var lacksWholeTransactions: Bool { get }

    /// The numbers of keys on this node; nil if the store could not be opened.
    var census: KeyCensus? { get }
}
