// One open descriptor. Every transfer is positional, so that threads share a file without a common cursor; interrupts
// and short transfers are retried here, so callers never see them.
package import FileIO
import Glibc

/// Buffers per system call: `IOV_MAX` of Linux (limits.h).
private let vectorsMax = 1024
/// Zeros are written in chunks of this many bytes.
private let zeroChunkBytes = 1024 * 1024

package final class PosixFile: File {
    package let path: String
    /// Closed in `deinit`.
    package let descriptor: Int32
    /// Whether the descriptor bypasses the page cache.
    package let isDirect: Bool
    private let isReadOnly: Bool
    private let kernel: PosixKernel

    init(descriptor: Int32, path: String, isReadOnly: Bool, isDirect: Bool, kernel: PosixKernel) {
        self.descriptor = descriptor
        self.path = path
        self.isReadOnly = isReadOnly
        self.isDirect = isDirect
        self.kernel = kernel
    }

    deinit {
        // Linux frees the descriptor even when close reports EINTR, so it is never called twice.
        if close(descriptor) != 0 && errno != EINTR && !isReadOnly {
            var failure = FileIOError(operation: .write, path: path, errno: errno)
            failure.detail += " (reported when the file was closed)"
            kernel.noteCloseFailure(failure)
        }
    }

    func status(for operation: FileIOError.Operation) throws(FileIOError) -> stat {
        var status = stat()
        guard fstat(descriptor, &status) == 0 else {
            throw FileIOError(operation: operation, path: path, errno: errno)
        }
        return status
    }

    package func size() throws(FileIOError) -> UInt64 {
        UInt64(try status(for: .size).st_size)
    }

    package func read(into buffer: UnsafeMutableRawBufferPointer, at position: UInt64) throws(FileIOError) -> Int {
        guard let base = buffer.baseAddress else { return 0 }
        var done = 0
        while done < buffer.count {
            let offset = try self.offset(position, plus: done, for: .read)
            let count = pread(descriptor, base + done, buffer.count - done, offset)
            if count == 0 { break }
            if count > 0 {
                done += count
                // A direct read that ends inside a block has met the file's end. It can't go on from there.
                if isDirect, done % FileCaching.alignmentBytes != 0 { break }
            } else if errno != EINTR {
                throw FileIOError(operation: .read, path: path, errno: errno)
            }
        }
        return done
    }

    package func write(
        _ buffers: [UnsafeRawBufferPointer], at position: UInt64, durability: WriteDurability
    ) throws(FileIOError) {
        // Unsafe: the vectors are used only during the call, and only those that were set.
        let isDurable = try withUnsafeTemporaryAllocation(of: iovec.self, capacity: buffers.count) {
            space throws(FileIOError) in
            var count = 0
            for buffer in buffers where buffer.count > 0 {
                // iovec has no const; the kernel only reads through it in a write.
                let base = UnsafeMutableRawPointer(mutating: buffer.baseAddress)
                space.initializeElement(at: count, to: iovec(iov_base: base, iov_len: buffer.count))
                count += 1
            }
            if count == 0 { return true }
            // One durable call covers one batch only; with more batches a single sync at the end is cheaper.
            let durably = durability == .power && count <= vectorsMax
            let isWhole = try transfer(space.extracting(..<count), at: position, durably: durably)
            return durably ? isWhole : durability == .process
        }
        if !isDurable { try synchronize(.write) }
    }

    /// Writes everything that `vectors` describe; consumes them.
    /// - Returns: false when durability was asked for and at least a part went out without it.
    private func transfer(
        _ vectors: UnsafeMutableBufferPointer<iovec>, at position: UInt64, durably: Bool
    ) throws(FileIOError) -> Bool {
        var first = 0
        var done = 0
        var isDurable = true
        while first < vectors.count {
            let offset = try self.offset(position, plus: done, for: .write)
            let count = Int32(min(vectors.count - first, vectorsMax))
            // The buffer is not empty, so it has a base.
            let next = vectors.baseAddress! + first
            let written: Int
            if durably, isDurable, let result = kernel.durableWrite(descriptor, next, count, at: offset) {
                written = result
            } else {
                isDurable = !durably
                written = pwritev(descriptor, next, count, offset)
            }
            if written < 0 {
                if errno == EINTR { continue }
                throw FileIOError(operation: .write, path: path, errno: errno)
            }
            guard written > 0 else {
                throw FileIOError(
                    operation: .write, path: path, reason: .device, detail: "the kernel wrote 0 bytes without an error")
            }
            done += written
            Self.advance(vectors, &first, by: written)
        }
        return isDurable
    }

    /// Skips `count` bytes: whole vectors by moving `first`, the rest by shortening the one that was cut.
    private static func advance(_ vectors: UnsafeMutableBufferPointer<iovec>, _ first: inout Int, by count: Int) {
        var rest = count
        while rest > 0 {
            let length = vectors[first].iov_len
            guard rest < length else {
                rest -= length
                first += 1
                continue
            }
            vectors[first].iov_base += rest
            vectors[first].iov_len = length - rest
            rest = 0
        }
    }

    package func sync() throws(FileIOError) {
        try synchronize(.sync)
    }

    package func startWriteback(at position: UInt64, count: Int) {
        kernel.startWriteback(descriptor, at: off_t(clamping: position), count: off_t(count))
    }

    package func dropFromCache(_ range: Range<UInt64>) {
        // A length of 0 would mean the rest of the file.
        guard !range.isEmpty else { return }
        _ = posix_fadvise(descriptor, off_t(clamping: range.lowerBound), off_t(range.count), POSIX_FADV_DONTNEED)
    }

    package func isCached(_ range: Range<UInt64>) -> Bool {
        guard !range.isEmpty else { return true }
        let page = UInt64(getpagesize())
        let start = range.lowerBound / page * page
        let count = Int(range.upperBound - start)
        // Unsafe: the mapping is never touched, and mincore(2) writes one byte for each of its pages.
        guard let mapped = mmap(nil, count, PROT_READ, MAP_SHARED, descriptor, off_t(clamping: start)),
            mapped != MAP_FAILED
        else { return true }
        defer { munmap(mapped, count) }
        var pages = [UInt8](repeating: 0, count: (count + Int(page) - 1) / Int(page))
        // The first page alone tells most cold ranges.
        return [1, count].allSatisfy { count in
            mincore(mapped, count, &pages) != 0 || pages[...((count - 1) / Int(page))].allSatisfy { $0 & 1 != 0 }
        }
    }

    package func bypassingCache() -> (any File)? { openDirect() }

    /// The flag belongs to the open file, so a copy of the descriptor would change it for all users of this one.
    package func openDirect() -> PosixFile? {
        // The last descriptors are for files that can't do without.
        guard !DescriptorReserve.ofListeners.isReached else { return nil }
        let other = open("/proc/self/fd/\(descriptor)", (isReadOnly ? O_RDONLY : O_RDWR) | O_CLOEXEC | directFlag)
        guard other >= 0 else { return nil }
        return PosixFile(descriptor: other, path: path, isReadOnly: isReadOnly, isDirect: true, kernel: kernel)
    }

    private func synchronize(_ operation: FileIOError.Operation) throws(FileIOError) {
        _ = try retrying(operation, path) { fdatasync(descriptor) }
    }

    package func truncate(to size: UInt64) throws(FileIOError) {
        let offset = try self.offset(size, plus: 0, for: .truncate)
        _ = try retrying(.truncate, path) { ftruncate(descriptor, offset) }
    }

    package func zeroFill(at position: UInt64, count: UInt64) throws(FileIOError) {
        let zeros = [UInt8](repeating: 0, count: Int(min(count, UInt64(zeroChunkBytes))))
        var done: UInt64 = 0
        while done < count {
            let offset = try self.offset(position, plus: Int(done), for: .zeroFill)
            let chunk = min(Int(count - done), zeros.count)
            let written = pwrite(descriptor, zeros, chunk, offset)
            if written > 0 {
                done += UInt64(written)
            } else if written == 0 || errno != EINTR {
                throw FileIOError(operation: .zeroFill, path: path, errno: written == 0 ? EIO : errno)
            }
        }
    }

    package func reserve(at position: UInt64, count: UInt64) throws(FileIOError) {
        guard count > 0 else { return }
        guard let length = off_t(exactly: count) else {
            throw FileIOError(operation: .reserve, path: path, errno: EFBIG)
        }
        let offset = try self.offset(position, plus: 0, for: .reserve)
        let outcome = retryingPosix { posix_fallocate(descriptor, offset, length) }
        guard outcome == 0 else { throw FileIOError(operation: .reserve, path: path, errno: outcome) }
    }

    package func map(
        at position: UInt64, count: Int, isFilledSoon: Bool
    ) throws(FileIOError) -> (any FileMapping)? {
        guard PosixMapping.isSafe(descriptor) else { return nil }
        let offset = try self.offset(position, plus: count, for: .map)
        guard UInt64(offset) <= (try size()) else { throw FileIOError(operation: .map, path: path, errno: EINVAL) }
        return try PosixMapping(self, at: off_t(position), count: count, isFilledSoon: isFilledSoon)
    }

    /// Retries on EINTR, for a call that returns its errno.
    private func retryingPosix(_ call: () -> Int32) -> Int32 {
        while true {
            let outcome = call()
            if outcome != EINTR { return outcome }
        }
    }

    private func offset(
        _ position: UInt64, plus count: Int, for operation: FileIOError.Operation
    ) throws(FileIOError) -> off_t {
        guard let start = off_t(exactly: position),
            case let (sum, overflow) = start.addingReportingOverflow(off_t(count)),
            !overflow
        else { throw FileIOError(operation: operation, path: path, errno: EFBIG) }
        return sum
    }
}
