// The server's end of a connection on a ``VirtualLoop``: a pipeline between two buffers, which are reused.
import NIOCore

/// Unchecked: only the main thread uses it.
final class VirtualSocket: Channel, ChannelCore, @unchecked Sendable {
    /// What the other end has sent, until ``deliver()``.
    var input: ByteBuffer = ByteBuffer()
    /// What the handlers have written, until the other end reads it.
    var output: ByteBuffer = ByteBuffer()

    let eventLoop: any EventLoop
    let allocator: ByteBufferAllocator = ByteBufferAllocator()
    let parent: (any Channel)? = nil
    let localAddress: SocketAddress?
    let isWritable: Bool = true
    let isActive: Bool = true
    private let closed: EventLoopPromise<Void>
    private var handlers: ChannelPipeline?

    /// - Parameter setUp: adds the handlers.
    init(on loop: VirtualLoop, setUp: (any Channel) throws -> Void) throws {
        (eventLoop, closed) = (loop, loop.makePromise())
        localAddress = try SocketAddress(ipAddress: "127.0.0.1", port: 1)
        handlers = ChannelPipeline(channel: self)
        try setUp(self)
        pipeline.syncOperations.fireChannelActive()
    }

    /// Gives the input to the handlers, as one read.
    func deliver() {
        guard input.readableBytes > 0 else { return }
        let handlers = pipeline.syncOperations
        handlers.fireChannelRead(NIOAny(input))
        handlers.fireChannelReadComplete()
        input.clear()
    }

    var pipeline: ChannelPipeline {
        guard let handlers else { preconditionFailure("the socket is used before it has a pipeline") }
        return handlers
    }

    var remoteAddress: SocketAddress? { localAddress }
    var closeFuture: EventLoopFuture<Void> { closed.futureResult }
    var _channelCore: any ChannelCore { self }

    func write0(_ data: NIOAny, promise: EventLoopPromise<Void>?) {
        output.writeImmutableBuffer(unwrapData(data, as: ByteBuffer.self))
        promise?.succeed()
    }

    func flush0() {}
    func read0() {}
    func channelRead0(_ data: NIOAny) {}
    func errorCaught0(error: any Error) { preconditionFailure("a handler has failed: \(error)") }

    func close0(error: any Error, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        preconditionFailure("a handler has closed its connection")
    }

    // MARK: What no path needs

    private var unsupported: ChannelError { .operationUnsupported }

    func localAddress0() throws -> SocketAddress { try remoteAddress0() }
    func remoteAddress0() throws -> SocketAddress { throw unsupported }
    func register0(promise: EventLoopPromise<Void>?) { promise?.fail(unsupported) }
    func bind0(to address: SocketAddress, promise: EventLoopPromise<Void>?) { promise?.fail(unsupported) }
    func connect0(to address: SocketAddress, promise: EventLoopPromise<Void>?) { promise?.fail(unsupported) }
    func triggerUserOutboundEvent0(_ event: Any, promise: EventLoopPromise<Void>?) { promise?.fail(unsupported) }

    func setOption<Option: ChannelOption>(_ option: Option, value: Option.Value) -> EventLoopFuture<Void> {
        eventLoop.makeFailedFuture(unsupported)
    }

    func getOption<Option: ChannelOption>(_ option: Option) -> EventLoopFuture<Option.Value> {
        eventLoop.makeFailedFuture(unsupported)
    }
}
