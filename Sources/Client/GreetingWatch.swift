// Times out a server that accepts a connection and then sends nothing. The kernel accepts connections for a frozen
// process, and gRPC pings only after the server's first frame, so calls would wait until the server runs again.
internal import NIOCore
internal import Synchronization

/// Watches the connections to one server.
final class GreetingWatch: Sendable {
    private struct State {
        /// The number of open connections on which the server has sent data.
        var greeted = 0
        var silentUntil = ContinuousClock.now
    }

    /// More than gRPC's pause between two attempts to connect.
    private static let redialTime = Duration.seconds(1)

    private let connectTimeout: Duration
    /// The time for connecting, the TLS handshake and the server's first frame.
    private let timeout: Duration
    private let state = Mutex(State())

    init(_ options: ClientOptions) {
        connectTimeout = options.connectTimeout
        timeout = options.connectTimeout + options.pingTimeout
    }

    /// Whether the last attempt to connect got no answer. Calls then don't wait for the next attempt.
    var isSilent: Bool { state.withLock { $0.greeted == 0 && .now < $0.silentUntil } }

    /// Watches a channel that is about to connect. Call it on the channel's event loop, before TLS is added.
    func watch(_ channel: any Channel) throws {
        let (begun, greeted) = (ContinuousClock.now, SentFlag())
        try channel.pipeline.syncOperations.addHandler(
            FirstRead { [self] in
                greeted.set()
                state.withLock { $0 = State(greeted: $0.greeted + 1) }
            }, position: .first)
        let timer = channel.eventLoop.scheduleTask(in: TimeAmount(timeout)) {
            if !greeted.isSet { channel.close(promise: nil) }
        }
        channel.closeFuture.whenComplete { [self] _ in
            timer.cancel()
            let now = ContinuousClock.now
            state.withLock { state in
                if greeted.isSet { state.greeted -= 1 }
                let isSilent = !greeted.isSet && now - begun >= connectTimeout
                state.silentUntil = isSilent ? now + timeout + Self.redialTime : now
            }
        }
    }

    /// Reports the first data, and then leaves the pipeline.
    private final class FirstRead: ChannelInboundHandler, RemovableChannelHandler {
        typealias InboundIn = ByteBuffer

        private var report: (() -> Void)?

        init(_ report: @escaping () -> Void) {
            self.report = report
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            let report = report
            self.report = nil
            report?()
            context.fireChannelRead(data)
            if report != nil { context.pipeline.syncOperations.removeHandler(self, promise: nil) }
        }
    }
}
