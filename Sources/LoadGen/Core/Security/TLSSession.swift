// TLS on a socket that a load's own loop polls. NIOSSL encrypts in memory on the loop's thread, so a load has the same
// threads with and without TLS. It never blocks.
import Glibc
import NIOCore
import NIOEmbedded
import NIOSSL

/// One thread creates, uses and releases a session.
final class TLSSession {
    /// The read buffer holds about two TLS records of the largest size.
    private static let readBytes = 32 * 1024

    private let socket: Int32
    private let channel = EmbeddedChannel()
    private let records: OutgoingRecords = OutgoingRecords()
    private let text: IncomingText = IncomingText()
    private var received = ByteBuffer()
    /// Why TLS ended the connection.
    var failure: (any Error)? { text.failure }

    /// Begins the handshake. The caller keeps the socket, and closes it.
    init(socket: Int32, to address: SocketAddress, context: NIOSSLContext) throws {
        self.socket = socket
        // NIOSSL compares a name with the DNS SANs, and the channel's remote address with the IP SANs.
        let literal = try? NIOCore.SocketAddress(ipAddress: address.host, port: Int(address.port))
        let remote = try literal ?? NIOCore.SocketAddress(ipAddress: "0.0.0.0", port: Int(address.port))
        try channel.pipeline.syncOperations.addHandlers(
            records, NIOSSLClientHandler(context: context, serverHostname: literal == nil ? address.host : nil), text)
        channel.remoteAddress = remote
        channel.connect(to: remote, promise: nil)
    }

    deinit {
        // Otherwise NIOSSL would wait for the server's close_notify.
        channel.pipeline.fireChannelInactive()
        _ = try? channel.finish(acceptAlreadyClosed: true)
    }

    /// Whether the last flush left bytes that the socket did not accept.
    private(set) var hasUnsentBytes: Bool = false

    /// Encrypts a request; during the handshake the request waits. The bytes are copied.
    func write(_ bytes: UnsafeRawBufferPointer) {
        text.context?.writeAndFlush(NIOAny(ByteBuffer(bytes: bytes)), promise: nil)
    }

    /// Sends as many bytes as the socket accepts. False when the connection is broken.
    func flush() -> Bool {
        defer { hasUnsentBytes = records.unsent.readableBytes > 0 }
        while records.unsent.readableBytes > 0 {
            // Unsafe: the kernel reads the bytes only during the call.
            let count = records.unsent.withUnsafeReadableBytes {
                send(socket, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
            }
            if count < 0 { return errno == EAGAIN || errno == EINTR }
            records.unsent.moveReaderIndex(forwardBy: count)
        }
        records.unsent.clear()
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
        records.context?.fireChannelRead(NIOAny(received))
        records.context?.fireChannelReadComplete()
        if let plain = text.bytes.take(), !plain.withUnsafeReadableBytes(deliver) { return false }
        return failure == nil && text.isActive
    }
}

/// Collects encrypted records in place of a socket. This handler and ``IncomingText`` bypass the channel's own queues,
/// which are made for tests and cost more than the encryption of a small request.
private final class OutgoingRecords: ChannelOutboundHandler {
    typealias OutboundIn = ByteBuffer

    var context: ChannelHandlerContext?
    var unsent: ByteBuffer = ByteBuffer()

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        unsent.writeImmutableBuffer(unwrapOutboundIn(data))
        promise?.succeed()
    }

    func flush(context: ChannelHandlerContext) {}

    func read(context: ChannelHandlerContext) {}
}

/// Keeps what TLS has decrypted, and how it ended.
private final class IncomingText: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    var context: ChannelHandlerContext?
    var bytes: ByteBuffer?
    var failure: (any Error)?
    var isActive: Bool = true

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let more: ByteBuffer = unwrapInboundIn(data)
        if bytes == nil { bytes = more } else { bytes?.writeImmutableBuffer(more) }
    }

    func channelReadComplete(context: ChannelHandlerContext) {}

    func channelInactive(context: ChannelHandlerContext) { isActive = false }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { failure = failure ?? error }
}
