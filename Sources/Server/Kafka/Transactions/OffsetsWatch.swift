// librdkafka waits for ever in `send_offsets_to_transaction` if its group's coordinator has left the metadata: it asks
// for a new one only when one of its connections changes state (its issue 5511). So while a member is away, a
// connection that has added a group and then does not end its transaction is closed once. Every client connects again.
import NIOCore

/// The timer of one connection. Use it on the connection's event loop.
struct OffsetsWatch {
    private static let interval: TimeAmount = .milliseconds(500)
    /// librdkafka asks no sooner than a second after it began to wait, and the group needs a new coordinator.
    private static let checksAfterLoss: Int = 4

    private var timer: Scheduled<Void>?
    /// The checks since a member was first away.
    private var checks: Int?

    /// Starts to watch, or goes on after a check.
    mutating func schedule(on loop: any EventLoop, check: @escaping @Sendable () -> Void) {
        if timer == nil { timer = loop.scheduleTask(in: Self.interval, check) }
    }

    mutating func stop() {
        timer.take()?.cancel()
        checks = nil
    }

    /// Returns whether the connection must be closed now.
    mutating func check(isAnyMemberAway: Bool) -> Bool {
        (timer, checks) = (nil, checks.map { $0 + 1 } ?? (isAnyMemberAway ? 0 : nil))
        return checks == Self.checksAfterLoss
    }
}
