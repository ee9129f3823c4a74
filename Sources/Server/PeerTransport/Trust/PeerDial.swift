// TLS on the connections that a node opens to a peer. The first certificate fixes the name of the peer; every further
// connection of the same dial (a lane, or gRPC's own reconnection) must show that name. No byte of the application may
// pass in either direction before the name is checked.
import Cluster
import FrontEndKit
import NIOCore
import NIOSSL
import NIOTLS
import ServerConfig
import Synchronization

/// One attempt to reach one peer, with all its connections.
package final class PeerDial: Sendable {
    /// How long the TLS handshake of one connection may take, connecting included. Then the node dials again.
    static let handshakeSecondsMax: Int64 = 3

    private struct State {
        var name: String?
        var refusal: String?
    }

    private let directory: PeerDirectory
    /// Nil when this node dials without TLS.
    private let certificates: NodeCertificates?
    private let state: Mutex<State>

    /// - Parameter name: the node to reach; nil: any node that answers.
    package init(_ directory: PeerDirectory, to name: String? = nil) {
        self.directory = directory
        certificates = directory.certificates?.mode == .allow ? nil : directory.certificates
        state = Mutex(State(name: name))
    }

    var isEncrypted: Bool { certificates != nil }

    /// What is proved about the sender of an answer that came on one of the connections.
    var trust: PeerTrust {
        guard isEncrypted else { return .unverified }
        return state.withLock { $0.name }.map { .node($0) } ?? .unauthenticated(why: "it has shown no certificate")
    }

    /// Why one side has refused the other's certificate, if one has. gRPC reports only that a connection failed.
    var refusal: PeerRefusal? { state.withLock { $0.refusal }.map(PeerRefusal.certificate) }

    /// Puts TLS with the current certificates first in the pipeline. Call it on the event loop, before connecting.
    func secure(_ channel: any Channel, alpn: [String]) throws {
        guard let certificates else { return }
        let tls = try NIOSSLClientHandler(context: certificates.dialContext(alpn: alpn), serverHostname: nil)
        try channel.pipeline.syncOperations.addHandler(PeerNameCheck(self), position: .first)
        try channel.pipeline.syncOperations.addHandler(tls, position: .first)
    }

    fileprivate func accepts(_ certificate: CertificateIdentity?) -> Bool {
        let trust = PeerTrust(mode: .require, isEncrypted: true, certificate: certificate)
        let cluster = directory.cluster
        return state.withLock { state in
            state.refusal = trust.refusal(asAnswerFor: state.name, in: cluster)
            guard state.refusal == nil, case .node(let name) = trust else { return false }
            state.name = name
            return true
        }
    }

    fileprivate func note(_ error: any Error) {
        guard let why = Self.refusal(inTLSError: "\(error)") else { return }
        state.withLock { $0.refusal = why }
    }

    /// Translates BoringSSL's reason, which NIOSSL gives as text only. Nil for a connection that merely broke: the peer
    /// may be restarting, and is dialled again soon.
    static func refusal(inTLSError text: String) -> String? {
        if text.contains("CERTIFICATE_VERIFY_FAILED") {
            return "its certificate has expired, is not valid yet, or is not signed by an authority in --tls-authority"
        }
        if text.contains("WRONG_VERSION_NUMBER") {
            return "it does not speak TLS; give it a certificate, or start this node with --tls-mode allow"
        }
        guard let alert = text.firstRange(of: "_ALERT_") else { return nil }
        let name = text[alert.upperBound...].prefix { $0.isUppercase || $0 == "_" }.lowercased()
        return "it refuses this node with the TLS alert \(name); check --tls-certificate here and --tls-authority there"
    }
}

/// Stands right behind TLS. NIOSSL announces the end of its handshake before it encrypts the writes that wait, so a
/// connection that is closed here has carried none of them.
private final class PeerNameCheck: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    private let dial: PeerDial
    private var isVerified = false
    private var deadline: Scheduled<Void>?

    init(_ dial: PeerDial) {
        self.dial = dial
    }

    func handlerAdded(context: ChannelHandlerContext) {
        let channel = context.channel
        deadline = context.eventLoop.scheduleTask(in: .seconds(PeerDial.handshakeSecondsMax)) { channel.closeAtOnce() }
    }

    func handlerRemoved(context: ChannelHandlerContext) { deadline?.cancel() }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .handshakeCompleted? = event as? TLSUserEvent {
            deadline?.cancel()
            let certificate = try? context.pipeline.syncOperations.nioSSL_peerCertificate()
            isVerified = dial.accepts(certificate.flatMap { CertificateIdentity($0) })
            guard isVerified else { return context.channel.closeAtOnce() }
        }
        context.fireUserInboundEventTriggered(event)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if isVerified { context.fireChannelRead(data) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        dial.note(error)
        context.fireErrorCaught(error)
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        // See closeAtOnce().
        let tls = try? context.pipeline.syncOperations.context(handlerType: NIOSSLHandler.self)
        (tls ?? context).close(mode: mode, promise: promise)
    }
}

extension Channel {
    /// Closes the socket underneath TLS, from any thread. An orderly end waits for the peer's `close_notify`, which
    /// would delay the news that the peer is lost. Frames carry their lengths, so a truncated one is never used.
    func closeAtOnce() {
        guard eventLoop.inEventLoop else { return eventLoop.execute { self.closeAtOnce() } }
        guard let tls = try? pipeline.syncOperations.context(handlerType: NIOSSLHandler.self) else {
            return close(promise: nil)
        }
        tls.close(promise: nil)
    }
}
