// The allocator is a runtime option, so that a benchmark can compare allocators in one build. Nothing outside this
// module may depend on the choice.

/// The allocator that serves the engine's large allocations.
public enum AllocatorKind: String, CaseIterable, Sendable, Hashable {
    /// Own anonymous mappings. Those of 2 MiB and more are aligned to and advised for huge pages.
    case arena
    /// An explicit jemalloc arena (`mallocx`), apart from the process's `malloc`.
    case jemalloc
    /// The C library's allocator, also where jemalloc is linked over `malloc`.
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
