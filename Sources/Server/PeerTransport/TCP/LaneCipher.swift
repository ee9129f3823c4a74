// TLS for a lane, on whichever thread sends. NIOSSL only works in a channel, so the session has one of its own that
// holds bytes in memory, and whose event loop is a lock. The socket's channel then carries only records.
// Records must reach the socket in the order of their encryption, which the lane's single writer sees to.
import Dispatch
import NIOCore
import NIOTLS
import Synchronization

/// The TLS session of one connection. Any thread may use it.
final class LaneCipher: Sendable {
    private let channel: RecordChannel

    /// Secures a channel that is not connected yet. Call it on the channel's event loop.
    init(securing socket: any Channel, for dial: PeerDial) throws {
        let channel = RecordChannel(over: socket)
        self.channel = channel
        socket.closeFuture.whenComplete { _ in channel.loop.locked { channel.end() } }
        try channel.loop.locked { try dial.secure(channel, alpn: []) }
        try socket.pipeline.syncOperations.addHandler(RecordReader(channel))
    }

    /// Completes when the peer's name is checked. Nothing may be sealed before.
    var verified: EventLoopFuture<Void> { channel.verified }

    /// Encrypts bytes. The result is empty once the session has ended.
    func seal(_ bytes: ByteBuffer) -> ByteBuffer { channel.loop.locked { channel.seal(bytes) } }
}

/// Passes what the peer sends to the session: its handshake, and then only tickets and alerts.
private final class RecordReader: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let channel: RecordChannel

    init(_ channel: RecordChannel) { self.channel = channel }

    func channelActive(context: ChannelHandlerContext) { channel.loop.locked { channel.begin() } }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        channel.loop.locked {
            channel.pipeline.syncOperations.fireChannelRead(data)
            channel.pipeline.syncOperations.fireChannelReadComplete()
        }
    }
}

/// An event loop without a thread: whoever holds its lock is in it. Its tasks run on a real loop.
private final class LockLoop: EventLoop {
    private let real: any EventLoop
    private let lock: Mutex<Void> = Mutex(())

    init(_ real: any EventLoop) { self.real = real }

    /// Always true: all code that asks runs inside ``locked(_:)``.
    var inEventLoop: Bool { true }

    func locked<Value: Sendable>(_ body: () throws -> Value) rethrows -> Value { try lock.withLock { _ in try body() } }

    func execute(_ task: @escaping @Sendable () -> Void) { real.execute { self.locked(task) } }

    func scheduleTask<Value>(deadline: NIODeadline, _ task: @escaping @Sendable () throws -> Value) -> Scheduled<Value>
    {
        real.scheduleTask(deadline: deadline) { try self.lock.withLock { _ in Handed(value: try task()) }.value }
    }

    func scheduleTask<Value>(in time: TimeAmount, _ task: @escaping @Sendable () throws -> Value) -> Scheduled<Value> {
        scheduleTask(deadline: real.now + time, task)
    }

    func shutdownGracefully(queue: DispatchQueue, _ callback: @escaping @Sendable ((any Error)?) -> Void) {
        queue.async { callback(EventLoopError.unsupportedOperation) }
    }

    /// Unchecked: a task's result only leaves the lock, on the same thread.
    private struct Handed<Value>: @unchecked Sendable {
        let value: Value
    }
}

/// A channel whose output stays in memory. It never calls the socket's channel under the lock, because that call could
/// come back here.
///
/// Unchecked: all that changes is used under the lock of `loop`.
private final class RecordChannel: Channel, ChannelCore, @unchecked Sendable {
    let loop: LockLoop
    let verified: EventLoopFuture<Void>
    private(set) lazy var pipeline: ChannelPipeline = ChannelPipeline(channel: self)
    private(set) var isActive: Bool = false

    private let socket: any Channel
    /// Nil once it is completed.
    private var verification: EventLoopPromise<Void>?
    private var hasEnded: Bool = false
    private var output: ByteBuffer = ByteBuffer()

    init(over socket: any Channel) {
        let promise = socket.eventLoop.makePromise(of: Void.self)
        (self.socket, verification, verified) = (socket, promise, promise.futureResult)
        loop = LockLoop(socket.eventLoop)
    }

    func begin() {
        guard !hasEnded else { return }
        isActive = true
        try? pipeline.syncOperations.addHandler(HandshakeWatcher { [unowned self] in finishHandshake(.success(())) })
        pipeline.syncOperations.fireChannelActive()
    }

    func seal(_ bytes: ByteBuffer) -> ByteBuffer {
        if isActive { pipeline.syncOperations.writeAndFlush(NIOAny(bytes), promise: nil) }
        return exchange(&output, with: ByteBuffer())
    }

    /// The socket is closed.
    func end() {
        hasEnded = true
        if exchange(&isActive, with: false) { pipeline.syncOperations.fireChannelInactive() }
        finishHandshake(.failure(ChannelError.ioOnClosedChannel))
        removeHandlers(pipeline: pipeline)
    }

    private func finishHandshake(_ result: Result<Void, any Error>) {
        guard let promise = verification.take() else { return }
        socket.eventLoop.execute { promise.completeWith(result) }
    }

    // MARK: What NIOSSL calls

    func write0(_ data: NIOAny, promise: EventLoopPromise<Void>?) {
        let records = unwrapData(data, as: ByteBuffer.self)
        if output.readableBytes == 0 { output = records } else { output.writeImmutableBuffer(records) }
        promise?.succeed()
    }

    /// The handshake is sent from here. Later records wait for the lane's writer.
    func flush0() {
        guard verification != nil, output.readableBytes > 0 else { return }
        let records = exchange(&output, with: ByteBuffer())
        socket.eventLoop.execute { self.socket.writeAndFlush(records, promise: nil) }
    }

    func close0(error: any Error, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        finishHandshake(.failure(ChannelError.ioOnClosedChannel))
        if exchange(&isActive, with: false) { pipeline.syncOperations.fireChannelInactive() }
        socket.eventLoop.execute { self.socket.close(promise: nil) }
        promise?.succeed()
    }

    // MARK: The rest of a channel

    var eventLoop: any EventLoop { loop }
    var allocator: ByteBufferAllocator { socket.allocator }
    var closeFuture: EventLoopFuture<Void> { socket.closeFuture }
    var localAddress: SocketAddress? { socket.localAddress }
    var remoteAddress: SocketAddress? { socket.remoteAddress }
    var parent: (any Channel)? { nil }
    var isWritable: Bool { true }
    var _channelCore: any ChannelCore { self }

    private static let unsupported: ChannelError = .operationUnsupported

    func setOption<Option: ChannelOption>(_ option: Option, value: Option.Value) -> EventLoopFuture<Void> {
        loop.makeFailedFuture(Self.unsupported)
    }

    func getOption<Option: ChannelOption>(_ option: Option) -> EventLoopFuture<Option.Value> {
        loop.makeFailedFuture(Self.unsupported)
    }

    func localAddress0() throws -> SocketAddress { throw Self.unsupported }
    func remoteAddress0() throws -> SocketAddress { throw Self.unsupported }
    func register0(promise: EventLoopPromise<Void>?) { promise?.fail(Self.unsupported) }
    func bind0(to: SocketAddress, promise: EventLoopPromise<Void>?) { promise?.fail(Self.unsupported) }
    func connect0(to: SocketAddress, promise: EventLoopPromise<Void>?) { promise?.fail(Self.unsupported) }
    func triggerUserOutboundEvent0(_ event: Any, promise: EventLoopPromise<Void>?) { promise?.fail(Self.unsupported) }
    func read0() {}
    /// A peer sends nothing on a lane, and an error closes it by itself.
    func channelRead0(_ data: NIOAny) {}
    func errorCaught0(error: any Error) {}
}

/// Stands behind the check of the peer's name, which passes the end of the handshake on only if the name is right.
private final class HandshakeWatcher: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let done: () -> Void

    init(_ done: @escaping () -> Void) { self.done = done }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .handshakeCompleted? = event as? TLSUserEvent { done() }
    }
}
