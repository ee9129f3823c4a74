// The transport under grpc-swift's server: listens, builds each connection's pipeline, and runs the services' calls.
//
//   socket - the gate's handlers - ConnectionMeter - GRPCConnection
//
// ``FirstByte`` stands in the place of the last until the client has sent something. That byte may give
// the connection to another protocol.
import Cluster
import EtcdFrontEnd
import FrontEndKit
import GRPCCore
import NIOCore
import ServerConfig
import Synchronization

/// A bound gRPC listener.
final class GRPCTransport: ServerTransport {
    typealias Bytes = [UInt8]
    typealias Handler = @Sendable (RPCStream<Inbound, Outbound>, ServerContext) async -> Void

    private let listener: any Channel
    private let open: OpenConnections
    /// The caller of a call until ``AccessInterceptor`` has identified it.
    private let firstCaller: Caller
    /// Bounded by the connections' open streams, and by the rate at which a client may reset streams.
    private let calls: (stream: AsyncStream<ServiceCall>, continuation: AsyncStream<ServiceCall>.Continuation)
    private let methods = Mutex<[String: MethodDescriptor]>([:])

    /// The bound port; useful when port 0 was requested.
    var port: Int { listener.localAddress?.port ?? 0 }

    /// Binds the address. A host name is resolved here, which blocks.
    /// - Parameters:
    ///   - diagnostics: told when connections can't be accepted.
    ///   - metrics: counts the connections and their bytes.
    ///   - gate: limits the connections, and gives them TLS.
    ///   - others: the protocols that share the port.
    /// - Throws: `CommandError` with a message that names the address.
    init(
        address: ListenAddress, keys: KeyMethods, etcd: EtcdService?, produce: ProduceMethods?,
        diagnostics: Diagnostics,
        metrics: ConnectionMetrics, gate: ConnectionGate, others: [any SharedPortProtocol]
    ) async throws {
        let (open, calls) = (OpenConnections(), AsyncStream<ServiceCall>.makeStream())
        let setUp: ListeningChannel.SetUp = { channel in
            try ConnectionMeter.install(on: channel, metrics)
            let accepted = try gate.accept(channel, on: .grpc)
            let firstByte = FirstByte { byte, pipeline in
                if let byte, let other = others.first(where: { $0.claims(firstByte: byte) }) {
                    return try other.serve(accepted, on: channel, executor: GRPCServerSettings.executor)
                }
                let connection = GRPCConnection(
                    accepted, gate: gate, keys: keys, etcd: etcd, produce: produce, on: channel.eventLoop
                ) { calls.continuation.yield($0) }
                try pipeline.addHandler(connection)
            }
            try channel.pipeline.syncOperations.addHandler(firstByte)
            if !open.admit(channel) { channel.close(promise: nil) }
        }
        do {
            listener = try await ListeningChannel.bind(
                host: address.host, port: address.port, on: SharedPortLoops.group, name: "gRPC",
                diagnostics: diagnostics, setUp: setUp)
        } catch {
            throw address.unusable(by: "gRPC", because: error, option: "--address")
        }
        self.open = open
        firstCaller = keys.authenticator.isActive ? .unauthenticated : .unchecked
        self.calls = calls
    }

    func configure(context: GRPCServerContext) {
        methods.withLock { methods in
            for method in context.methods { methods["/" + method.fullyQualifiedMethod] = method }
        }
    }

    /// Returns when the last connection and the last call have ended.
    func listen(streamHandler: @escaping Handler) async {
        let methods = methods.withLock { $0 }
        await withTaskCancellationHandler {
            await withDiscardingTaskGroup { group in
                for await call in calls.stream {
                    let method = methods[call.path] ?? Self.unknownMethod
                    group.addTask(executorPreference: GRPCServerSettings.executor) {
                        await Caller.$ofCall.withValue(self.firstCaller) { await call.run(method, streamHandler) }
                    }
                }
            }
        } onCancel: {
            close()
        }
    }

    /// No service has it, so grpc-swift answers UNIMPLEMENTED.
    private static let unknownMethod = MethodDescriptor(fullyQualifiedService: "unknown", method: "unknown")

    /// Stops listening, and tells clients to go away. Running calls are asked to end, and may still answer.
    func beginGracefulShutdown() {
        listener.close(promise: nil)
        let channels = open.startClosing()
        for channel in channels { channel.pipeline.fireUserInboundEventTriggered(ConnectionDrain()) }
        EventLoopFuture.andAllComplete(channels.map(\.closeFuture) + [listener.closeFuture], on: listener.eventLoop)
            .whenComplete { [calls] _ in calls.continuation.finish() }
    }

    /// Closes the listener and all connections.
    func close() {
        beginGracefulShutdown()
        for channel in open.startClosing() { channel.close(promise: nil) }
    }
}
