// Spreads the calls to one server over as many connections as they need. An HTTP/2 server limits the open calls per
// connection, usually to 100. A further call waits inside the connection, and cancelling it there breaks the transport.
// So another connection is opened before that limit is reached.
internal import GRPCCore
internal import GRPCNIOTransportHTTP2
internal import Synchronization

final class CallTransport: ClientTransport {
    typealias Connection = HTTP2ClientTransport.Posix
    typealias Bytes = Connection.Bytes

    /// With this many calls a connection is full, and the client opens another one. RFC 9113 asks servers to allow at
    /// least 100.
    static let callsMax = 90
    /// The most connections to one server. When all are full, further calls are spread evenly.
    static let connectionsMax = 32

    private struct State {
        var connections: [Connection]
        /// Calls that are open, by connection.
        var calls: [Int] = [0]
        var isClosed = false
    }

    private let make: @Sendable () throws -> Connection
    private let handshakes: HandshakeWatch?
    private let greetings: GreetingWatch
    private let first: Connection
    private let state: Mutex<State>
    /// New connections, which `connect()` must run.
    private let opened: AsyncStream<Connection>
    private let newConnection: AsyncStream<Connection>.Continuation

    /// - Parameters:
    ///   - handshakes: knows why there is no connection; nil without TLS.
    ///   - greetings: knows whether the server is silent.
    ///   - make: makes a connection, which does nothing yet.
    init(
        handshakes: HandshakeWatch?, greetings: GreetingWatch, _ make: @escaping @Sendable () throws -> Connection
    ) throws {
        self.greetings = greetings
        self.make = make
        self.handshakes = handshakes
        first = try make()
        state = Mutex(State(connections: [first]))
        (opened, newConnection) = AsyncStream.makeStream()
        newConnection.yield(first)
    }

    var retryThrottle: RetryThrottle? { first.retryThrottle }

    func config(forMethod descriptor: MethodDescriptor) -> MethodConfig? { first.config(forMethod: descriptor) }

    func connect() async throws {
        await withDiscardingTaskGroup { group in
            for await connection in opened { group.addTask { try? await connection.connect() } }
        }
    }

    func beginGracefulShutdown() {
        let connections = state.withLock { state in
            state.isClosed = true
            return state.connections
        }
        newConnection.finish()
        for connection in connections { connection.beginGracefulShutdown() }
    }

    func withStream<Value: Sendable>(
        descriptor: MethodDescriptor, options: CallOptions,
        _ closure: (RPCStream<Inbound, Outbound>, ClientContext) async throws -> Value
    ) async throws -> Value {
        // A slow refusal of the TLS handshake looks like silence, and is reported below.
        if greetings.isSilent, handshakes?.refusal == nil {
            throw RPCError(code: .unavailable, message: "the server does not answer")
        }
        let (place, connection) = try enter()
        defer { state.withLock { $0.calls[place] -= 1 } }
        guard let handshakes else {
            return try await connection.withStream(descriptor: descriptor, options: options, closure)
        }
        let opened = SentFlag()
        do {
            return try await connection.withStream(descriptor: descriptor, options: options) { stream, context in
                opened.set()
                return try await closure(stream, context)
            }
        } catch {
            guard !opened.isSet, let refusal = handshakes.refusal else { throw error }
            throw RPCError(code: .unavailable, message: refusal.description, cause: refusal)
        }
    }

    /// Assigns a call to the first connection that has capacity, or to a new connection.
    private func enter() throws -> (place: Int, Connection) {
        try state.withLock { state in
            var place = state.calls.firstIndex { $0 < Self.callsMax }
            if place == nil, !state.isClosed, state.connections.count < Self.connectionsMax {
                let connection = try make()
                state.connections.append(connection)
                state.calls.append(0)
                newConnection.yield(connection)
                place = state.calls.count - 1
            }
            let chosen = place ?? state.calls.indices.min { state.calls[$0] < state.calls[$1] } ?? 0
            state.calls[chosen] += 1
            return (chosen, state.connections[chosen])
        }
    }
}
