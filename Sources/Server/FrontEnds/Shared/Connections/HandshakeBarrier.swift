// Stands between TLS and a front end, and keeps the two apart until the handshake is done and the connection is within
// the limits. No byte may pass it in either direction before that: HTTP/2 writes its settings as soon as a connection
// is active. Afterwards a front end sees the same events as on a plain connection.
import Glibc
import NIOCore
import NIOSSL
import NIOTLS
import ServerConfig

/// Lives on its connection's event loop.
final class HandshakeBarrier: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = IOData
    typealias OutboundOut = ByteBuffer

    private enum Stage {
        case waiting, open, shut
        /// The connection is over a limit, and ends when it becomes active.
        case refused
    }

    private let connection: AcceptedConnection
    private let gate: ConnectionGate
    private var stage: Stage
    private var context: ChannelHandlerContext?
    /// The front end's own first writes, such as a greeting and a ping. A client can't cause more writes yet.
    private var held: [(data: NIOAny, promise: EventLoopPromise<Void>?)] = []

    init(_ connection: AcceptedConnection, gate: ConnectionGate, isRefused: Bool) {
        self.connection = connection
        self.gate = gate
        stage = isRefused ? .refused : .waiting
    }

    var isOpen: Bool { stage == .open }

    /// Lets bytes pass, and sends those that the front end has written so far.
    func open() {
        guard stage == .waiting, let context else { return }
        stage = .open
        let writes = held
        held = []
        for write in writes { context.write(write.data, promise: write.promise) }
        if !writes.isEmpty { context.flush() }
    }

    /// Lets nothing pass any more; false when that was so already.
    @discardableResult
    func shut() -> Bool {
        defer { stage = .shut }
        return stage != .shut
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        if stage == .refused, context.channel.isActive { refuse(context) }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        shut()
        let writes = held
        held = []
        for write in writes { write.promise?.fail(ChannelError.ioOnClosedChannel) }
    }

    func channelActive(context: ChannelHandlerContext) {
        context.fireChannelActive()
        if stage == .refused { refuse(context) }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if stage == .open { context.fireChannelRead(data) }
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        switch stage {
        case .open: context.write(data, promise: promise)
        case .waiting, .refused: held.append((data, promise))
        case .shut: promise?.fail(ChannelError.ioOnClosedChannel)
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if stage == .waiting {
            switch event {
            case TLSUserEvent.handshakeCompleted:
                completeHandshake(context)
                guard isOpen else { return }
            case ChannelEvent.inputClosed, is ChannelShouldQuiesceEvent, is ConnectionDrain:
                // The front end would wait for its last writes to be sent, and hold up a node that stops.
                guard context.channel.isActive else { break }
                shut()
                return context.close(promise: nil)
            default: break
            }
        }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard stage == .open else {
            // The TLS handler and the socket close the connection after their errors.
            guard shut(), error is NIOSSLError else { return }
            gate.count(.handshake)
            // The library gives BoringSSL's reason only as text.
            if "\(error)".contains("CERTIFICATE_VERIFY_FAILED") { gate.recordRefusedCertificate(of: connection) }
            return
        }
        // Many clients end without close_notify, and may still wait for answers. Each of our protocols marks the end of
        // a request, so a request that was cut off is never taken for a whole one.
        if case NIOSSLError.uncleanShutdown = error { return }
        context.fireErrorCaught(error)
    }

    private func completeHandshake(_ context: ChannelHandlerContext) {
        let certificate = try? context.pipeline.syncOperations.nioSSL_peerCertificate()
        // A resumed session has the certificate of its first handshake, which TLS does not verify again.
        if let certificate, certificate.notValidAfter < time(nil) {
            shut()
            gate.count(.handshake)
            gate.recordRefusedCertificate(of: connection)
            return context.close(promise: nil)
        }
        connection.completeHandshake(certificate: certificate.flatMap { CertificateIdentity($0) })
        guard gate.admit(connection) else { return refuse(context) }
        gate.noteHandshake(of: connection)
        open()
    }

    /// Ends a connection that is over a limit, with an error reply if its protocol has one for that.
    private func refuse(_ context: ChannelHandlerContext) {
        shut()
        gate.count(.limit)
        let words: String? =
            switch connection.listener {
            case .resp: "-ERR max number of clients reached\r\n"
            case .http: "HTTP/1.1 429 Too Many Requests\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
            case .grpc, .peers: nil
            }
        if let words { context.writeAndFlush(wrapOutboundOut(ByteBuffer(string: words)), promise: nil) }
        context.close(promise: nil)
    }
}
