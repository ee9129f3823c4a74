// Sends a connection's answers straight to its socket. The channel's pipeline and its queue of writes cost more than
// the lookup of a key. It must never overtake bytes that the channel still holds, and never be used with TLS.
import Glibc
import NIOCore
import Telemetry

/// The socket of an open connection, on its event loop.
struct DirectOutput {
    /// Unsafe: the channel owns it. Its flow drops this value when the channel becomes inactive.
    private let descriptor: NIOBSDSocket.Handle
    private let sentBytes: Counter
    /// False only while the channel is known to hold no output.
    private(set) var mayBeQueued: Bool = true

    /// Nil unless the channel has a socket and a ``ConnectionMeter``.
    init?(_ channel: any Channel) {
        let pipeline = channel.pipeline.syncOperations
        guard let meter = try? pipeline.handler(type: ConnectionMeter.self),
            let descriptor = try? pipeline.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self, { $0 })
        else { return nil }
        (self.descriptor, sentBytes) = (descriptor, meter.metrics.sentBytes)
    }

    mutating func noteQueued() { mayBeQueued = true }

    /// Returns how many bytes the socket has taken. The channel is left the others, and so meets any error itself.
    mutating func send(_ bytes: borrowing ByteBuffer, on channel: any Channel) -> Int {
        if mayBeQueued {
            guard channel.isActive, (try? channel.syncOptions?.getOption(.bufferedWritableBytes)) == 0 else { return 0 }
            mayBeQueued = false
        }
        // The buffer is only read during the call, which does not block.
        let count = bytes.withUnsafeReadableBytes { [descriptor] in
            Glibc.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
        }
        guard count > 0 else { return 0 }
        sentBytes.increment(by: UInt64(count))
        return count
    }
}
