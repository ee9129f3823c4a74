// The aligned memory of direct writes, which is used again and again. It lies in huge pages where the kernel grants
// them. A write then reaches the device as a few ranges of memory instead of one for each page, and a virtual disk
// can be nearly twice as fast for that.
import FileIO
import Glibc
import Synchronization

/// Chunks for the log writers of a process. Any thread may call it.
enum BlockMemory {
    static let chunkBytes: Int = 256 << 10
    /// The process keeps as much of this as it has once needed. Further chunks are allocated for each write.
    private static let keptBytesMax: Int = 8 << 20
    private static let hugePageBytes: Int = 2 << 20

    /// The addresses of the kept chunks; empty if the kernel has refused the mapping.
    private static let region: Range<Int> = {
        let flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE
        guard let mapped = mmap(nil, keptBytesMax + hugePageBytes, PROT_READ | PROT_WRITE, flags, -1, 0),
            mapped != MAP_FAILED
        else { return 0..<0 }
        let start = mapped + (-Int(bitPattern: mapped) & (hugePageBytes - 1))
        // Advice only: without huge pages everything works.
        _ = madvise(start, keptBytesMax, MADV_HUGEPAGE)
        return Int(bitPattern: start)..<Int(bitPattern: start) + keptBytesMax
    }()
    /// The last one is used first, so that untouched chunks stay so.
    private static let unused: Mutex<[Int]> = Mutex(
        stride(from: region.lowerBound, to: region.upperBound, by: chunkBytes).reversed())

    /// Unsafe: the content is undefined. The caller must ``release(_:)`` the chunk once.
    static func acquire(bytes: Int) -> UnsafeMutableRawBufferPointer {
        assert(bytes <= chunkBytes, "a chunk is too small")
        let kept = unused.withLock { $0.popLast() }.flatMap { UnsafeMutableRawPointer(bitPattern: $0) }
        return UnsafeMutableRawBufferPointer(
            start: kept ?? .allocate(byteCount: bytes, alignment: FileCaching.alignmentBytes), count: bytes)
    }

    static func release(_ chunk: UnsafeMutableRawBufferPointer) {
        let address = Int(bitPattern: chunk.baseAddress)
        if region.contains(address) { unused.withLock { $0.append(address) } } else { chunk.deallocate() }
    }
}
