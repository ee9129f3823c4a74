// Builds a connection's protocol handlers when its first byte is known. Until then the server says nothing, so the byte
// can tell protocols on one port apart, and a silent connection costs little memory.
import FrontEndKit
import NIOCore
import ServerConfig

/// The last handler of a new connection. It leaves the pipeline at the first byte.
final class FirstByte: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias Setup = (_ first: UInt8, ChannelPipeline.SynchronousOperations) throws -> Void

    private var setup: Setup?
    private var deadline: Scheduled<Void>?

    /// - Parameter setup: appends the handlers, which then get all bytes.
    init(_ setup: @escaping Setup) { self.setup = setup }

    func handlerAdded(context: ChannelHandlerContext) {
        let channel: any Channel = context.channel
        deadline = context.eventLoop.scheduleTask(in: ConnectionLimits.requestTimeMax) { channel.close(promise: nil) }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        deadline.take()?.cancel()
        setup = nil
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard let first: UInt8 = unwrapInboundIn(data).peekInteger(), let setup: Setup = setup.take() else { return }
        do {
            try setup(first, context.pipeline.syncOperations)
        } catch {
            return context.close(promise: nil)
        }
        context.fireChannelRead(data)
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard setup != nil, event is ConnectionDrain else { return context.fireUserInboundEventTriggered(event) }
        context.close(promise: nil)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
