// Bounds how many batches a node decompresses at a time. A batch does not say how large its records are, and a codec
// may need a buffer for all of them, even for a small batch. Small batches have their own slots, so that they never
// wait for large ones. A batch that holds a slot never waits for anything but the processor.
import Cluster
import Records
import Synchronization

/// Lets a node decompress as many large batches at a time as fit the ceiling of writes at their largest decompressed
/// size, and at least one. The others wait. Any task may use it.
package final class DecompressionSlots: Sendable {
    private final class Queue: Sendable {
        private struct State {
            var freeCount: Int
            /// The tasks that wait for a slot. The limits on each connection's batches bound their number.
            var waiting: [CheckedContinuation<Void, Never>] = []

            mutating func begin() -> Bool {
                guard freeCount > 0 else { return false }
                freeCount -= 1
                return true
            }
        }

        private let state: Mutex<State>

        init(count: Int) { state = Mutex(State(freeCount: count)) }

        func begin() async {
            if state.withLock({ $0.begin() }) { return }
            await withCheckedContinuation { continuation in
                let hasBegun = state.withLock { state in
                    if state.begin() { return true }
                    state.waiting.append(continuation)
                    return false
                }
                if hasBegun { continuation.resume() }
            }
        }

        func end() {
            let next: CheckedContinuation<Void, Never>? = state.withLock { state in
                guard state.waiting.isEmpty else { return state.waiting.removeFirst() }
                state.freeCount += 1
                return nil
            }
            next?.resume()
        }
    }

    /// With this many slots or more, only the number of threads bounds the small batches.
    private static let smallSlotsMax: Int = 8

    private let large: Queue
    /// Nil if small batches need no slot.
    private let small: Queue?

    init(memory: MemoryBudget) {
        let count = max(memory.ceilingBytes(of: .writes) / RecordLimits.decompressedBytesMax, 1)
        large = Queue(count: count)
        small = count < Self.smallSlotsMax ? Queue(count: count) : nil
    }

    /// Waits for a slot, and runs `body`.
    package func run(batchBytes: Int, _ body: () -> Void) async {
        let queue = batchBytes > MemoryBudget.smallBytesMax ? large : small
        await queue?.begin()
        body()
        queue?.end()
    }
}
