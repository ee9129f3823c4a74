// A shared, writable mapping of a part of a file. A store can't report an error, so files are mapped only on file
// systems where reserved blocks can't run out of space. A read error of the device ends the process (SIGBUS).
import FileIO
import Glibc

/// `MADV_POPULATE_WRITE` of linux/mman.h: faults pages in for writing. Kernels before Linux 5.14 refuse it.
private let populateForWriting: Int32 = 23

final class PosixMapping: FileMapping, @unchecked Sendable {
    // @unchecked: the pointer never changes, and the user must synchronize access to the memory.
    let base: UnsafeMutableRawPointer
    let count: Int
    /// Keeps its descriptor open.
    private let file: PosixFile
    private let position: off_t
    private let isFilledSoon: Bool
    /// Mapped bytes before `base`. A mapping begins at a page, which may be larger than a block: 16 or 64 KiB on arm64.
    private let lead: Int

    init(
        _ file: PosixFile, at position: off_t, count: Int, isFilledSoon: Bool, pageBytes: Int = Int(getpagesize())
    ) throws(FileIOError) {
        precondition(count > 0 && position % off_t(FileCaching.alignmentBytes) == 0, "a mapping begins at a block")
        lead = position % pageBytes
        let mapped = mmap(nil, lead + count, PROT_READ | PROT_WRITE, MAP_SHARED, file.descriptor, position - lead)
        guard let mapped, mapped != MAP_FAILED else {
            throw FileIOError(operation: .map, path: file.path, errno: errno)
        }
        base = mapped + lead
        self.count = count
        (self.file, self.position, self.isFilledSoon) = (file, position, isFilledSoon)
        // Only a matter of speed: without it each page is brought in by the first store to it.
        if isFilledSoon { madvise(mapped, lead + count, populateForWriting) }
    }

    deinit {
        munmap(base - lead, lead + count)
        // Start writeback now; otherwise the file's final sync would wait for all of its pages.
        if isFilledSoon { _ = Self.syncRange?(file.descriptor, position, off_t(count), Self.beginWriting) }
    }

    private typealias SyncRangeCall = @convention(c) (Int32, off_t, off_t, UInt32) -> Int32

    /// sync_file_range of the C library, which Swift's Glibc module does not import.
    private static let syncRange: SyncRangeCall? = dlsym(nil, "sync_file_range").map {
        // The C prototype is exactly this type.
        unsafeBitCast($0, to: SyncRangeCall.self)
    }

    /// `SYNC_FILE_RANGE_WRITE` of linux/fs.h: starts writing dirty pages, without waiting.
    private static let beginWriting: UInt32 = 2

    /// Whether writes into reserved blocks always find space. On copy-on-write file systems they may not.
    static func isSafe(_ descriptor: Int32) -> Bool {
        guard let ask = fileSystemStatus else { return false }
        return withUnsafeTemporaryAllocation(byteCount: statusBytes, alignment: 16) { status in
            guard let base = status.baseAddress, ask(descriptor, base) == 0 else { return false }
            // ext4, XFS and tmpfs, by the numbers of linux/magic.h.
            return [0xEF53, 0x5846_5342, 0x0102_1994].contains(base.load(as: Int.self))
        }
    }

    private typealias StatusCall = @convention(c) (Int32, UnsafeMutableRawPointer) -> Int32

    /// More than `struct statfs` has on any platform; the kind of file system is its first word.
    private static let statusBytes = 512

    /// fstatfs of the C library, looked up by name because Swift's Glibc module does not import sys/vfs.h.
    private static let fileSystemStatus: StatusCall? = dlsym(nil, "fstatfs").map {
        // The C prototype is exactly this type.
        unsafeBitCast($0, to: StatusCall.self)
    }
}
