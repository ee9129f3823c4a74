// The gRPC handshake, which identifies the node at an address before any other message is sent. It repeats until both
// nodes belong to one formed cluster, or one of them refuses.
import Cluster
import GRPCCore
package import GRPCNIOTransportHTTP2
import NIOCore
import NIOPosix
package import ServerConfig
package import StrataClient
import StrataProtocol
import SwiftProtobuf
import Synchronization

/// A member that belongs to the same cluster, and where its TCP transport is reached.
struct GreetedPeer: Sendable {
    var member: Member
    /// Empty when it is the host at which the peer was dialled.
    var tcpHost: String
    /// 0 when it has none.
    var tcpPort: Int
}

/// Shakes hands with peers.
package struct PeerHandshake: Sendable {
    /// The pause between handshakes of a node that waits to be added.
    static let joiningPause = Duration.milliseconds(200)
    /// The time-out of one handshake call.
    static let answerTimeout = Duration.seconds(2)

    package let directory: PeerDirectory
    package let liveness: SocketLiveness

    package init(directory: PeerDirectory, liveness: SocketLiveness) {
        self.directory = directory
        self.liveness = liveness
    }

    /// Creates the transport of a gRPC client. `address` comes from ``locate(_:isSure:timeout:)``. `connection`
    /// records each TCP connection that the client makes.
    package func clientTransport(
        to address: ListenAddress, dial: PeerDial, connection: ClientConnection? = nil
    ) throws -> HTTP2ClientTransport.Posix {
        let liveness = liveness
        return try HTTP2ClientTransport.Posix(
            target: .dns(host: address.host, port: address.port),
            transportSecurity: dial.isEncrypted ? .customSecure : .plaintext,
            config: .defaults { config in
                config.connection.flushCoalescing = nil
                config.backoff.initial = .milliseconds(20)
                config.backoff.max = .milliseconds(200)
                config.channelDebuggingCallbacks.onCreateTCPConnection = { channel in
                    connection?.note(channel)
                    return liveness.applyBeforeConnecting(channel).flatMapThrowing {
                        try dial.secure(channel, alpn: ["h2"])
                    }
                }
            }, eventLoopGroup: PeerLoops.group)
    }

    /// Replaces the host's name by an IP address. If the name has several, it chooses the first that accepts a
    /// connection.
    /// - Parameters:
    ///   - isSure: pass false to try a single address too.
    ///   - timeout: how long to wait for a name that has never been resolved.
    package func locate(
        _ address: ListenAddress, isSure: Bool = true, timeout: Duration = HostNames.lookupWaitMax
    ) async throws -> ListenAddress {
        let hosts = try await directory.names.addresses(of: address.host, timeout: timeout)
        var failure: any Error = HostNames.Failure.unknown
        for host in hosts {
            let located = ListenAddress(host: host, port: address.port)
            do {
                if !isSure || hosts.count > 1 { try await probe(located) }
                directory.names.prefer(host, for: address.host)
                return located
            } catch {
                failure = error
            }
        }
        throw failure
    }

    /// Throws unless the address accepts a TCP connection. This is cheaper than creating a gRPC client.
    private func probe(_ address: ListenAddress) async throws {
        let channel = try await ClientBootstrap(group: PeerLoops.group)
            .connectTimeout(liveness.connectTimeout)
            .connect(host: address.host, port: address.port).get()
        channel.close(promise: nil)
    }

    /// Runs the handshake on a temporary client. Doesn't wait for the client's shutdown, which can hang forever if the
    /// server dies at that moment.
    func shakeHands(at address: ListenAddress, dial: PeerDial) async throws -> GreetedPeer {
        let answer = HandshakeAnswer()
        let task = Task.detached {
            do {
                try await withGRPCClient(transport: clientTransport(to: address, dial: dial)) { client in
                    let peer = Strata_V1_Peer.Client(wrapping: client)
                    answer.give(.success(try await shakeHands(with: peer, dial: dial)))
                }
            } catch {
                answer.give(.failure(error))
            }
        }
        return try await withTaskCancellationHandler {
            try await answer.wait()
        } onCancel: {
            task.cancel()
        }
    }

    /// Repeats the handshake until both nodes belong to one formed cluster.
    func shakeHands(
        with peer: Strata_V1_Peer.Client<HTTP2ClientTransport.Posix>, dial: PeerDial
    ) async throws -> GreetedPeer {
        var options = CallOptions.defaults
        options.waitForReady = false
        options.timeout = Self.answerTimeout
        // Reveal the other members only after the peer has identified itself.
        var disclosure = PeerDisclosure.itself
        while true {
            let answer = try await peer.handshake(
                .with { $0.identity = Strata_V1_PeerIdentity(directory, disclosure) }, options: options)
            let view = answer.identity.view
            let wasFormed = view.clusterID != nil
            if let reason = answer.identity.versionRefusal ?? answer.identity.boundsRefusal
                ?? (answer.refusal.isEmpty ? nil : answer.refusal)
            {
                let isFinal = wasFormed && directory.cluster == nil || answer.removed
                throw PeerRefusal(reason: reason, isFinal: isFinal && dial.trust.mayDismiss(from: directory.cluster))
            }
            if answer.identity.hasName {
                if let why = dial.trust.refusal(ofClaim: view.member, in: directory.cluster) {
                    throw PeerRefusal.certificate(why)
                }
                if view.member.id == directory.member.id, view.member.incarnation == directory.member.incarnation {
                    throw PeerRefusal(reason: "the address leads to this node itself", isFinal: false)
                }
                if let reason = answer.identity.releaseRefusal ?? directory.hear(view)?.why {
                    throw PeerRefusal(reason: reason, isFinal: wasFormed && directory.cluster == nil)
                }
                if directory.cluster != nil, wasFormed {
                    let identity = answer.identity
                    return GreetedPeer(member: view.member, tcpHost: identity.tcpHost, tcpPort: Int(identity.tcpPort))
                }
                disclosure = .everything
            }
            try await Task.sleep(for: directory.isJoining ? Self.joiningPause : .milliseconds(30))
        }
    }
}

/// A peer does not want this node, or the other way round.
struct PeerRefusal: Error, CustomStringConvertible {
    var reason: String
    /// Retrying can't help: this node was removed, or it has no cluster and a formed one refused it.
    var isFinal: Bool
    var isAboutCertificate = false
    var description: String { reason }

    /// One side does not accept the other's certificate. That is never final: the files may be replaced any moment.
    static func certificate(_ why: String) -> PeerRefusal {
        PeerRefusal(reason: why, isFinal: false, isAboutCertificate: true)
    }
}

/// The outcome of one handshake, given once and waited for once.
private final class HandshakeAnswer: Sendable {
    typealias Outcome = Result<GreetedPeer, any Error>
    private enum State {
        case open
        case waiting(CheckedContinuation<Outcome, Never>)
        case given(Outcome)
        case done
    }
    private let state = Mutex(State.open)

    /// Delivers the outcome. Later calls are ignored.
    func give(_ outcome: Outcome) {
        let continuation = state.withLock { state -> CheckedContinuation<Outcome, Never>? in
            switch state {
            case .open:
                state = .given(outcome)
                return nil
            case .waiting(let continuation):
                state = .done
                return continuation
            case .given, .done:
                return nil
            }
        }
        continuation?.resume(returning: outcome)
    }

    func wait() async throws -> GreetedPeer {
        let outcome = await withCheckedContinuation { continuation in
            let given = state.withLock { state -> Outcome? in
                if case .given(let outcome) = state {
                    state = .done
                    return outcome
                }
                state = .waiting(continuation)
                return nil
            }
            if let given { continuation.resume(returning: given) }
        }
        return try outcome.get()
    }
}
