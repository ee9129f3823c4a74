// Detects outgoing TCP connections that are stuck in retransmission back-off. After a network partition, the peer's
// connection may work again while messages on this node's connections still arrive late or never.
import Glibc
import NIOCore
import Synchronization

extension Channel {
    /// One or two retransmissions can be ordinary packet loss.
    private static var stuckRetransmissions: UInt64 { 3 }

    /// Whether sent data is still unacknowledged after several retransmissions. False if the kernel doesn't report it.
    func isStuck() async -> Bool {
        guard let options = self as? any SocketOptionProvider else { return false }
        // The first bytes of Linux's `tcp_info`: state, congestion state, retransmissions of what is not acknowledged.
        let info: UInt64? = try? await options.unsafeGetSocketOption(
            level: SocketOptionLevel(IPPROTO_TCP), name: SocketOptionName(TCP_INFO)
        ).get()
        return info.map { $0.littleEndian >> 16 & 0xff >= Self.stuckRetransmissions } ?? false
    }
}

/// The newest TCP connection of a gRPC client, which does not show its connections otherwise.
package final class ClientConnection: Sendable {
    private let newest = Mutex<(any Channel)?>(nil)

    /// Records the channel each time the client connects.
    func note(_ channel: any Channel) { newest.withLock { $0 = channel } }

    /// See ``PeerChannel/isStuck()``.
    func isStuck() async -> Bool { await newest.withLock { $0 }?.isStuck() ?? false }
}
