// Bounds how many large batches a node decompresses at a time. A batch does not say how large its records are, and a
// codec may need a buffer for all of them. A turn never waits for anything but the processor.
import Cluster
import Records
import Synchronization

/// The turns of one node. Any task may use them.
package final class DecompressionTurns: Sendable {
    private struct State {
        var freeCount: Int
        /// The bounds on each connection's batches limit them.
        var waiting: [CheckedContinuation<Void, Never>] = []
    }

    private let state: Mutex<State>

    init(memory: MemoryBudget) {
        state = Mutex(State(freeCount: max(memory.ceilingBytes(of: .writes) / RecordLimits.decompressedBytesMax, 1)))
    }

    /// Runs `body` in its turn, or at once for a small batch.
    package func run(batchBytes: Int, _ body: () -> Void) async {
        guard batchBytes > MemoryBudget.smallBytesMax else { return body() }
        await withCheckedContinuation { continuation in
            let isFree = state.withLock { state in
                guard state.freeCount > 0 else {
                    state.waiting.append(continuation)
                    return false
                }
                state.freeCount -= 1
                return true
            }
            if isFree { continuation.resume() }
        }
        body()
        let next: CheckedContinuation<Void, Never>? = state.withLock { state in
            guard state.waiting.isEmpty else { return state.waiting.removeFirst() }
            state.freeCount += 1
            return nil
        }
        next?.resume()
    }
}
