// Detects a broken network path quickly, so that a healed path is used at once. TCP doubles its pause before each
// retransmission (RFC 6298), so after an outage of 30 seconds a connection could stay unused for another 30.
package import NIOCore
internal import NIOPosix

/// TCP options that close a connection soon after its network path breaks.
package struct SocketLiveness: Sendable {
    /// The time limit for connecting. A new attempt is faster than the kernel's retries after 1, 2, 4 s and so on.
    package var connectTimeout: TimeAmount
    /// The connection closes if sent bytes stay unacknowledged for this long (`TCP_USER_TIMEOUT`).
    package var unacknowledgedMax: TimeAmount

    package init(connectTimeout: TimeAmount, unacknowledgedMax: TimeAmount) {
        self.connectTimeout = connectTimeout
        self.unacknowledgedMax = unacknowledgedMax
    }

    /// An idle connection is probed after this time, then every second. On Linux, `unacknowledgedMax` overrides
    /// `probesMax` in deciding when it closes (tcp(7)).
    static let probeAfterSeconds: CInt = 5
    static let probesMax: CInt = 5
    /// The longest pause before a retransmission (`TCP_RTO_MAX_MS`, since Linux 6.15).
    static let retransmitMilliseconds: CInt = 1000

    /// Numbers of tcp(7); the C library has no name for the last.
    private enum Number {
        static let keepIdle: CInt = 4
        static let keepInterval: CInt = 5
        static let keepCount: CInt = 6
        static let userTimeout: CInt = 18
        static let retransmitMax: CInt = 44
    }

    /// Sets the options. Options that the kernel does not know are skipped, which only slows recovery from an outage.
    ///
    /// Call it on the channel's event loop before it connects, or once it is accepted.
    package func apply(to channel: any Channel) {
        guard let options = channel.syncOptions else { return }
        func set(_ number: CInt, _ value: CInt) {
            try? options.setOption(.tcpOption(.init(rawValue: number)), value: .init(value))
        }
        try? options.setOption(.socketOption(.so_keepalive), value: 1)
        set(Number.keepIdle, Self.probeAfterSeconds)
        set(Number.keepInterval, 1)
        set(Number.keepCount, Self.probesMax)
        set(Number.userTimeout, CInt(clamping: unacknowledgedMax.nanoseconds / 1_000_000))
        set(Number.retransmitMax, Self.retransmitMilliseconds)
    }

    /// Sets the options and enforces `connectTimeout`, on a channel that is about to connect.
    package func applyBeforeConnecting(_ channel: any Channel) -> EventLoopFuture<Void> {
        apply(to: channel)
        let loop = channel.eventLoop
        loop.scheduleTask(in: connectTimeout) { if !channel.isActive { channel.close(promise: nil) } }
        return loop.makeSucceededVoidFuture()
    }
}
