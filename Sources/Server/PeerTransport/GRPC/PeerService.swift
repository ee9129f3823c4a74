// The receiving side of the gRPC peer transport: admits peers by their identity and posts their messages to the host.
// An unauthenticated connection gets a refusal that names no member, and its messages never reach the host; the log has
// the reason. Each call checks its connection's certificate here, because no interceptor guards this service.
import Base
package import Cluster
package import FrontEndKit
import GRPCCore
package import Logging
import StrataProtocol
import SwiftProtobuf
import Synchronization

package struct PeerService: Strata_V1_Peer.SimpleServiceProtocol {
    package let directory: PeerDirectory
    package let inbox: HostInbox
    package let logger: Logger
    private let connections: ConnectionGate
    private let refused = RefusedPeers()

    package init(
        directory: PeerDirectory, inbox: HostInbox, connections: ConnectionGate = ConnectionGate(), logger: Logger
    ) {
        self.connections = connections
        self.directory = directory
        self.inbox = inbox
        self.logger = logger
    }

    func handshake(
        request: Strata_V1_HandshakeRequest, context: ServerContext
    ) async throws -> Strata_V1_HandshakeResponse {
        let view = request.identity.view
        let accepted = context.connection
        if let why = directory.trust(in: accepted).refusal(ofClaim: view.member, in: directory.cluster) {
            throw refuseCertificate(of: accepted, why)
        }
        let level = inbox.featureLevel.load(ordering: .relaxed)
        let tooOld = request.identity.featureRefusal(level).map { PeerRefusalReason(why: $0, told: $0) }
        let refusal =
            request.identity.formRefusal ?? tooOld ?? request.identity.timingRefusal(directory.timing)
            ?? directory.hear(view, mayApply: true)
        let address = request.identity.address.excerpt
        if let refusal, refused.isWorthALine(address, refusal.why, now: MonotonicClock.now()) {
            logger.warning("refused a peer", metadata: ["peer": "\(address)", "why": "\(refusal.why)"])
        }
        if let refusal, let accepted { connections.recordRefusal(of: accepted, why: refusal.why) }
        if refusal == nil {
            // A removed node may ask to join again, but it keeps an unauthenticated connection's limits until it is
            // added.
            if directory.trust(in: accepted).refusal(asAnswerFor: nil, in: directory.cluster) == nil {
                accepted?.markAuthenticated()
            }
            let (member, level) = (view.member.id, request.identity.featureLevel)
            // A joining node chooses its own Raft ID, and must not use it to impersonate a member.
            let owner = directory.cluster?.membership.member(member)?.member.name
            if owner == nil || owner == view.member.name {
                inbox.post(.run { $0.noteSupport(of: member, level: level) }, lane: .control)
            }
        }
        let cluster = directory.cluster
        return .with {
            $0.identity = Strata_V1_PeerIdentity(
                directory, directory.disclosure(to: view, isRefused: refusal != nil))
            $0.refusal = refusal?.told ?? ""
            $0.removed =
                cluster?.hasRemoved(view.member) ?? false
                || refusal != nil && cluster != nil && view.clusterID == nil && request.identity.hasName
        }
    }

    func requestVote(
        request: RPCAsyncSequence<Strata_V1_PeerBatch, any Error>, context: ServerContext
    ) async throws -> Strata_V1_PeerSummary {
        try await receive(request, lane: .control, context: context)
    }

    func appendEntries(
        request: RPCAsyncSequence<Strata_V1_PeerBatch, any Error>, context: ServerContext
    ) async throws -> Strata_V1_PeerSummary {
        try await receive(request, lane: .bulk, context: context)
    }

    func installSnapshot(
        request: RPCAsyncSequence<Strata_V1_PeerBatch, any Error>, context: ServerContext
    ) async throws -> Strata_V1_PeerSummary {
        try await receive(request, lane: .snapshot, context: context)
    }

    /// Logs the reason with back-off, and returns an error that tells neither the reason nor the protocol's version.
    private func refuseCertificate(of connection: AcceptedConnection?, _ why: String) -> RPCError {
        // Without a connection the caller has gone meanwhile, and nothing is known of its certificate.
        if let host = connection?.host, refused.isWorthALine("\(host) \(why)", why, now: MonotonicClock.now()) {
            logger.warning("refused a peer's certificate", metadata: ["from": "\(host)", "why": "\(why)"])
        }
        if let connection { connections.recordRefusal(of: connection, why: why) }
        return RPCError(code: .unauthenticated, message: PeerTrust.refusalMessage)
    }

    private func receive(
        _ batches: RPCAsyncSequence<Strata_V1_PeerBatch, any Error>, lane: PeerLane, context: ServerContext
    ) async throws -> Strata_V1_PeerSummary {
        let accepted = context.connection
        let trust = directory.trust(in: accepted)
        if case .unauthenticated(let why) = trust { throw refuseCertificate(of: accepted, why) }
        var iterator = batches.makeAsyncIterator()
        guard let first = try await iterator.next(), first.hasIdentity else {
            throw RPCError(
                code: .invalidArgument, message: "the first message of a peer stream must identify its sender")
        }
        let view = first.identity.view
        if let why = trust.refusal(ofLaneFrom: view.member, in: directory.cluster) {
            throw refuseCertificate(of: accepted, why)
        }
        if let refusal = first.identity.formRefusal ?? directory.hear(view) {
            let name = String(view.member.name.unicodeScalars.prefix(PeerLimits.handshakeTextBytesMax))
            if refused.isWorthALine(name, refusal.why, now: MonotonicClock.now()) {
                logger.warning("refused a peer's stream", metadata: ["peer": "\(name)", "why": "\(refusal.why)"])
            }
            if let accepted { connections.recordRefusal(of: accepted, why: refusal.why) }
            throw RPCError(code: .permissionDenied, message: refusal.told)
        }
        accepted?.markAuthenticated()
        let peer = view.member.id
        let isReplaced = ReplacedFlag()
        let number = directory.connections.add(peer) {
            isReplaced.set()
            accepted?.close()
        }
        defer { directory.connections.forget(number) }
        let connection = directory.arrivals.begin(from: peer, run: view.run, lane: lane) { isReplaced.set() }
        // Post on the same lane, after the messages: a dead leader's last entries must not make it the leader again.
        defer { if connection.end() { inbox.post(.disconnected(peer), lane: lane) } }
        // A replaced stream that carries nothing is ended by the server's keepalive ping.
        while let batch = try await iterator.next(), !isReplaced.isSet {
            connection.note()
            inbox.post(.received(from: peer, messages: Array(batch.messages)), lane: lane)
            // The stream's flow control then slows the peer down, and leaves its other streams alone.
            while lane == .bulk, inbox.isBacklogged, !isReplaced.isSet {
                try await Task.sleep(for: .milliseconds(PeerLimits.backlogCheckMilliseconds))
            }
        }
        return Strata_V1_PeerSummary()
    }
}

/// Set when a newer stream of the same peer has taken a stream's place, or the peer was removed.
private final class ReplacedFlag: Sendable {
    private let flag = Atomic<Bool>(false)
    var isSet: Bool { flag.load(ordering: .relaxed) }
    func set() { flag.store(true, ordering: .relaxed) }
}
