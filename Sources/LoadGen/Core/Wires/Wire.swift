// How a load's requests reach the servers.
import Base

/// Carries the requests of one thread's clients, and tells the time in nanoseconds, always above zero.
package protocol Wire: AnyObject {
    /// Whether another request can be sent now.
    var hasCapacity: Bool { get }
    /// Connections that have never been open.
    var unconnected: Int { get }
    /// Why a connection last failed.
    var problem: String? { get }

    func now() -> UInt64
    /// Queues the request of a client that has none in flight.
    /// - Parameter isRetry: whether to send it to a different server than the last attempt.
    func send(_ request: Request, of client: Int, isRetry: Bool) throws
    /// Sends what is queued, and waits until something comes or until `deadline`. `answer` must not call the wire.
    func exchange(until deadline: UInt64, _ answer: (_ client: Int, Reply, _ time: UInt64) throws -> Void) throws
    /// Makes sure that the client's request in flight gets no answer.
    func cancel(_ client: Int) throws
    func close()
}

extension Wire {
    package var hasCapacity: Bool { true }
    package var unconnected: Int { 0 }
    package var problem: String? { nil }
    package func now() -> UInt64 { MonotonicClock.now() }
    package func close() {}
}

/// Where the requests about keys or single records go, and by which protocol.
package struct Route: Sendable {
    package enum Language: Hashable, Sendable {
        case resp
        /// Strata's routes.
        case http
        /// etcd's JSON gateway.
        case etcdHTTP
        /// Strata's `KeyValue` service.
        case grpc
        /// etcd's v3 API.
        case etcd
        case nats
        /// Strata's `ProduceStream`.
        case produceStream
        /// Strata's client, which finds the leader and retries as it does for any program.
        case swiftClient

        /// For the titles of results.
        package var name: String {
            switch self {
            case .resp: "RESP"
            case .http, .etcdHTTP: "HTTP"
            case .grpc, .produceStream, .swiftClient: "gRPC"
            case .etcd: "etcd's API"
            case .nats: "NATS"
            }
        }
    }

    package var language: Language
    package var endpoints: [SocketAddress]
    /// The connections of one thread. Nil means the protocol's default: one for each endpoint with gRPC or etcd's API,
    /// otherwise one for each client.
    package var connections: Int?
    /// The stream, subject or topic of appended records.
    package var stream: String = ""
    /// Whether a broken connection waits for its server to return. Otherwise it moves on to the next endpoint.
    package var keepsEndpoints: Bool = false
    /// Says which of the endpoints to use; nil for all.
    package var watch: LeaderWatch?
    /// The clock and the sockets.
    package var host: any LoopHost = SystemHost()

    package init(_ language: Language, _ endpoints: [SocketAddress]) {
        self.language = language
        self.endpoints = endpoints
    }

    /// The places in `endpoints` to which a load connects first.
    package var firstEndpoints: [Int] { watch?.wanted.map { [$0] } ?? Array(endpoints.indices) }

    func open(clients: Int, giveUpSeconds: Double) throws(LoadGenError) -> any Wire {
        precondition(!endpoints.isEmpty, "a load needs somewhere to go")
        let usual = language == .grpc || language == .etcd ? firstEndpoints.count : clients
        let count = min(clients, connections ?? usual)
        func sockets(
            _ handshake: Connection.Handshake, _ dialect: @escaping () -> any Dialect
        ) throws(LoadGenError) -> any Wire {
            try SocketWire(self, clients: clients, connections: count, handshake: handshake, dialect: dialect)
        }
        let (stream, authorization) = (stream, ClusterAccess.current.authorization)
        switch language {
        case .resp: return try sockets(.resp) { RESPDialect(stream: stream) }
        case .nats: return try sockets(.http) { NATSDialect(subject: stream) }
        case .http: return try sockets(.http) { HTTPDialect(isEtcd: false, authorization: authorization) }
        case .etcdHTTP: return try sockets(.http) { HTTPDialect(isEtcd: true, authorization: nil) }
        case .grpc: return try sockets(.grpc) { GRPCDialect(isEtcd: false, credentials: authorization) }
        case .etcd:
            let token = try EtcdConnections.token(at: endpoints)
            return try sockets(.grpc) { GRPCDialect(isEtcd: true, credentials: token) }
        case .produceStream: return try sockets(.grpc) { ProduceStreamDialect(topic: stream) }
        case .swiftClient: return try ClientWire(endpoints.map(\.description), timeoutSeconds: giveUpSeconds)
        }
    }
}
