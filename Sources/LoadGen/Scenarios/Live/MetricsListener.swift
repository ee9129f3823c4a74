// The endpoint that Prometheus scrapes during a run. It closes a connection after one response or when it is idle.
import LoadCore
import NIOCore
import NIOHTTP1
import NIOPosix

final class MetricsListener: Sendable {
    private let channel: any Channel

    private static let timeout = TimeAmount.seconds(5)

    /// Starts listening. Blocks the main thread until the socket is bound.
    /// - Parameter text: returns the body of `/metrics`, in Prometheus' text format 0.0.4.
    init(_ address: LoadCore.SocketAddress, text: @escaping @Sendable () -> String) throws(LoadGenError) {
        let bootstrap = ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let pipeline = channel.pipeline.syncOperations
                    try pipeline.addHandler(IdleStateHandler(allTimeout: Self.timeout))
                    try pipeline.configureHTTPServerPipeline(withErrorHandling: true)
                    try pipeline.addHandler(MetricsHandler(text: text))
                }
            }
        do {
            channel = try bootstrap.bind(host: address.host, port: Int(address.port)).wait()
        } catch {
            throw .usage("can't listen at --metrics-listen \(address): \(error)")
        }
    }

    func close() {
        channel.close(promise: nil)
    }
}

private final class MetricsHandler: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    private let text: @Sendable () -> String
    private var path = ""

    init(text: @escaping @Sendable () -> String) {
        self.text = text
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head(let head): path = String(head.uri.prefix { $0 != "?" })
        case .body: break
        case .end:
            path == "/metrics"
                ? answer(.ok, "text/plain; version=0.0.4; charset=utf-8", text(), context)
                : answer(.notFound, "text/plain; charset=utf-8", "the figures of this run are at /metrics\n", context)
        }
    }

    private func answer(
        _ status: HTTPResponseStatus, _ kind: String, _ text: String, _ context: ChannelHandlerContext
    ) {
        let body = ByteBuffer(string: text)
        let headers: HTTPHeaders = [
            "Content-Type": kind, "Content-Length": "\(body.readableBytes)", "Connection": "close",
        ]
        context.write(wrapOutboundOut(.head(.init(version: .http1_1, status: status, headers: headers))), promise: nil)
        context.write(wrapOutboundOut(.body(.byteBuffer(body))), promise: nil)
        let channel = context.channel
        context.writeAndFlush(wrapOutboundOut(.end(nil))).whenComplete { _ in channel.close(promise: nil) }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is IdleStateHandler.IdleStateEvent { context.close(promise: nil) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }
}
