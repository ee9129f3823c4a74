// A TLS handshake between two contexts, in memory. It shows what the TLS library makes of a certificate, which no check
// of its fields can promise. It must never open a socket.
import NIOCore
import NIOEmbedded
import NIOSSL

/// Connects a node to itself.
enum TrialHandshake {
    /// TLS 1.3 needs two round trips at most, and one more for the first byte.
    private static let roundTripsMax = 8

    /// Why the handshake fails; nil if each side accepts the other's certificate and a byte gets through.
    static func failure(dialing: NIOSSLContext, accepting: NIOSSLContext) -> String? {
        let (client, server) = (EmbeddedChannel(), EmbeddedChannel())
        defer { [client, server].forEach(end) }
        do {
            let acceptor = NIOSSLServerHandler(context: accepting)
            try server.pipeline.syncOperations.addHandler(acceptor)
            try client.pipeline.syncOperations.addHandler(NIOSSLClientHandler(context: dialing, serverHostname: nil))
            let nowhere = try SocketAddress(ipAddress: "127.0.0.1", port: 0)
            for channel in [server, client] { channel.connect(to: nowhere, promise: nil) }
            client.writeAndFlush(ByteBuffer(integer: UInt8(0)), promise: nil)
            for _ in 0..<roundTripsMax {
                try deliver(from: client, to: server)
                if try server.readInbound(as: ByteBuffer.self) != nil {
                    return acceptor.peerCertificate == nil
                        ? "the certificate can't be used as a client certificate" : nil
                }
                try deliver(from: server, to: client)
            }
            return "the handshake does not finish"
        } catch {
            return "\(error)"
        }
    }

    private static func deliver(from sender: EmbeddedChannel, to receiver: EmbeddedChannel) throws {
        while let bytes = try sender.readOutbound(as: ByteBuffer.self) { try receiver.writeInbound(bytes) }
    }

    /// The handler closes after its shutdown time-out of zero, which needs a run of the loop.
    private static func end(_ channel: EmbeddedChannel) {
        channel.close(promise: nil)
        channel.embeddedEventLoop.run()
    }
}
