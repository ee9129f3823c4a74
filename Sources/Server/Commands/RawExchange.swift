// Sends bytes to a listener on a connection of their own, and collects the start of the answer.
import NIOCore
import NIOPosix
import NIOSSL
import ServerConfig
import StrataClient

/// One request to a listener whose protocol is not known, or has no client here.
struct RawExchange: Sendable {
    let address: ListenAddress
    let tls: ClientTLS?
    /// The time to connect, and again the time to answer.
    let timeout: Duration

    /// - Parameters:
    ///   - protocols: offered in the TLS handshake (ALPN).
    ///   - isComplete: whether the bytes so far are enough.
    /// - Returns: the bytes that came until they were enough or the connection closed; nil if there was no connection
    ///   or the time ran out.
    func send(
        _ request: [UInt8], protocols: [String], until isComplete: @escaping @Sendable ([UInt8]) -> Bool
    ) async -> [UInt8]? {
        guard let channel = await connect() else { return nil }
        defer { channel.close(promise: nil) }
        let answer = channel.eventLoop.makePromise(of: [UInt8]?.self)
        channel.eventLoop.scheduleTask(in: TimeAmount(timeout)) { answer.succeed(nil) }
        channel.eventLoop.execute {
            do {
                if let handler = try tlsHandler(protocols) { try channel.pipeline.syncOperations.addHandler(handler) }
                try channel.pipeline.syncOperations.addHandler(AnswerCollector(answer, isComplete))
                channel.writeAndFlush(ByteBuffer(bytes: request), promise: nil)
                // Reading starts only now, because a gRPC listener speaks first.
                _ = channel.setOption(ChannelOptions.autoRead, value: true)
            } catch {
                answer.succeed(nil)
            }
        }
        return try? await answer.futureResult.get()
    }

    private func connect() async -> (any Channel)? {
        guard let hosts = try? await HostNames.shared.addresses(of: address.host) else { return nil }
        for host in hosts {
            let channel = try? await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .channelOption(ChannelOptions.autoRead, value: false).connectTimeout(TimeAmount(timeout))
                .connect(to: SocketAddress(ipAddress: host, port: address.port)).get()
            if let channel { return channel }
        }
        return nil
    }

    private func tlsHandler(_ protocols: [String]) throws -> NIOSSLClientHandler? {
        guard var configuration = tls?.configuration else { return nil }
        configuration.applicationProtocols = protocols
        // Without a name, the certificate must have the IP address of the connection.
        let isName: Bool = (try? SocketAddress(ipAddress: address.host, port: 0)) == nil
        return try NIOSSLClientHandler(
            context: NIOSSLContext(configuration: configuration), serverHostname: isName ? address.host : nil)
    }
}

private final class AnswerCollector: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private static let bytesMax: Int = 64 * 1024

    private let answer: EventLoopPromise<[UInt8]?>
    private let isComplete: ([UInt8]) -> Bool
    private var bytes: [UInt8] = []

    init(_ answer: EventLoopPromise<[UInt8]?>, _ isComplete: @escaping ([UInt8]) -> Bool) {
        self.answer = answer
        self.isComplete = isComplete
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        bytes += unwrapInboundIn(data).readableBytesView.prefix(Self.bytesMax - bytes.count)
        if bytes.count == Self.bytesMax || isComplete(bytes) { answer.succeed(bytes) }
    }

    func channelInactive(context: ChannelHandlerContext) {
        answer.succeed(bytes)
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }
}
