// The tuning of the gRPC listener. The transport's defaults suit neither small round trips (they delay a flush by
// 100 µs) nor bulk transfers (a 64 KiB window).
import Cluster
import FrontEndKit
import GRPCCore
import GRPCNIOTransportHTTP2
import KeyValue
import NIOCore
import NIOPosix
import ServerConfig

/// The settings of the gRPC listener.
enum GRPCServerSettings {
    /// Bytes that a client may send ahead of the server's reading.
    static let windowBytes = 8 * 1024 * 1024
    /// The largest HTTP/2 frame. With the usual 16 KiB a batch of records passes every handler in many parts.
    static let frameBytesMax = 256 * 1024
    /// The largest message: the largest value, its key, and room for a batch's framing. A larger one ends its call as
    /// RESOURCE_EXHAUSTED.
    static let requestBytesMax = KeyValueLimits.valueBytesMax + 2 * KeyValueLimits.keyBytesMax
    /// The most concurrent calls on one connection; clients queue further calls. The limit must be announced. Otherwise
    /// clients assume none, and the HTTP/2 library closes the whole connection at the 101st call.
    static let callsMax = 1024
    /// The idle time after which the server pings a client, so that streams to dead machines end.
    static let keepaliveSeconds = 10
    static let keepaliveTimeoutSeconds = 5
    /// The shortest allowed interval of the pings by which a client detects a dead node, with or without calls.
    static let clientPingSecondsMin = 1

    /// Runs the listener's connections and calls. The TCP peer transport uses other event loops, so that its heartbeats
    /// don't queue behind a gRPC client's large batch.
    static let executor = EventLoopExecutor(
        MultiThreadedEventLoopGroup(numberOfThreads: NIOSingletons.groupLoopCountSuggestion))

    private static func config(
        _ diagnostics: Diagnostics, _ connections: ConnectionMetrics, _ open: OpenConnections, _ gate: ConnectionGate
    ) -> HTTP2ServerTransport.Posix.Config {
        .defaults { config in
            config.channelDebuggingCallbacks.onBindTCPListener = { channel in
                // Same backlog as the other listeners. With NIO's 128, a burst makes the kernel drop peers'
                // connections.
                channel.setOption(.backlog, value: 1024).flatMap {
                    AcceptPause.install(on: channel, listener: "gRPC", diagnostics: diagnostics)
                }
            }
            // This is a part of the connection's initializer: NIO reads nothing before it has succeeded. So the
            // transport stays "plaintext", and the gate puts TLS in front of it.
            config.channelDebuggingCallbacks.onAcceptTCPConnection = { channel in
                channel.eventLoop.makeCompletedFuture {
                    try ConnectionMeter.install(on: channel, connections)
                    try gate.accept(channel, on: .grpc)
                    open.add(channel)
                }
            }
            config.connection.flushCoalescing = nil
            config.connection.keepalive = .init(
                time: .seconds(keepaliveSeconds), timeout: .seconds(keepaliveTimeoutSeconds),
                clientBehavior: .init(
                    minPingIntervalWithoutCalls: .seconds(clientPingSecondsMin), allowWithoutCalls: true))
            config.http2.targetWindowSize = windowBytes
            config.http2.maxFrameSize = frameBytesMax
            config.http2.maxConcurrentStreams = callsMax
            config.rpc.maxRequestPayloadSize = requestBytesMax
            config.channelDebuggingCallbacks.onAcceptHTTP2Stream = { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(
                        MessageLimit(bytesMax: requestBytesMax, account: gate.accept(stream: channel)), position: .first
                    )
                }
            }
        }
    }

    /// A transport that will listen at the address.
    ///
    /// A host name is resolved here, which blocks; it is done once, when the listener starts.
    /// - Parameters:
    ///   - diagnostics: told when connections can't be accepted.
    ///   - connections: counts the connections and their bytes.
    ///   - open: tracks the connections, to close them at shutdown.
    ///   - gate: limits the connections, and gives them TLS.
    /// - Throws: `CommandError` when the name is not known.
    static func transport(
        address: ListenAddress, diagnostics: Diagnostics = Diagnostics(),
        connections: ConnectionMetrics = ConnectionMetrics(), open: OpenConnections = OpenConnections(),
        gate: ConnectionGate = ConnectionGate()
    ) throws -> HTTP2ServerTransport.Posix {
        let resolved: NIOCore.SocketAddress
        do {
            resolved = try .makeAddressResolvingHost(address.host, port: address.port)
        } catch {
            throw address.unusable(by: "gRPC", because: error, option: "--address")
        }
        let host = resolved.ipAddress ?? address.host
        return .http2NIOPosix(
            address: resolved.protocol == .inet6
                ? .ipv6(host: host, port: address.port) : .ipv4(host: host, port: address.port),
            transportSecurity: .plaintext, config: config(diagnostics, connections, open, gate),
            eventLoopGroup: executor.group)
    }
}
