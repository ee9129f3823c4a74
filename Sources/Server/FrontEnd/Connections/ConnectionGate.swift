// Every listener hands its new connections to the node's one gate, which limits them and puts TLS in front of them:
//
//   socket - SocketGuard - NIOSSLServerHandler (from the first byte on) - HandshakeBarrier - the front end
//
// A node without certificates only counts, and adds no handler to the connections that it admits. The gate must never
// refuse a connection by throwing: the gRPC and HTTP libraries have built its async channel by then, and one that is
// dropped unused ends the process. It closes the connection as soon as it is active instead.
package import GRPCCore
import GRPCNIOTransportHTTP2
package import NIOCore
package import ServerConfig
import Synchronization
package import Telemetry
import X509

/// Accepts the connections of all listeners, and finds the connection of a request.
package final class ConnectionGate: Sendable {
    /// Both ends of a connection, as gRPC's `ServerContext` writes them.
    private struct Ends: Hashable {
        let remote: String
        let local: String
    }

    private struct Index {
        var byChannel: [ObjectIdentifier: AcceptedConnection] = [:]
        var byEnds: [Ends: AcceptedConnection] = [:]
    }

    /// Nil without TLS.
    package let certificates: NodeCertificates?
    /// Whether a connection is a stranger until it is marked as authenticated.
    package let isSecured: Bool

    private let strangerStreams = SharedBudget(totalMax: ConnectionLimits.strangerStreamsMax)
    private let unfinishedBytes = SharedBudget(totalMax: ConnectionLimits.unfinishedBytesMax)
    private let newest = Atomic<UInt64>(0)
    /// Requests read it. It has its own lock, so that they never wait for the table during a flood.
    private let index = Mutex(Index())
    private let table: Mutex<ConnectionTable>
    private let drops = Mutex<[ConnectionDrop: Int]>([:])
    private let audit = Mutex<AuditLog?>(nil)

    package init(
        certificates: NodeCertificates? = nil, isSecured: Bool = false, limits: ConnectionLimits = ConnectionLimits()
    ) {
        self.certificates = certificates
        self.isSecured = isSecured && certificates?.mode == .require
        table = Mutex(ConnectionTable(limits: limits))
    }

    /// Puts the gate's handlers first in a connection's pipeline. Call it on the connection's event loop before
    /// anything is read, and put nothing before them afterwards.
    /// - Throws: only when the channel is closed.
    @discardableResult
    package func accept(_ channel: any Channel, on listener: Advertised.Listener) throws -> AcceptedConnection {
        let connection = AcceptedConnection(
            channel, id: newest.wrappingAdd(1, ordering: .relaxed).newValue, listener: listener,
            awaitsAuthentication: isSecured)
        let key = ObjectIdentifier(channel)
        var ends: Ends?
        if listener == .grpc, let remote = Self.name(channel.remoteAddress), let local = Self.name(channel.localAddress)
        {
            ends = Ends(remote: remote, local: local)
        }
        index.withLock { [ends] index in
            index.byChannel[key] = connection
            if let ends { index.byEnds[ends] = connection }
        }
        // Where TLS is required the limits apply after the handshake, which tells peers from clients.
        let isRefused = certificates?.mode != .require && !admit(connection)
        connection.whenClosed { [self, ends] in
            index.withLock { index in
                index.byChannel[key] = nil
                if let ends, index.byEnds[ends] === connection { index.byEnds[ends] = nil }
            }
            table.withLock { $0.remove(connection) }
        }
        guard isRefused || certificates != nil else { return connection }
        let barrier = HandshakeBarrier(connection, gate: self, isRefused: isRefused)
        try channel.pipeline.syncOperations.addHandler(barrier, position: .first)
        if let certificates, !isRefused {
            try channel.pipeline.syncOperations.addHandler(
                SocketGuard(connection, gate: self, certificates: certificates, barrier: barrier), position: .first)
        }
        return connection
    }

    /// Counts a new HTTP/2 stream if it is a stranger's. Call it on the connection's event loop.
    /// - Returns: where the stream's unfinished messages count; nil for a node certificate, or without security.
    package func accept(stream: any Channel) -> SharedBudget.Account? {
        guard isSecured, let parent = stream.parent, let connection = connection(of: parent) else { return nil }
        if connection.isUnauthenticated {
            strangerStreams.acquire(1, for: connection)?.evictSoon()
            stream.closeFuture.whenComplete { [strangerStreams] _ in strangerStreams.release(1, of: connection) }
        }
        if case .node = connection.certificate { return nil }
        return (unfinishedBytes, connection)
    }

    /// From now on, certificates that a handshake refuses are recorded in this log.
    package func reportRefusals(to log: AuditLog?) { audit.withLock { $0 = log } }

    /// Nil when the connection is closed.
    package func connection(of channel: any Channel) -> AcceptedConnection? {
        let key = ObjectIdentifier(channel)
        return index.withLock { $0.byChannel[key] }
    }

    /// The connection of a gRPC call; nil when it is closed.
    package func connection(of context: ServerContext) -> AcceptedConnection? {
        let ends = Ends(remote: context.remotePeer, local: context.localPeer)
        let connection = index.withLock { $0.byEnds[ends] }
        guard let identity = connection?.certificate else { return connection }
        // A late call of a closed connection must not get the certificate of a new one from the same port.
        let own = (context.transportSpecific as? HTTP2ServerTransport.Posix.Context)?.peerCertificate
        return own.flatMap { CertificateIdentity(subject: $0.subject) } == identity ? connection : nil
    }

    private static func name(_ address: NIOCore.SocketAddress?) -> String? {
        switch address {
        case .v4(let ip): "ipv4:\(ip.host):\(address?.port ?? 0)"
        case .v6(let ip): "ipv6:[\(ip.host)]:\(address?.port ?? 0)"
        default: nil
        }
    }

    package func write(to text: inout PrometheusText) {
        text.family("strata_connections_strangers", .gauge, "Connections that still owe a handshake or credentials.")
        text.sample("strata_connections_strangers", [], Double(table.withLock { $0.strangerCount }))
        text.family("strata_connections_dropped_total", .counter, "Connections that the node has ended, by reason.")
        for reason in ConnectionDrop.allCases {
            text.sample("strata_connections_dropped_total", [("reason", reason.rawValue)], Double(dropped(for: reason)))
        }
        certificates?.write(to: &text)
    }

    package func dropped(for reason: ConnectionDrop) -> Int { drops.withLock { $0[reason] ?? 0 } }
}

// MARK: - For the gate's handlers

extension ConnectionGate {
    /// Counts a connection against the limits; false when there is no room. The peer listener is exempt, and so is a
    /// gRPC connection whose node certificate is verified already.
    package func admit(_ connection: AcceptedConnection) -> Bool {
        if connection.listener == .peers { return true }
        if connection.listener == .grpc, case .node = connection.certificate { return true }
        let (isAdmitted, victim) = table.withLock { $0.admit(connection) }
        victim?.evict()
        return isAdmitted
    }

    func addStranger(_ connection: AcceptedConnection, hasSpoken: Bool) {
        table.withLock { $0.addStranger(connection, hasSpoken: hasSpoken) }?.evict()
    }

    func allowLongHead(_ connection: AcceptedConnection) -> Bool { table.withLock { $0.allowLongHead(connection) } }

    package func trust(_ connection: AcceptedConnection) {
        table.withLock { $0.trust(connection) }
        strangerStreams.release(.max, of: connection)
    }

    func recordRefusedCertificate(of connection: AcceptedConnection) {
        recordRefusal(of: connection, why: "the certificate is expired or not trusted")
    }

    /// Writes a refused certificate or peer to the audit log.
    package func recordRefusal(of connection: AcceptedConnection, why: String) {
        let event = AuditEvent(
            RequestOrigin(connection, on: connection.listener), user: nil, action: "authenticate", resource: "",
            AccessRefusal.Reason.unauthenticated.rawValue, detail: why)
        audit.withLock { $0 }?.record(refusal: event, from: connection.host)
    }

    package func count(_ reason: ConnectionDrop) { drops.withLock { $0[reason, default: 0] += 1 } }
}
