// The RESP listener: binds a port, gives each connection its handler, counts them, and ends them in order. It speaks
// the part of Redis's protocol that a key-value store needs; only a stalled loop keeps connections past `close()`.
import Cluster
import FrontEndKit
import NIOCore
import ServerConfig

/// A running RESP front end.
///
/// ```
/// let resp = try await RESPServer.start(host: "127.0.0.1", port: 6379, group: group, layer: layer, status: node, …)
/// ...
/// await resp.close()
/// ```
final class RESPServer: Sendable {
    private let listener: any Channel
    private let connections: OpenConnections
    private let scripts: ScriptEngine
    private let checks: RepeatedTask

    private init(listener: any Channel, information: RESPInformation, scripts: ScriptEngine) {
        self.scripts = scripts
        self.listener = listener
        connections = information.connections
        let (loop, period) = (listener.eventLoop, RESPFailover.checkPeriod)
        checks = loop.scheduleRepeatedTask(initialDelay: period, delay: period) { _ in information.checkNode(on: loop) }
    }

    /// The bound port; useful when port 0 was requested.
    var port: Int { listener.localAddress?.port ?? 0 }

    /// Binds the listener and serves.
    ///
    /// Port 0 selects a free port. A connection beyond `connectionsMax` gets an error and is closed.
    /// `gate` applies the shared connection limits and TLS; `diagnostics` receives accept failures.
    /// - Throws: `CommandError` with a message that names the address, when it can't be bound.
    static func start(
        host: String, port: Int, group: SocketLoopGroup, layer: RequestLayer,
        status: any NodeStatusService, outlook: NodeOutlook = NodeOutlook(),
        connectionsMax: Int = RESPLimits.connectionsMax, requests: RequestMetrics = RequestMetrics(),
        diagnostics: Diagnostics = Diagnostics(), gate: ConnectionGate = ConnectionGate(),
        authenticator: Authenticator
    ) async throws -> RESPServer {
        let operations = RESPOperations(requests)
        let information = RESPInformation(
            node: status, metrics: requests, connectionsMax: connectionsMax, outlook: outlook)
        let connections = information.connections
        let scripts = ScriptEngine(cursors: RESPCursors(memory: gate.memory), memory: gate.memory)
        let setUp: ListeningChannel.SetUp = { channel in
            let options = channel.syncOptions
            try options?.setOption(.allowRemoteHalfClosure, value: true)
            try options?.setOption(
                .writeBufferWaterMark, value: .init(low: RESPLimits.outputBytesMax / 4, high: RESPLimits.outputBytesMax)
            )
            guard connections.admit(channel) else {
                try gate.accept(channel, on: .resp)
                let refusal = LastWords("-ERR max number of clients reached\r\n")
                return try channel.pipeline.syncOperations.addHandler(refusal)
            }
            try ConnectionMeter.install(on: channel, requests.resp)
            try gate.accept(channel, on: .resp)
            try channel.pipeline.syncOperations.addHandler(
                RESPConnection(
                    requests: layer.requests(on: channel.eventLoop), information: information, scripts: scripts,
                    id: connections.nextID(), operations: operations, authenticator: authenticator))
        }
        do {
            let listener = try await ListeningChannel.bind(
                host: host, port: port, on: group, name: "RESP", diagnostics: diagnostics, setUp: setUp)
            return RESPServer(listener: listener, information: information, scripts: scripts)
        } catch {
            throw ListenAddress(host: host, port: port).unusable(by: "RESP", because: error, option: "--resp")
        }
    }

    /// Stops listening, lets every connection answer what is in flight, and closes them; those that are not done after
    /// `RESPLimits.shutdownMillisecondsMax` are cut.
    func close() async {
        // A loop that a stalled disk holds closes nothing, so another loop keeps the deadline.
        let clock = SharedPortLoops.group.next()
        let end = clock.makePromise(of: Void.self)
        let deadline = clock.scheduleTask(in: .milliseconds(RESPLimits.shutdownMillisecondsMax + 1000)) {
            end.succeed()
        }
        end.completeWithTask { await self.closeChannels() }
        try? await end.futureResult.get()
        deadline.cancel()
        checks.cancel()
        scripts.stop()
    }

    private func closeChannels() async {
        try? await listener.close().get()
        let open = connections.startClosing()
        for channel in open { channel.pipeline.fireUserInboundEventTriggered(ConnectionDrain()) }
        let cut = listener.eventLoop.scheduleTask(in: .milliseconds(RESPLimits.shutdownMillisecondsMax)) {
            for channel in open { channel.close(promise: nil) }
        }
        for channel in open { try? await channel.closeFuture.get() }
        cut.cancel()
    }
}

/// Sends one message and closes the connection. It is a handler because only an active channel can send.
final class LastWords: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let words: String

    init(_ words: String) {
        self.words = words
    }

    func channelActive(context: ChannelHandlerContext) {
        let channel = context.channel
        context.writeAndFlush(wrapOutboundOut(ByteBuffer(string: words))).whenComplete { _ in
            channel.close(promise: nil)
        }
        context.fireChannelActive()
    }
}
