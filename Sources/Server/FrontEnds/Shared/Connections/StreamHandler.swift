// The channel events of a protocol that parses the bytes of its connection itself, as RESP and Kafka do. They all go to
// the connection's ``ConnectionFlow``, so that such a protocol has only to parse, to start requests and to encode.
package import NIOCore

/// The last handler of a connection. It keeps the input that its flow admits for ``FlowOwner/advance()``.
package protocol StreamHandler: ChannelDuplexHandler, FlowOwner, SocketReader
where InboundIn == ByteBuffer, OutboundIn == ByteBuffer {
    var flow: ConnectionFlow { get }

    /// Starts no request after an ``InputOverflow``, and ends the connection behind the last answer.
    func refuseInput()

    /// Begins to end the connection, because the node stops.
    func drain()
}

extension StreamHandler {
    package func handlerAdded(context: ChannelHandlerContext) {
        flow.drive(self)
        flow.attach(to: context)
        flow.watchRequests()
        // A client need not wait for its answers. Its whole requests run all the same.
        (context.channel as? SocketChannel)?.outliveReset(for: ConnectionFlow.goneTimeMax)
    }

    package func handlerRemoved(context: ChannelHandlerContext) { flow.detach() }

    package func channelInactive(context: ChannelHandlerContext) {
        flow.detach()
        context.fireChannelInactive()
    }

    package func completeReads() -> Bool {
        let flow = flow
        flow.proceed()
        return flow.readsFreely && takesInput
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) { take(Bytes.unwrapInboundIn(data)) }

    /// With a read pending, the channel need not ask for one through the whole pipeline.
    package func channelReadComplete(context: ChannelHandlerContext) { if completeReads() { context.read() } }

    package func channelWritabilityChanged(context: ChannelHandlerContext) {
        flow.noteWritability()
        flow.proceed()
    }

    package func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        switch event {
        case ChannelEvent.inputClosed: flow.noteInputClosed()
        case is ConnectionDrain:
            flow.noteStop()
            drain()
        case is InputOverflow: refuseInput()
        default: return context.fireUserInboundEventTriggered(event)
        }
        flow.proceed()
    }

    /// TLS or the loop has failed, so there is nobody to tell. A reset by the client is no error here.
    package func errorCaught(context: ChannelHandlerContext, error: any Error) { flow.cut() }

    package func read(context: ChannelHandlerContext) { flow.read() }

    package func didSend(_ bytes: Int) {}

    package var parsingHandler: (any ChannelHandler)? { self }

    package func refuseInput() { flow.finish() }

    package func drain() { flow.finish() }
}

/// A concrete type, with which unwrapping needs no metadata at run time.
private final class Bytes: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
}

extension ByteBuffer {
    /// The size at which the buffer is counted until the socket has taken it. A large buffer keeps its whole capacity
    /// until then.
    package var unsentBytes: Int { writerIndex > 64 << 10 ? capacity : readableBytes }

    /// Frees a large request that has been read. The first bytes of the next would keep it alive, unknown to the
    /// memory budget.
    package mutating func dropReadStorage() {
        guard readerIndex > 128 << 10, readableBytes < readerIndex / 4 else { return }
        self = ByteBuffer(bytes: readableBytesView)
    }
}
