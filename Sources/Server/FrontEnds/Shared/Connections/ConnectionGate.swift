// Every listener hands its new connections to the node's one gate, which limits them and puts TLS in front of them:
//
//   socket - SocketGuard - NIOSSLServerHandler (from the first byte on) - HandshakeBarrier - the front end
//
// A node without certificates only counts, and adds no handler to the connections that it admits. The gate must never
// refuse a connection by throwing: the HTTP library has built its async channel by then, and one that is dropped
// unused ends the process. It closes the connection as soon as it is active instead.
package import Cluster
import Glibc
package import NIOCore
package import ServerConfig
import Synchronization
package import Telemetry

/// Accepts the connections of all listeners, and finds the connection of a request.
package final class ConnectionGate: Sendable {
    /// The memory that TLS adds to a connection: its keys, and a buffer for one record in each direction.
    static let tlsBytes: Int = 48 << 10
    /// The kernel probes a connection that has been silent for this long, and closes it if the probes of as many
    /// seconds get no answer. Both numbers are Valkey's.
    package static let keepAliveSeconds: Int = 300
    private static let keepAliveProbes: Int = 3

    /// Nil without TLS.
    package let certificates: NodeCertificates?
    /// Whether a new connection counts as unauthenticated until it is marked as authenticated.
    package let isSecured: Bool
    package let memory: MemoryBudget
    package let output: OutputBudget
    let readAhead: ReadAhead.Pool

    private let unauthenticatedStreams = SharedBudget(totalMax: ConnectionLimits.unauthenticatedStreamsMax)
    private let unfinishedBytes = SharedBudget(totalMax: ConnectionLimits.unfinishedBytesMax)
    private let newest = Atomic<UInt64>(0)
    /// Requests read it. It has its own lock, so that they never wait for the table during a flood.
    private let index = Mutex<[ObjectIdentifier: AcceptedConnection]>([:])
    private let table: Mutex<ConnectionTable>
    private let drops = Mutex<[ConnectionDrop: Int]>([:])
    private let audit = Mutex<AuditLog?>(nil)
    private let handshakeObserver: Mutex<HandshakeObserver?> = Mutex(nil)

    package init(
        certificates: NodeCertificates? = nil, isSecured: Bool = false, limits: ConnectionLimits = ConnectionLimits(),
        memory: MemoryBudget = .unlimited
    ) {
        self.memory = memory
        output = OutputBudget(memory: memory)
        readAhead = ReadAhead.Pool(in: memory)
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
        index.withLock { $0[key] = connection }
        if listener != .peers { Self.probeWhenIdle(channel) }
        if listener != .peers, memory.totalBytes <= ConnectionLimits.smallMemoryBytes { shrinkBuffers(of: channel) }
        // Where TLS is required the limits apply after the handshake, which tells peers from clients.
        let isRefused = certificates?.mode != .require && !admit(connection)
        let state = MemoryGrant(stateBytes(on: listener), for: .connections, in: memory)
        // Peers and refused connections have no meter.
        try? channel.pipeline.syncOperations.handler(type: ConnectionMeter.self).countBuffer(in: state)
        connection.whenClosed { [self] in
            state.resize(to: 0)
            index.withLock { $0[key] = nil }
            connection.forgetCaller()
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

    /// Gives the input of a connection without TLS straight to its last handler. Returns the socket if it does so.
    @discardableResult
    package func bypassPipeline(of channel: any Channel, to reader: any SocketReader) -> SocketChannel? {
        guard certificates == nil, let socket = channel as? SocketChannel else { return nil }
        let pipeline = channel.pipeline.syncOperations
        // A connection that is refused has a barrier.
        guard (try? pipeline.context(handlerType: HandshakeBarrier.self)) == nil else { return nil }
        socket.bypassPipeline(to: reader, meter: try? pipeline.handler(type: ConnectionMeter.self))
        return socket
    }

    /// The memory that an idle connection holds: its channel and handlers, and for HTTP also Hummingbird's task.
    private func stateBytes(on listener: Advertised.Listener) -> Int {
        (listener == .http ? 16 << 10 : 8 << 10) + (certificates == nil ? 0 : Self.tlsBytes)
    }

    /// Lets the kernel close the connection of a client whose machine has vanished. By default, it would wait for two
    /// hours.
    private static func probeWhenIdle(_ channel: any Channel) {
        guard let options = channel.syncOptions, channel.parent != nil || channel is SocketChannel else { return }
        // An option fails only on a channel that is closed already.
        try? options.setOption(.socketOption(.so_keepalive), value: 1)
        for (name, value) in [
            (TCP_KEEPIDLE, keepAliveSeconds), (TCP_KEEPINTVL, keepAliveSeconds / keepAliveProbes),
            (TCP_KEEPCNT, keepAliveProbes),
        ] {
            try? options.setOption(.tcpOption(.init(rawValue: name)), value: .init(value))
        }
    }

    /// Bounds what a connection holds outside of the budgets. Linux would grow its socket's buffers to megabytes, and
    /// control groups of version 2 count them. A channel would read 256 KiB before the budget is asked.
    private func shrinkBuffers(of channel: any Channel) {
        guard let options = channel.syncOptions else { return }
        let bytes = max(ConnectionLimits.socketBytesMin, memory.totalBytes / ConnectionLimits.socketShares)
        // An option fails only on a channel that is closed already.
        for name in [NIOBSDSocket.Option.so_rcvbuf, .so_sndbuf] {
            try? options.setOption(.socketOption(name), value: .init(bytes))
        }
        try? options.setOption(.maxMessagesPerRead, value: 1)
        try? options.setOption(
            .recvAllocator, value: AdaptiveRecvByteBufferAllocator(minimum: 64, initial: 256, maximum: 32 << 10))
    }

    /// Counts a new HTTP/2 stream if its connection is unauthenticated.
    /// - Returns: whether it was counted; then call ``endStream(on:)`` when it closes.
    package func beginStream(on connection: AcceptedConnection) -> Bool {
        guard connection.isUnauthenticated else { return false }
        unauthenticatedStreams.acquire(1, for: connection)?.evictSoon()
        return true
    }

    package func endStream(on connection: AcceptedConnection) { unauthenticatedStreams.release(1, of: connection) }

    /// Whether the stricter bounds on a client's messages apply: on a secured node, and not for a node certificate.
    package func limitsMessages(of connection: AcceptedConnection) -> Bool {
        guard isSecured else { return false }
        if case .node = connection.certificate { return false }
        return true
    }

    /// Counts a client's unfinished messages on a secured node, which closes the connection that holds most.
    /// The budget's count of gRPC's messages can't serve for this. It includes the messages of peers, which must
    /// not get a client closed, and leaves out those of the JSON gateway, which must not get gRPC's calls refused.
    package func changeUnfinishedBytes(by bytes: Int, of connection: AcceptedConnection) {
        guard limitsMessages(of: connection) else { return }
        if bytes > 0 {
            unfinishedBytes.acquire(bytes, for: connection)?.evictSoon()
        } else {
            unfinishedBytes.release(-bytes, of: connection)
        }
    }

    /// From now on, certificates that a handshake refuses are recorded in this log.
    package func reportRefusals(to log: AuditLog?) { audit.withLock { $0 = log } }

    /// From now on, `observer` is called with each admitted connection whose handshake is done.
    func observeHandshakes(_ observer: @escaping @Sendable (AcceptedConnection) -> Void) {
        handshakeObserver.withLock { $0 = HandshakeObserver(call: observer) }
    }

    func noteHandshake(of connection: AcceptedConnection) { handshakeObserver.withLock { $0 }?.call(connection) }

    /// Nil when the connection is closed.
    package func connection(of channel: any Channel) -> AcceptedConnection? {
        let key = ObjectIdentifier(channel)
        return index.withLock { $0[key] }
    }

    package func write(to text: inout PrometheusText) {
        text.family(
            "strata_connections_strangers", .gauge,
            "Connections that have not finished their TLS handshake or sent credentials.")
        text.sample("strata_connections_strangers", [], Double(table.withLock { $0.unauthenticatedCount }))
        text.family("strata_connections_dropped_total", .counter, "Connections that the node has ended, by reason.")
        for reason in ConnectionDrop.allCases {
            text.sample("strata_connections_dropped_total", [("reason", reason.rawValue)], Double(dropped(for: reason)))
        }
        text.family("strata_connections_waiting", .gauge, "Connections whose large requests wait for memory.")
        text.sample("strata_connections_waiting", [], Double(memory.waitingCount(for: .intake)))
        certificates?.write(to: &text)
    }

    package func dropped(for reason: ConnectionDrop) -> Int { drops.withLock { $0[reason] ?? 0 } }
}

// MARK: - For the gate's handlers

extension ConnectionGate {
    /// Counts a connection against the limits; false when a limit is reached. The peer listener is exempt, and so is a
    /// gRPC connection whose node certificate is verified already.
    package func admit(_ connection: AcceptedConnection) -> Bool {
        if connection.listener == .peers { return true }
        if connection.listener == .grpc, case .node = connection.certificate { return true }
        let (isAdmitted, victim) = table.withLock { $0.admit(connection) }
        victim?.evict()
        return isAdmitted
    }

    func addUnauthenticated(_ connection: AcceptedConnection, hasSpoken: Bool) {
        table.withLock { $0.addUnauthenticated(connection, hasSpoken: hasSpoken) }?.evict()
    }

    func allowLongHead(_ connection: AcceptedConnection) -> Bool { table.withLock { $0.allowLongHead(connection) } }

    package func trust(_ connection: AcceptedConnection) {
        table.withLock { $0.trust(connection) }
        unauthenticatedStreams.release(.max, of: connection)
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

/// Swift wraps a bare closure in two more at each `withLock`, and never frees them. A field of a struct stays as it is.
private struct HandshakeObserver: Sendable {
    let call: @Sendable (AcceptedConnection) -> Void
}
