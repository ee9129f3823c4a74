// A connected socket used outside the event loop. Threads read or write whole frames directly in the buffers of file
// chunks. The descriptor must not be closed during a system call, so it closes with the last reference. `end()` only
// shuts the socket down, which wakes both sides.
import FrontEndKit
import Glibc
import NIOCore

/// Blocking frames over a stream socket. One thread may read while another writes.
final class FrameSocket: Sendable {
    /// The size of the little-endian length before each frame.
    static let lengthBytes = 4

    private let descriptor: Int32

    struct Failure: Error, CustomStringConvertible {
        var description: String
        fileprivate init(_ call: String, _ code: Int32) { description = "\(call): \(String(cString: strerror(code)))" }
        init(_ description: String) { self.description = description }
    }

    /// - Parameter descriptor: a connected stream socket; it is closed with the last reference to this object.
    init(owning descriptor: Int32) {
        self.descriptor = descriptor
    }

    /// Duplicates a channel's descriptor for direct writes. The caller must keep them apart from the channel's writes.
    /// The connection ends when both descriptors are closed, or with `end()`. Call it on the channel's event loop.
    static func beside(_ channel: any Channel) throws -> FrameSocket {
        let copy = try channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            fcntl($0, F_DUPFD_CLOEXEC, 0)
        }
        guard let copy, copy >= 0 else { throw Failure("dup", errno) }
        let socket = FrameSocket(owning: copy)
        socket.pacing.dontPaceNearPeer()
        return socket
    }

    /// Detaches the connection from its channel, and closes the channel without the peer noticing. Bytes that the
    /// channel has read are not carried over, and its writes must be complete. Call it on the channel's event loop.
    static func take(from channel: any Channel) throws -> FrameSocket {
        let socket = try beside(channel)
        // First closed, then made blocking: both descriptors share that property.
        channel.close(promise: nil)
        let flags = fcntl(socket.descriptor, F_GETFL)
        guard flags >= 0, fcntl(socket.descriptor, F_SETFL, flags & ~O_NONBLOCK) == 0 else {
            throw Failure("fcntl", errno)
        }
        return socket
    }

    var pacing: TCPPacing { TCPPacing(of: descriptor) }

    deinit { close(descriptor) }

    /// Shuts the socket down, which wakes blocked calls here and at the peer. Later writes fail.
    func end() {
        shutdown(descriptor, Int32(SHUT_RDWR))
    }

    /// Blocks until `buffer` is full. Returns false if the stream ends first.
    func read(into buffer: UnsafeMutableRawBufferPointer) throws(Failure) -> Bool {
        var done = 0
        while done < buffer.count {
            let rest = UnsafeMutableRawBufferPointer(rebasing: buffer[done...])
            let count = recv(descriptor, rest.baseAddress, rest.count, Int32(MSG_WAITALL))
            if count == 0 { return false }
            if count < 0 {
                if errno == EINTR { continue }
                throw Failure("recv", errno)
            }
            done += count
        }
        return true
    }

    /// Continues writing a frame after `sent` bytes, and returns the new total. Both counts include the length prefix.
    /// If `waits` is false, writes only as much as fits without blocking.
    func write(_ frame: [UInt8], sent: Int, waits: Bool) throws(Failure) -> Int {
        let length = UInt32(frame.count).littleEndian
        let flags = Int32(MSG_NOSIGNAL) | (waits ? 0 : Int32(MSG_DONTWAIT))
        var done = sent
        while done < Self.lengthBytes + frame.count {
            let count = withUnsafeBytes(of: length) { head in
                frame.withUnsafeBytes { body in
                    send(
                        UnsafeRawBufferPointer(rebasing: head[min(done, head.count)...]),
                        UnsafeRawBufferPointer(rebasing: body[max(0, done - head.count)...]), flags)
                }
            }
            if count < 0 {
                if errno == EINTR { continue }
                if !waits, errno == EAGAIN || errno == EWOULDBLOCK { break }
                throw Failure("sendmsg", errno)
            }
            done += count
            if !waits { break }
        }
        return done
    }

    /// Writes as many bytes as fit without blocking, and returns their number.
    func writeNow(_ bytes: ByteBuffer) throws(Failure) -> Int {
        // Unsafe: the kernel reads the bytes only during the call.
        let count = bytes.withUnsafeReadableBytes {
            Glibc.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL) | Int32(MSG_DONTWAIT))
        }
        guard count >= 0 || errno == EINTR || errno == EAGAIN else { throw Failure("send", errno) }
        return max(count, 0)
    }

    /// Like `write` without waiting, for a frame in parts.
    func writeNow(parts: [[UInt8]], byteCount: Int) throws(Failure) -> Int {
        let parts = [withUnsafeBytes(of: UInt32(byteCount).littleEndian, Array.init)] + parts
        var done = 0
        for place in stride(from: 0, to: parts.count, by: 2) {
            let (one, other) = (parts[place], place + 1 < parts.count ? parts[place + 1] : [])
            let flags = Int32(MSG_NOSIGNAL) | Int32(MSG_DONTWAIT) | (place + 2 < parts.count ? Int32(MSG_MORE) : 0)
            // Unsafe: the kernel reads the bytes only during the call.
            let count = one.withUnsafeBytes { one in other.withUnsafeBytes { send(one, $0, flags) } }
            guard count >= 0 || errno == EINTR || errno == EAGAIN else { throw Failure("sendmsg", errno) }
            done += max(count, 0)
            if count < one.count + other.count { break }
        }
        return done
    }

    private func send(_ head: UnsafeRawBufferPointer, _ body: UnsafeRawBufferPointer, _ flags: Int32) -> Int {
        var parts: InlineArray<2, iovec> = [
            iovec(iov_base: UnsafeMutableRawPointer(mutating: head.baseAddress), iov_len: head.count),
            iovec(iov_base: UnsafeMutableRawPointer(mutating: body.baseAddress), iov_len: body.count),
        ]
        var span = parts.mutableSpan
        return span.withUnsafeMutableBufferPointer { parts in
            var message = msghdr()
            message.msg_iov = parts.baseAddress
            message.msg_iovlen = parts.count
            return sendmsg(descriptor, &message, flags)
        }
    }
}
