// TLS on a socket that a load's own loop polls. NIOSSL encrypts in memory on the loop's thread, so a load has the same
// threads with and without TLS. It never blocks.
import Glibc
import NIOCore
import NIOEmbedded
import NIOSSL

/// One thread creates, uses and releases a session.
final class TLSSession {
    /// Room for about two TLS records of the largest size.
    private static let readBytes = 32 * 1024

    private let socket: Int32
    private let channel = EmbeddedChannel()
    private var unsent = ByteBuffer()
    private var received = ByteBuffer()
    /// Why TLS ended the connection.
    private(set) var failure: (any Error)?

    /// Begins the handshake. The caller keeps the socket, and closes it.
    init(socket: Int32, to address: SocketAddress, context: NIOSSLContext) throws {
        self.socket = socket
        // NIOSSL compares a name with the DNS SANs, and the channel's remote address with the IP SANs.
        let literal = try? NIOCore.SocketAddress(ipAddress: address.host, port: Int(address.port))
        let remote = try literal ?? NIOCore.SocketAddress(ipAddress: "0.0.0.0", port: Int(address.port))
        try channel.pipeline.syncOperations.addHandler(
            NIOSSLClientHandler(context: context, serverHostname: literal == nil ? address.host : nil))
        channel.remoteAddress = remote
        channel.connect(to: remote, promise: nil)
    }

    deinit {
        // Otherwise NIOSSL would wait for the server's close_notify.
        channel.pipeline.fireChannelInactive()
        _ = try? channel.finish(acceptAlreadyClosed: true)
    }

    var hasUnsentBytes: Bool { unsent.readableBytes > 0 }

    /// Encrypts a request; during the handshake the request waits. The bytes are copied.
    func write(_ bytes: UnsafeRawBufferPointer) {
        channel.writeAndFlush(ByteBuffer(bytes: bytes), promise: nil)
    }

    /// Sends what the socket takes. False when the connection is broken.
    func flush() -> Bool {
        if !hasUnsentBytes { unsent.clear() }
        while let records = try? channel.readOutbound(as: ByteBuffer.self) { unsent.writeImmutableBuffer(records) }
        while hasUnsentBytes {
            // Unsafe: the kernel reads the bytes only during the call.
            let count = unsent.withUnsafeReadableBytes { send(socket, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL)) }
            if count < 0 { return errno == EAGAIN || errno == EINTR }
            unsent.moveReaderIndex(forwardBy: count)
        }
        return true
    }

    /// Reads once, and passes all plain text to `deliver`. False when the connection has ended, or `deliver` says so.
    func receive(_ deliver: (UnsafeRawBufferPointer) -> Bool) -> Bool {
        received.clear(minimumCapacity: Self.readBytes)
        let socket = socket
        // Unsafe: the kernel writes at most the buffer's free bytes.
        let count = received.withUnsafeMutableWritableBytes { recv(socket, $0.baseAddress, $0.count, 0) }
        guard count > 0 else { return count < 0 && (errno == EAGAIN || errno == EINTR) }
        received.moveWriterIndex(forwardBy: count)
        do {
            try channel.writeInbound(received)
        } catch {
            failure = error
        }
        while let text = try? channel.readInbound(as: ByteBuffer.self) {
            guard text.withUnsafeReadableBytes(deliver) else { return false }
        }
        return failure == nil && channel.isActive
    }
}
