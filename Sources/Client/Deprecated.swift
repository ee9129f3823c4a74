// Functions of earlier releases, kept so that their callers compile. Each only forwards to its successor and must never
// make a call of that successor ambiguous. Docs/Run/Compatibility.md lists them.

extension StrataClient {
    /// Calls `body` with each record of one partition, in order, until it returns false.
    ///
    /// Without `follow`, the call also returns at the high watermark.
    /// - Throws: the error of `body`, a ``ClientError``, or `CancellationError` if the task is cancelled.
    @available(*, deprecated, message: "iterate over records(of:partitions:from:options:)")
    public func consume(
        topic: String, partition: UInt32, from start: ConsumeStart, follow: Bool = false,
        _ body: @escaping @Sendable (IncomingRecord) async throws -> Bool
    ) async throws {
        for try await record in records(of: topic, from: [partition: start], options: ReadOptions(follows: follow)) {
            guard try await body(record) else { return }
        }
        // Cancellation ends the sequence without an error, which the caller would take for the partition's end.
        try Task.checkCancellation()
    }

    /// Calls `body` with the raw batches of one partition, in order. It returns the next offset, or nil to stop.
    @available(*, deprecated, message: "pass options: ReadOptions(follows:) instead of follow:")
    public func consumeBatches(
        topic: String, partition: UInt32, from start: ConsumeStart, follow: Bool,
        _ body: @escaping @Sendable (IncomingBatches) async throws -> UInt64?
    ) async throws {
        try await consumeBatches(
            topic: topic, partition: partition, from: start, options: ReadOptions(follows: follow), body)
    }
}
