// What the front ends know of a connection: where it comes from, and what its handshake has proved. The certificate is
// set before the first byte reaches a front end, and never changes afterwards. Any thread may use it.
import Foundation
package import GRPCCore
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
    /// Both ends as gRPC names them, such as `ipv4:10.0.0.7:51334`.
    package let ends: (remote: String, local: String)

    private let channel: any Channel
    private let handshake = Mutex<(isDone: Bool, certificate: CertificateIdentity?)>((false, nil))
    private let awaitsAuthentication: Atomic<Bool>
    /// The last caller who was identified here, and the `authorization` field that did it. A caller refers to its
    /// connection, so none is kept once the connection is closed.
    private let known = Mutex<(field: String?, caller: Caller?, isClosed: Bool)>((nil, nil, false))

    init(_ channel: any Channel, id: UInt64, listener: Advertised.Listener, awaitsAuthentication: Bool) {
        let host = channel.remoteAddress?.ipAddress ?? "unknown"
        self.id = id
        self.listener = listener
        self.host = Self.host(of: host)
        address = ListenAddress(host: host, port: channel.remoteAddress?.port ?? 0).description
        ends = (Self.name(channel.remoteAddress), Self.name(channel.localAddress))
        self.channel = channel
        self.awaitsAuthentication = Atomic(awaitsAuthentication)
    }

    /// The IP address, or for IPv6 its /64 network: one machine can use every address in it. Loopback and IPv4-mapped
    /// addresses, whose first 64 bits are zero, stay as they are.
    package static func host(of ip: String) -> String {
        var bytes = [UInt8](repeating: 0, count: 16)
        // An IPv6 address has 16 bytes.
        guard inet_pton(AF_INET6, ip, &bytes) == 1 else { return ip }
        let prefix = Array(bytes.prefix(8))
        guard prefix.contains(where: { $0 != 0 }),
            let network = try? SocketAddress(
                packedIPAddress: ByteBuffer(bytes: prefix + [UInt8](repeating: 0, count: 8)), port: 0)
        else { return ip }
        return (network.ipAddress ?? ip) + "/64"
    }

    private static func name(_ address: NIOCore.SocketAddress?) -> String {
        switch address {
        case .v4(let ip): "ipv4:\(ip.host):\(address?.port ?? 0)"
        case .v6(let ip): "ipv6:[\(ip.host)]:\(address?.port ?? 0)"
        default: "<unknown>"
        }
    }

    /// The caller whom this field has identified last, whether or not its rights still hold.
    func caller(identifiedBy field: String?) -> Caller? {
        let (knownField, caller, _) = known.withLock { $0 }
        guard let field, let knownField else { return field == nil && knownField == nil ? caller : nil }
        // A proxy may send the requests of several users on one connection.
        return Secret.areEqual(Array(field.utf8), Array(knownField.utf8)) ? caller : nil
    }

    func remember(_ caller: Caller, identifiedBy field: String?) {
        known.withLock { if !$0.isClosed { $0 = (field, caller, false) } }
    }

    func forgetCaller() { known.withLock { $0 = (nil, nil, true) } }

    /// Whether the node is secured and has not admitted a user or a peer on this connection yet.
    package var isUnauthenticated: Bool { awaitsAuthentication.load(ordering: .relaxed) }
    /// Whether a TLS handshake is done.
    package var isEncrypted: Bool { handshake.withLock { $0.isDone } }
    /// Whom the client's verified certificate names; nil without one.
    package var certificate: CertificateIdentity? { handshake.withLock { $0.certificate } }

    /// Lifts the limits of an unauthenticated connection. Calls after the first cost one load.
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

    /// Ends the connection to free its place or its memory for others.
    func evict() { channel.pipeline.fireUserInboundEventTriggered(SocketGuard.Event.evicted) }

    /// Like ``evict()``, but after the current read. An HTTP/2 stream must not close its connection while a frame is
    /// delivered.
    package func evictSoon() { channel.eventLoop.execute { self.evict() } }
}

extension AcceptedConnection: ServerContext.TransportSpecific {}

extension ServerContext {
    /// The connection of a gRPC call, which may be closed by now.
    package var connection: AcceptedConnection? { transportSpecific as? AcceptedConnection }
}

/// An event that asks a connection to answer what is in flight and to end.
package struct ConnectionDrain: Sendable {
    package init() {}
}
