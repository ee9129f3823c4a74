// Pauses a listener when the system has no descriptor or memory for another connection, or when only the reserved
// descriptors are left. It reports that once and resumes by itself. Without it the event loop would spin, because the
// unaccepted connection keeps the listening socket readable. That would starve the requests whose completion frees
// descriptors. Every front end puts it first in its listening channel's pipeline.
package import Cluster
import Glibc
package import NIOCore
import PosixIO

package final class AcceptPause: ChannelInboundHandler {
    package typealias InboundIn = any Channel

    /// How long a listener pauses; connections wait in the kernel's queue meanwhile.
    package static let milliseconds: Int64 = 100

    private let listener: String
    private let diagnostics: Diagnostics
    /// Whether the shortage was reported. Reset by the next connection that leaves enough descriptors.
    private var hasReported = false
    private var pause: Scheduled<Void>?

    private init(_ listener: String, _ diagnostics: Diagnostics) {
        self.listener = listener
        self.diagnostics = diagnostics
    }

    /// Adds the handler to a listening channel. `listener` is its name in the report, such as `RESP`.
    package static func install(
        on channel: any Channel, listener: String, diagnostics: Diagnostics
    ) -> EventLoopFuture<Void> {
        channel.eventLoop.submit {
            try channel.pipeline.syncOperations.addHandler(AcceptPause(listener, diagnostics), position: .first)
        }
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        context.fireChannelRead(data)
        if DescriptorReserve.ofListeners.isReached {
            rest(context, because: EMFILE)
        } else {
            hasReported = false
        }
    }

    package func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard let error = error as? IOError, Self.isTemporary(error.errnoCode) else {
            context.fireErrorCaught(error)
            return
        }
        rest(context, because: error.errnoCode)
    }

    private func rest(_ context: ChannelHandlerContext, because code: CInt) {
        guard pause == nil else { return }
        if !hasReported {
            hasReported = true
            let reason = String(cString: strerror(code))
            diagnostics.report(
                .acceptFailed,
                "the \(listener) listener can't accept connections: \(reason); "
                    + "it tries again every \(Self.milliseconds) ms; "
                    + "raise the limit of open files (ulimit -n) or close connections")
        }
        // Turning the option off and on is what takes the socket out of the event loop's selector and puts it back.
        setReading(false, context)
        wait(context)
    }

    private func wait(_ context: ChannelHandlerContext) {
        let handler = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        pause = context.eventLoop.scheduleTask(in: .milliseconds(Self.milliseconds)) {
            let (pause, context) = handler.value
            if DescriptorReserve.ofListeners.isReached { return pause.wait(context) }
            pause.pause = nil
            pause.setReading(true, context)
        }
    }

    package func channelInactive(context: ChannelHandlerContext) {
        pause?.cancel()
        pause = nil
        context.fireChannelInactive()
    }

    private func setReading(_ isReading: Bool, _ context: ChannelHandlerContext) {
        // Fails only on a channel that is closed.
        try? context.channel.syncOptions?.setOption(.autoRead, value: isReading)
    }

    /// The errors after which NIO keeps a listener open (`ServerSocketChannel.shouldCloseOnReadError`), except for
    /// aborted connections.
    private static func isTemporary(_ code: CInt) -> Bool {
        [EMFILE, ENFILE, ENOBUFS, ENOMEM].contains(code)
    }
}
