// All calls to one server, over as many connections as they need. HTTP/2 lets a server bound the calls that are open on
// one connection, mostly to 100; a call beyond waits inside of the connection, where cancelling it breaks the
// transport. So no connection here ever has that many.
internal import GRPCCore
internal import GRPCNIOTransportHTTP2
internal import Synchronization

final class CallTransport: ClientTransport {
    typealias Connection = HTTP2ClientTransport.Posix
    typealias Bytes = Connection.Bytes

    /// Calls of one connection: RFC 9113 asks servers to allow 100 at least.
    static let callsMax = 90
    /// Connections to one server; with more calls than they carry, the calls are spread evenly.
    static let connectionsMax = 32

    private struct State {
        var connections: [Connection]
        /// Calls that are open, by connection.
        var calls: [Int] = [0]
        var isClosed = false
    }

    private let make: @Sendable () throws -> Connection
    private let handshakes: HandshakeWatch?
    private let first: Connection
    private let state: Mutex<State>
    /// Connections that `connect()` is to run.
    private let opened: AsyncStream<Connection>
    private let newConnection: AsyncStream<Connection>.Continuation

    /// - Parameters:
    ///   - handshakes: knows why there is no connection; nil without TLS.
    ///   - make: makes a connection, which does nothing yet.
    init(handshakes: HandshakeWatch? = nil, _ make: @escaping @Sendable () throws -> Connection) throws {
        self.make = make
        self.handshakes = handshakes
        first = try make()
        state = Mutex(State(connections: [first]))
        (opened, newConnection) = AsyncStream.makeStream()
        newConnection.yield(first)
    }

    /// How many connections there are.
    var connectionCount: Int { state.withLock { $0.connections.count } }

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

    /// Takes a place on the first connection that has room, or on a new one.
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
