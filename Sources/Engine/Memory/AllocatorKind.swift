// The allocator is a runtime option, so that a benchmark can compare allocators in one build. The choice changes
// speed and memory use, never an answer or a stored format.

/// The allocator that serves the engine's memtables, indexes and cached blocks.
public enum AllocatorKind: String, CaseIterable, Sendable, Hashable {
    /// Own anonymous mappings. Those of 2 MiB and more are aligned to and advised for huge pages. A memtable's
    /// entries share one ``Arena``.
    case arena
    /// jemalloc (`mallocx`). Each entry of a memtable is an allocation of its own, through the thread's cache. Regions
    /// and blocks come from an explicit jemalloc arena, apart from the process's `malloc`.
    case jemalloc
    /// The C library's allocator, also where jemalloc is linked over `malloc`. Each entry of a memtable is an
    /// allocation of its own.
    case system
}

/// An allocation failed, or an allocator could not be set up.
public struct MemoryError: Error, Hashable, Sendable, CustomStringConvertible {
    /// Bytes asked for; 0 when the allocator itself could not be set up.
    public var bytes: Int
    /// The allocator that failed.
    public var allocator: AllocatorKind

    /// Creates an error for a failed request of `bytes` bytes.
    public init(bytes: Int, allocator: AllocatorKind) {
        self.bytes = bytes
        self.allocator = allocator
    }

    /// A message that names the allocator and suggests a remedy.
    public var description: String {
        bytes == 0
            ? "the \(allocator.rawValue) allocator could not be set up; choose another one"
            : "the \(allocator.rawValue) allocator has no \(bytes) bytes left; "
                + "lower the memory budget or the memtable size"
    }
}
