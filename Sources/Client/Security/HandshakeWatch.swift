// Remembers why the last TLS connection to a server was refused, because gRPC tells a call only that there is no
// connection. The next accepted connection clears the reason, so a repaired server is used again.
internal import NIOCore
internal import NIOSSL
internal import Synchronization

final class HandshakeWatch: Sendable {
    private let tls: ClientTLS
    private let address: String
    private let last = Mutex<ClientError?>(nil)

    init(_ tls: ClientTLS, address: String) {
        self.tls = tls
        self.address = address
    }

    /// The refusal of the last completed handshake; nil if it was accepted, or if none has completed.
    var refusal: ClientError? { last.withLock { $0 } }

    /// Adds TLS to a channel that is about to connect. Call it on the channel's event loop.
    func secure(_ channel: any Channel, host: String) throws {
        let handler = try tls.secure(channel, host: host)
        try channel.pipeline.syncOperations.addHandler(Observer(self), position: .after(handler))
    }

    private final class Observer: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer

        /// Nil once the outcome is known.
        private var watch: HandshakeWatch?

        init(_ watch: HandshakeWatch) {
            self.watch = watch
        }

        /// In TLS 1.3 only the server's first data show that it accepted the client's certificate.
        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            finish(nil)
            context.fireChannelRead(data)
        }

        func errorCaught(context: ChannelHandlerContext, error: any Error) {
            if let watch, let refusal = ClientError.tlsRefusal(error, by: watch.address) { finish(refusal) }
            context.fireErrorCaught(error)
        }

        private func finish(_ refusal: ClientError?) {
            watch?.last.withLock { $0 = refusal }
            watch = nil
        }
    }
}
