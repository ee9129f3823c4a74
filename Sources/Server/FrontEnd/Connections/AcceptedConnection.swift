// What the front ends know of a connection: where it comes from, and what its handshake has proved. The certificate is
// set before the first byte reaches a front end, and never changes afterwards. Any thread may use it.
import Foundation
import NIOCore
package import ServerConfig
import Synchronization

/// One connection that a ``ConnectionGate`` has accepted.
package final class AcceptedConnection: Sendable {
    /// Grows with each connection of a gate.
    package let id: UInt64
    package let listener: Advertised.Listener
    /// The client as limits count it; see ``host(of:)``.
    package let host: String
    /// The client's IP address and port.
    package let address: String

    private let channel: any Channel
    private let handshake = Mutex<(isDone: Bool, certificate: CertificateIdentity?)>((false, nil))
    private let awaitsAuthentication: Atomic<Bool>

    init(_ channel: any Channel, id: UInt64, listener: Advertised.Listener, awaitsAuthentication: Bool) {
        let host = channel.remoteAddress?.ipAddress ?? "unknown"
        self.id = id
        self.listener = listener
        self.host = Self.host(of: host)
        address = ListenAddress(host: host, port: channel.remoteAddress?.port ?? 0).description
        self.channel = channel
        self.awaitsAuthentication = Atomic(awaitsAuthentication)
    }

    /// The IP address, or for IPv6 its /64 network: one machine can use every address in it. Loopback and IPv4-mapped
    /// addresses, whose first 64 bits are zero, stay as they are.
    package static func host(of ip: String) -> String {
        guard ip.utf8.contains(UInt8(ascii: ":")), case .v6(let parsed)? = try? SocketAddress(ipAddress: ip, port: 0)
        else { return ip }
        // The bytes are copied before the pointer ends.
        let prefix = withUnsafeBytes(of: parsed.address.sin6_addr) { Array($0.prefix(8)) }
        guard prefix.contains(where: { $0 != 0 }),
            let network = try? SocketAddress(
                packedIPAddress: ByteBuffer(bytes: prefix + [UInt8](repeating: 0, count: 8)), port: 0)
        else { return ip }
        return (network.ipAddress ?? ip) + "/64"
    }

    /// Whether the node is secured and has not admitted a user or a peer on this connection yet.
    package var isUnauthenticated: Bool { awaitsAuthentication.load(ordering: .relaxed) }
    /// Whether a TLS handshake is done.
    package var isEncrypted: Bool { handshake.withLock { $0.isDone } }
    /// Whom the client's verified certificate names; nil without one.
    package var certificate: CertificateIdentity? { handshake.withLock { $0.certificate } }

    /// Lifts the limits of a stranger. Calls after the first cost one load.
    package func markAuthenticated() {
        guard awaitsAuthentication.load(ordering: .relaxed), awaitsAuthentication.exchange(false, ordering: .relaxed)
        else { return }
        channel.pipeline.fireUserInboundEventTriggered(SocketGuard.Event.authenticated)
    }

    package func close() { channel.close(promise: nil) }

    /// Calls `body` on the connection's event loop, also when the connection is closed already.
    func whenClosed(_ body: @escaping @Sendable () -> Void) {
        channel.closeFuture.whenComplete { _ in body() }
    }

    /// Records what the TLS handshake has verified.
    func completeHandshake(certificate: CertificateIdentity?) { handshake.withLock { $0 = (true, certificate) } }

    /// Ends the connection to make room.
    func evict() { channel.pipeline.fireUserInboundEventTriggered(SocketGuard.Event.evicted) }

    /// The same after the current read. An HTTP/2 stream must not close its connection while a frame is delivered.
    package func evictSoon() { channel.eventLoop.execute { self.evict() } }
}

/// An event that asks a connection to answer what is in flight and to end.
package struct ConnectionDrain: Sendable {
    package init() {}
}
