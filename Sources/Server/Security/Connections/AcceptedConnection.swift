// What the front ends know of a connection: where it comes from, and what its handshake has proved. The certificate is
// set before the first byte reaches a front end, and never changes afterwards. Any thread may use it.
import NIOCore
import Synchronization

/// One connection that a ``ConnectionGate`` has accepted.
final class AcceptedConnection: Sendable {
    /// Grows with each connection of a gate.
    let id: UInt64
    let listener: Advertised.Listener
    /// The client's IP address.
    let host: String
    /// The client's IP address and port.
    let address: String

    private let channel: any Channel
    private let handshake = Mutex<(isDone: Bool, certificate: CertificateIdentity?)>((false, nil))
    private let awaitsAuthentication: Atomic<Bool>

    init(_ channel: any Channel, id: UInt64, listener: Advertised.Listener, awaitsAuthentication: Bool) {
        let host = channel.remoteAddress?.ipAddress ?? "unknown"
        self.id = id
        self.listener = listener
        self.host = host
        address = ListenAddress(host: host, port: channel.remoteAddress?.port ?? 0).description
        self.channel = channel
        self.awaitsAuthentication = Atomic(awaitsAuthentication)
    }

    /// Whether a TLS handshake is done.
    var isEncrypted: Bool { handshake.withLock { $0.isDone } }
    /// Whom the client's verified certificate names; nil without one.
    var certificate: CertificateIdentity? { handshake.withLock { $0.certificate } }

    /// Lifts the limits of a stranger. Calls after the first cost one load.
    func markAuthenticated() {
        guard awaitsAuthentication.load(ordering: .relaxed), awaitsAuthentication.exchange(false, ordering: .relaxed)
        else { return }
        channel.pipeline.fireUserInboundEventTriggered(SocketGuard.Event.authenticated)
    }

    func close() { channel.close(promise: nil) }

    /// Calls `body` on the connection's event loop, also when the connection is closed already.
    func whenClosed(_ body: @escaping @Sendable () -> Void) {
        channel.closeFuture.whenComplete { _ in body() }
    }

    /// Records what the TLS handshake has verified.
    func completeHandshake(certificate: CertificateIdentity?) { handshake.withLock { $0 = (true, certificate) } }

    /// Ends a stranger to make room.
    func evict() { channel.pipeline.fireUserInboundEventTriggered(SocketGuard.Event.evicted) }
}
