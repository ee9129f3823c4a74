// Builds a connection's protocol handlers when its first byte is known. Until then the server says nothing, so the byte
// can tell protocols on one port apart, and a silent connection costs little memory.
import FrontEndKit
import NIOCore
import ServerConfig

/// The last handler of a new connection. It leaves the pipeline at the first byte, or at the second after a `P`.
final class FirstByte: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias Setup = (_ first: UInt8?, ChannelPipeline.SynchronousOperations) throws -> Void

    /// How HTTP/2 begins. `POST` and `PUT` differ in the second byte.
    private static let preface: [UInt8] = Array("PR".utf8)

    private var setup: Setup?
    private var received: ByteBuffer?
    private var deadline: Scheduled<Void>?

    /// - Parameter setup: appends the handlers, which then get all bytes. Its byte is nil for HTTP/2.
    init(_ setup: @escaping Setup) { self.setup = setup }

    func handlerAdded(context: ChannelHandlerContext) {
        let channel = context.channel
        deadline = context.eventLoop.scheduleTask(in: ConnectionLimits.requestTimeMax) { channel.close(promise: nil) }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        deadline.take()?.cancel()
        setup = nil
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        received.setOrWriteImmutableBuffer(unwrapInboundIn(data))
        guard let bytes = received else { return }
        let start: [UInt8] = Array(bytes.readableBytesView.prefix(Self.preface.count))
        guard !start.isEmpty, start != [Self.preface[0]], let setup = setup.take() else { return }
        received = nil
        do {
            try setup(start == Self.preface ? nil : start[0], context.pipeline.syncOperations)
        } catch {
            return context.close(promise: nil)
        }
        context.fireChannelRead(NIOAny(bytes))
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard setup != nil, event is ConnectionDrain else { return context.fireUserInboundEventTriggered(event) }
        context.close(promise: nil)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
