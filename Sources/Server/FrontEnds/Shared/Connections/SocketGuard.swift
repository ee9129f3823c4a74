// The handler next to the socket of a node with certificates. It tells TLS from plain text by the first bytes, enforces
// the time and byte limits of an unauthenticated connection, and ends a client that does not read. It must never make
// TLS state for a connection that has sent nothing, and never pass plain text where TLS is required.
import NIOCore
import NIOSSL
import ServerConfig

/// Lives on its connection's event loop.
final class SocketGuard: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = IOData

    /// How other threads reach the handler.
    enum Event: Sendable {
        case authenticated, evicted
    }

    /// The type of the record that begins TLS (RFC 8446 §5.1).
    private static let handshakeRecord: UInt8 = 22

    private let connection: AcceptedConnection
    private let gate: ConnectionGate
    private let certificates: NodeCertificates
    private let barrier: HandshakeBarrier

    private var hasSpoken = false
    private var isDropped = false
    /// Set while the connection is unauthenticated.
    private var deadline: Scheduled<Void>?
    private var unauthenticatedBytesLeft = ConnectionLimits.unauthenticatedBytesMax
    private var isReadWanted = false
    private var writtenBytes = 0
    private var readerCheck: Scheduled<Void>?

    init(
        _ connection: AcceptedConnection, gate: ConnectionGate, certificates: NodeCertificates,
        barrier: HandshakeBarrier
    ) {
        self.connection = connection
        self.gate = gate
        self.certificates = certificates
        self.barrier = barrier
    }

    func handlerAdded(context: ChannelHandlerContext) {
        // Where plain text is allowed, a client may stay silent as long as on a node without TLS.
        if certificates.mode == .require { treatAsUnauthenticated(context) }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        deadline?.cancel()
        readerCheck?.cancel()
        (deadline, readerCheck) = (nil, nil)
    }

    func channelActive(context: ChannelHandlerContext) {
        context.fireChannelActive()
        if isDropped { context.close(promise: nil) }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        switch event as? Event {
        case .authenticated: trust(context)
        case .evicted: drop(.evicted, context)
        case nil: context.fireUserInboundEventTriggered(event)
        }
    }

    private func drop(_ reason: ConnectionDrop, _ context: ChannelHandlerContext) {
        guard !isDropped else { return }
        isDropped = true
        if barrier.shut() { gate.count(reason) }
        if context.channel.isActive { context.close(promise: nil) }
    }

    // MARK: Unauthenticated connections

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if !hasSpoken, !isDropped {
            let bytes = unwrapInboundIn(data).readableBytesView
            guard !bytes.isEmpty else { return }
            // The length of a peer's hello may begin with the same byte. Its third is 0, where TLS has its version.
            begin(isTLS: bytes.first == Self.handshakeRecord && bytes.dropFirst(2).first != 0, context)
        }
        guard !isDropped else { return }
        context.fireChannelRead(data)
        guard deadline != nil else { return }
        if barrier.isOpen, !gate.isSecured { return trust(context) }
        unauthenticatedBytesLeft -= unwrapInboundIn(data).readableBytes
        guard unauthenticatedBytesLeft <= 0 else { return }
        if !barrier.isOpen {
            drop(.handshake, context)
        } else if connection.listener == .http, gate.allowLongHead(connection) {
            unauthenticatedBytesLeft += ConnectionLimits.httpHeadBytesMax
        }
    }

    func read(context: ChannelHandlerContext) {
        if deadline != nil, unauthenticatedBytesLeft <= 0 { isReadWanted = true } else { context.read() }
    }

    private func begin(isTLS: Bool, _ context: ChannelHandlerContext) {
        hasSpoken = true
        guard isTLS else { return certificates.mode == .require ? drop(.plaintext, context) : barrier.open() }
        treatAsUnauthenticated(context)
        let tls = NIOSSLServerHandler(context: certificates.current.serverContext(for: connection.listener))
        do { try context.pipeline.syncOperations.addHandler(tls, position: .after(self)) } catch {
            drop(.handshake, context)
        }
    }

    private func treatAsUnauthenticated(_ context: ChannelHandlerContext) {
        gate.addUnauthenticated(connection, hasSpoken: hasSpoken)
        guard deadline == nil else { return }
        deadline = context.eventLoop.assumeIsolated().scheduleTask(in: ConnectionLimits.unauthenticatedTimeMax) {
            self.drop(.deadline, context)
        }
    }

    private func trust(_ context: ChannelHandlerContext) {
        deadline?.cancel()
        deadline = nil
        gate.trust(connection)
        if isReadWanted {
            isReadWanted = false
            context.read()
        }
    }

    // MARK: Slow readers

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        writtenBytes &+= unwrapOutboundIn(data).readableBytes
        context.write(data, promise: promise)
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if readerCheck == nil { watchReader(context) }
        context.fireChannelWritabilityChanged()
    }

    private func watchReader(_ context: ChannelHandlerContext) {
        readerCheck = nil
        guard context.channel.isActive, !context.channel.isWritable else { return }
        let before = sentBytes(context)
        readerCheck = context.eventLoop.assumeIsolated().scheduleTask(in: ConnectionLimits.readerPeriod) {
            if !context.channel.isWritable, self.sentBytes(context) &- before < ConnectionLimits.readerBytesMin {
                self.drop(.slowReader, context)
            } else {
                self.watchReader(context)
            }
        }
    }

    /// The bytes that the kernel has accepted.
    private func sentBytes(_ context: ChannelHandlerContext) -> Int {
        writtenBytes &- ((try? context.channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0)
    }
}
