// Makes a node shrink again after a peak, for example after many connections have closed.
import CJemalloc
import Foundation
import Memory

/// Memory that the process has freed and that `malloc` still holds.
package enum FreedMemory {
    /// A node with less memory returns freed pages to the kernel at once, because with large values they would take a
    /// third of its limit. Large requests then cost more processor time.
    static let keepingBytesMin: Int = 512 << 20

    /// Makes jemalloc return freed memory to the kernel, unless the operator has configured that in `MALLOC_CONF`.
    package static func startReturning(within memoryBytes: Int) {
        let chosen = ProcessInfo.processInfo.environment["MALLOC_CONF"] ?? ""
        if !chosen.contains("background_thread:") { MallocPurging.start() }
        if memoryBytes < keepingBytesMin, !chosen.contains("dirty_decay_ms:") { returnAtOnce() }
    }

    /// Sets the decay time to 0. `arenas` is the default for future arenas; jemalloc refuses an arena that does not
    /// exist yet.
    private static func returnAtOnce() {
        var (count, size, milliseconds) = (UInt32(0), MemoryLayout<UInt32>.size, 0)
        _ = mallctl("arenas.narenas", &count, &size, nil, 0)
        for name in ["arenas"] + (0..<count).map({ "arena.\($0)" }) {
            _ = mallctl("\(name).dirty_decay_ms", nil, nil, &milliseconds, MemoryLayout<Int>.size)
        }
    }
}
