// A future for a record's outcome. All records of a batch share one object, to avoid an allocation per record. It
// always completes, at the latest when its partition has stored nothing for one request timeout.
internal import Synchronization

/// Where a record landed.
public struct RecordReceipt: Hashable, Sendable {
    /// The number of the partition, from 0.
    public var partition: UInt32
    /// The record's offset; nil with ``Acknowledgement/none``.
    public var offset: UInt64?
}

/// A record that a ``Producer`` has taken and may not have sent yet.
public struct PendingReceipt: Sendable {
    let partition: UInt32
    let index: UInt64
    let batch: BatchFate

    /// Waits until the broker has answered.
    /// - Throws: ``ClientError/Code/unknown`` when the record may or may not have been stored; every other code when it
    ///   certainly was not.
    public var receipt: RecordReceipt {
        get async throws(ClientError) {
            let parts = await batch.result
            let part = parts.last { $0.firstIndex <= index } ?? parts[0]
            return RecordReceipt(
                partition: partition, offset: try part.offset.get().map { $0 + index - part.firstIndex })
        }
    }
}

/// The outcome of one batch.
final class BatchFate: Sendable {
    /// The records that were sent together. A batch has several parts if it was too large for its topic.
    struct Part {
        /// The position of the first record in the batch.
        var firstIndex: UInt64 = 0
        /// The first record's offset, if it is known.
        var offset: Result<UInt64?, ClientError>
    }

    /// At least one part, in order.
    typealias Outcome = [Part]

    private struct State {
        var outcome: Outcome?
        var waiters: [UnsafeContinuation<Outcome, Never>] = []
    }

    private let state = Mutex(State())

    var result: Outcome {
        get async {
            // A checked continuation would allocate for each record. This one is resumed here or in `settle(_:)`.
            await withUnsafeContinuation { continuation in
                let known = state.withLock { state -> Outcome? in
                    if state.outcome == nil { state.waiters.append(continuation) }
                    return state.outcome
                }
                if let known { continuation.resume(returning: known) }
            }
        }
    }

    /// Stores the outcome and resumes all waiters. Call it once.
    func settle(_ outcome: Outcome) {
        let waiters = state.withLock { state in
            state.outcome = outcome
            defer { state.waiters = [] }
            return state.waiters
        }
        for waiter in waiters { waiter.resume(returning: outcome) }
    }
}
