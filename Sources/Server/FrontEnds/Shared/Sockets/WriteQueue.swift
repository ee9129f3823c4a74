// The output of a connection that its socket has not taken yet.
import Glibc
import NIOCore

struct WriteQueue {
    private struct Write {
        var bytes: ByteBuffer
        let promise: EventLoopPromise<Void>?
    }

    /// The most buffers in one system call.
    private static let vectorsMax: Int = 256
    /// An empty queue gives back the memory of a longer burst.
    private static let idleCapacityMax: Int = 256

    private var writes: CircularBuffer<Write> = CircularBuffer(initialCapacity: 2)
    /// The number of writes, from the first on, that may be sent.
    private var flushedCount: Int = 0
    private(set) var isEmpty: Bool = true
    private(set) var byteCount: Int = 0

    var hasFlushed: Bool { flushedCount > 0 }

    mutating func append(_ bytes: ByteBuffer, promise: EventLoopPromise<Void>?) {
        byteCount += bytes.readableBytes
        writes.append(Write(bytes: bytes, promise: promise))
        isEmpty = false
    }

    mutating func flush() { flushedCount = writes.count }

    /// Offers flushed writes to the socket, in one call.
    /// - Parameter sent: gets the promises of the writes that are complete.
    /// - Returns: false if the socket is full.
    mutating func send(to descriptor: CInt, sent: inout [EventLoopPromise<Void>]) throws(IOError) -> Bool {
        let count = min(flushedCount, Self.vectorsMax)
        var offered = 0
        let result = withUnsafeTemporaryAllocation(of: iovec.self, capacity: Self.vectorsMax) { vectors in
            // Unsafe: the pointers outlive their closures. The queue keeps the buffers unchanged until the call ends.
            for index in 0..<count {
                writes[offset: index].bytes.withUnsafeReadableBytes {
                    vectors[index] = iovec(
                        iov_base: UnsafeMutableRawPointer(mutating: $0.baseAddress), iov_len: $0.count)
                    offered += $0.count
                }
            }
            var message = msghdr()
            (message.msg_iov, message.msg_iovlen) = (vectors.baseAddress, count)
            return offered == 0 ? 0 : sendmsg(descriptor, &message, CInt(MSG_NOSIGNAL))
        }
        guard result >= 0 || errno == EAGAIN || errno == EINTR else { throw IOError(errnoCode: errno, reason: "send") }
        remove(bytes: max(result, 0), sent: &sent)
        return result == offered
    }

    private mutating func remove(bytes: Int, sent: inout [EventLoopPromise<Void>]) {
        byteCount -= bytes
        var left = bytes
        while flushedCount > 0 {
            let size = writes[writes.startIndex].bytes.readableBytes
            guard size <= left else {
                return writes.modify(writes.startIndex) { $0.bytes.moveReaderIndex(forwardBy: left) }
            }
            if let promise = writes.removeFirst().promise { sent.append(promise) }
            (left, flushedCount) = (left - size, flushedCount - 1)
        }
        isEmpty = writes.isEmpty
        if isEmpty, writes.capacity > Self.idleCapacityMax { self = WriteQueue() }
    }

    /// Drops all writes, and returns their promises.
    mutating func removeAll() -> [EventLoopPromise<Void>] {
        exchange(&self, with: WriteQueue()).writes.compactMap(\.promise)
    }
}
