// Joins the small writes between two flushes. The HTTP codecs write each head and each frame by itself, and TLS would
// make a record of each. Large writes pass without a copy.
package import NIOCore

/// Stands between a codec and TLS or the socket.
package final class WriteCoalescer: ChannelOutboundHandler {
    package typealias OutboundIn = IOData
    package typealias OutboundOut = IOData

    /// The most bytes that are joined: the payload of one TLS record.
    private static let bytesMax = 16 * 1024

    private var joined = ByteBuffer()

    package init() {}

    package func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard case .byteBuffer(let bytes) = unwrapOutboundIn(data), bytes.readableBytes < Self.bytesMax else {
            pass(context)
            return context.write(data, promise: promise)
        }
        if joined.readableBytes + bytes.readableBytes > Self.bytesMax { pass(context) }
        joined.writeImmutableBuffer(bytes)
        if let promise { context.write(wrapOutboundOut(.byteBuffer(takeJoined())), promise: promise) }
    }

    package func flush(context: ChannelHandlerContext) {
        pass(context)
        context.flush()
    }

    private func pass(_ context: ChannelHandlerContext) {
        if joined.readableBytes > 0 { context.write(wrapOutboundOut(.byteBuffer(takeJoined())), promise: nil) }
    }

    private func takeJoined() -> ByteBuffer { exchange(&joined, with: ByteBuffer()) }
}
