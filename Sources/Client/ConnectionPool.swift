// One gRPC client per server address, opened when first needed and kept until the client closes. A server that is down
// or cut off is tried again within about a second, however long the outage has lasted. Meanwhile, calls to it fail and
// can go to another server. A server's name is followed to new IP addresses.
internal import GRPCCore
internal import GRPCNIOTransportHTTP2
internal import NIOCore
internal import Synchronization

final class ConnectionPool: Sendable {
    typealias Connection = GRPCClient<CallTransport>

    private struct Entry {
        var client: Connection
        var running: Task<Void, Never>
        var hasEnded: SharedFlag
    }

    /// A connection is pinged after this much silence, to detect a node that has disappeared. The reply must arrive
    /// within ``ClientOptions/pingTimeout``. Servers allow one ping per second.
    private static let pingAfter = Duration.seconds(2)
    /// The longest pause before a node that can't be reached is tried again.
    private static let backoffMax = Duration.milliseconds(250)
    /// The largest HTTP/2 frame. With the usual 16 KiB a batch of records passes every handler in many parts.
    private static let frameBytesMax = 256 * 1024

    /// How long `close()` waits for calls in flight, in real time.
    private static let closeTimeout = Duration.seconds(1)

    private struct State {
        var entries: [String: Entry] = [:]
        var isClosed = false
    }

    private let options: ClientOptions
    private let names: HostNames
    private let state = Mutex(State())

    init(_ options: ClientOptions, names: HostNames) {
        self.names = names
        self.options = options
    }

    func connection(to address: String) throws(ClientError) -> Connection {
        let (host, port) = try ConnectionPool.parse(address)
        let (options, names) = (options, names)
        let result: Result<Connection, ClientError> = state.withLock { state in
            if state.isClosed { return .failure(ClientError(.closed, "the client is closed")) }
            if let entry = state.entries[address] { return .success(entry.client) }
            do {
                // Servers name further addresses, so the check of the endpoints is not enough.
                try options.credentials?.checkSending(to: host, isEncrypted: options.tls != nil)
                let handshakes = options.tls.map { HandshakeWatch($0, address: address) }
                let greetings = GreetingWatch(options)
                let transport = try CallTransport(handshakes: handshakes, greetings: greetings) {
                    try ConnectionPool.transport(host, port, options, names, handshakes, greetings)
                }
                let interceptors = options.credentials.map {
                    [AuthorizationInterceptor(authorization: $0.authorization(passwordBytes: options.passwordBytes))]
                }
                let client = GRPCClient(transport: transport, interceptors: interceptors ?? [])
                let hasEnded = SharedFlag()
                // Ends when the client shuts down; an error means the same and shows up in the calls.
                let running = Task {
                    _ = try? await client.runConnections()
                    hasEnded.set()
                }
                state.entries[address] = Entry(client: client, running: running, hasEnded: hasEnded)
                return .success(client)
            } catch {
                return .failure(ClientError(.invalid, "\(address) can't be connected to: \(error)"))
            }
        }
        return try result.get()
    }

    func close() async {
        let entries = state.withLock { state in
            state.isClosed = true
            let entries = Array(state.entries.values)
            state.entries = [:]
            return entries
        }
        for entry in entries { entry.client.beginGracefulShutdown() }
        // Limit the wait: a gRPC client whose server has just died may never end its connections.
        let deadline = ContinuousClock.now + ConnectionPool.closeTimeout
        while entries.contains(where: { !$0.hasEnded.isSet }), ContinuousClock.now < deadline, !Task.isCancelled {
            try? await Task.sleep(for: .milliseconds(1))
        }
        for entry in entries { entry.running.cancel() }
    }

    /// Parses `host:port`. An empty host means loopback. The brackets around an IPv6 address are removed.
    static func parse(_ address: String) throws(ClientError) -> (host: String, port: Int) {
        guard let colon = address.lastIndex(of: ":"), let port = UInt16(address[address.index(after: colon)...]),
            port > 0
        else {
            throw ClientError(.invalid, "'\(address)' is not an address; write host:port, for example 127.0.0.1:9092")
        }
        var host = address[..<colon]
        if host.hasPrefix("["), host.hasSuffix("]") { host = host.dropFirst().dropLast() }
        return (host.isEmpty ? "127.0.0.1" : String(host), Int(port))
    }

    private static func transport(
        _ host: String, _ port: Int, _ options: ClientOptions, _ names: HostNames, _ handshakes: HandshakeWatch?,
        _ greetings: GreetingWatch
    ) throws -> HTTP2ClientTransport.Posix {
        var config = HTTP2ClientTransport.Posix.Config.defaults
        // Coalescing waits 100 µs in each direction for more to send; batches come in one message already.
        config.connection.flushCoalescing = nil
        config.connection.maxIdleTime = nil
        config.http2.targetWindowSize = options.windowBytes
        config.http2.maxFrameSize = frameBytesMax
        config.backoff.initial = .milliseconds(20)
        config.backoff.max = backoffMax
        config.connection.keepalive = .init(time: pingAfter, timeout: options.pingTimeout, allowWithoutCalls: true)
        let liveness = SocketLiveness(
            connectTimeout: TimeAmount(options.connectTimeout), unacknowledgedMax: .seconds(2))
        let named = NamedServer(host: host, port: port, names: names)
        config.channelDebuggingCallbacks.onCreateTCPConnection = { channel in
            named.noteDial()
            do {
                try greetings.watch(channel)
                try handshakes?.secure(channel, host: host)
            } catch {
                return channel.eventLoop.makeFailedFuture(error)
            }
            return liveness.applyBeforeConnecting(channel)
        }
        let isLiteral = host.allSatisfy { $0.isNumber || $0 == "." }
        let target: any ResolvableTarget = isLiteral ? .ipv4(address: host, port: port) : named
        var resolvers = NameResolverRegistry.defaults
        resolvers.registerFactory(NamedServer.Resolvers())
        return try HTTP2ClientTransport.Posix(
            target: target, transportSecurity: handshakes == nil ? .plaintext : .customSecure, config: config,
            resolverRegistry: resolvers)
    }
}
