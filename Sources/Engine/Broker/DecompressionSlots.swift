// Bounds how many batches a node decompresses at a time. A batch does not say how large its records are, and a codec
// may need a buffer for all of them, even for a small batch. Small batches have their own slots, so that they never
// wait for large ones. A batch that holds a slot never waits for anything but the processor.
import Cluster
import Records

/// Lets a node decompress as many large batches at a time as fit the ceiling of writes at their largest decompressed
/// size, and at least one. The others wait. Any task may use it.
package final class DecompressionSlots: Sendable {
    /// With this many slots or more, only the number of threads bounds the small batches.
    private static let smallSlotsMax: Int = 8

    private let memory: MemoryBudget

    init(memory: MemoryBudget) { self.memory = memory }

    /// Waits for a slot, and runs `body`. The limits on each connection's batches bound the tasks that wait.
    package func run(batchBytes: Int, _ body: () -> Void) async {
        let (isSmall, bytes) = (batchBytes <= MemoryBudget.smallBytesMax, RecordLimits.decompressedBytesMax)
        let use: MemoryBudget.Use = isSmall ? .smallDecompression : .decompression
        if isSmall, memory.limitBytes(of: use) / bytes >= Self.smallSlotsMax { return body() }
        let slot = await withCheckedContinuation { waiter in
            memory.wait(for: bytes, of: use) { waiter.resume(returning: $0) }
        }
        withExtendedLifetime(slot, body)
    }
}
