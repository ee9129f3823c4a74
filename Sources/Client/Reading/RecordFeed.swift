// A queue of record chunks, bounded in bytes, from the tasks that fetch partitions to the reader. A full queue blocks
// the fetching tasks, and through them the server.
internal import Synchronization

final class RecordFeed: Sendable {
    private struct Chunk {
        var records: [IncomingRecord]
        var bytes: Int
    }

    private struct State {
        var chunks: [Chunk] = []
        /// The number of chunks that were dequeued already.
        var taken = 0
        var bytes = 0
        var isOver = false
        var error: ClientError?
        var taker: CheckedContinuation<Void, Never>?
        var givers: [CheckedContinuation<Void, Never>] = []

        mutating func take() -> [IncomingRecord]? {
            guard taken < chunks.count else { return nil }
            let chunk = chunks[taken]
            chunks[taken].records = []
            taken += 1
            bytes -= chunk.bytes
            if taken == chunks.count {
                chunks.removeAll(keepingCapacity: true)
                taken = 0
            }
            return chunk.records
        }
    }

    private let bytesMax: Int
    private let state = Mutex(State())

    init(bytesMax: Int) {
        self.bytesMax = bytesMax
    }

    /// Whether the feed is finished.
    var isOver: Bool { state.withLock { $0.isOver } }

    /// Enqueues records. Waits while the queue is full.
    /// - Returns: false if the feed is finished.
    func offer(_ records: [IncomingRecord], bytes: Int) async -> Bool {
        while true {
            let (answer, taker) = state.withLock { state -> (Bool?, CheckedContinuation<Void, Never>?) in
                if state.isOver { return (false, nil) }
                // An empty queue also admits a chunk that exceeds the bound.
                guard state.bytes == 0 || state.bytes + bytes <= bytesMax else { return (nil, nil) }
                state.chunks.append(Chunk(records: records, bytes: bytes))
                state.bytes += bytes
                defer { state.taker = nil }
                return (true, state.taker)
            }
            taker?.resume()
            if let answer { return answer }
            await withTaskCancellationHandler {
                await withCheckedContinuation { continuation in
                    let goesOn = state.withLock { state in
                        if state.isOver || Task.isCancelled || state.bytes == 0 { return true }
                        state.givers.append(continuation)
                        return false
                    }
                    if goesOn { continuation.resume() }
                }
            } onCancel: {
                finish(nil)
            }
        }
    }

    /// The next records; nil at the end, or when the task is cancelled and the queue is empty.
    func next() async throws(ClientError) -> [IncomingRecord]? {
        while true {
            let (records, error, isOver, givers) = state.withLock { state in
                let records = state.take()
                let givers = records == nil || state.bytes > bytesMax / 2 ? [] : state.givers
                if !givers.isEmpty { state.givers = [] }
                return (records, state.error, state.isOver, givers)
            }
            for giver in givers { giver.resume() }
            if let records { return records }
            if let error { throw error }
            if isOver { return nil }
            await withTaskCancellationHandler {
                await withCheckedContinuation { continuation in
                    let goesOn = state.withLock { state in
                        if state.isOver || Task.isCancelled || state.taken < state.chunks.count { return true }
                        state.taker = continuation
                        return false
                    }
                    if goesOn { continuation.resume() }
                }
            } onCancel: {
                finish(nil)
            }
        }
    }

    /// Finishes the feed. The reader still gets the queued records, then the error.
    func finish(_ error: ClientError?) {
        let waiting = state.withLock { state in
            guard !state.isOver else { return [] as [CheckedContinuation<Void, Never>] }
            state.isOver = true
            state.error = error
            defer {
                state.taker = nil
                state.givers = []
            }
            return state.givers + [state.taker].compactMap { $0 }
        }
        for continuation in waiting { continuation.resume() }
    }
}
