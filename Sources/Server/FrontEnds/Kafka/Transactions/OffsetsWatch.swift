// librdkafka waits for ever in `send_offsets_to_transaction` if it has dropped the broker that was its group's
// coordinator: it asks for a new one only when one of its connections changes state (its issue 5511). It drops a broker
// that has left the metadata, and all brokers after it has lost every connection. So a connection that has added a
// group and then does not end its transaction is closed once: while a member is away, or if the client is librdkafka
// and this is the connection's first transaction with offsets. Every client connects again.
import NIOCore
import Synchronization

/// The timer of one connection. Use it on the connection's event loop.
struct OffsetsWatch {
    private static let interval: TimeAmount = .milliseconds(500)
    /// librdkafka asks no sooner than a second after it began to wait, and the group needs a new coordinator.
    private static let checksAfterLoss: Int = 4

    private var timer: Scheduled<Void>?
    /// The checks since the first one at which the client may have lost its coordinator; nil before that.
    private var checks: Int?
    /// Whether a transaction with offsets has ended on this connection.
    private(set) var hasSeenEnd: Bool = false

    /// Starts to watch, or goes on after a check.
    mutating func schedule(on loop: any EventLoop, check: @escaping @Sendable () -> Void) {
        if timer == nil { timer = loop.scheduleTask(in: Self.interval, check) }
    }

    mutating func stop() {
        hasSeenEnd = hasSeenEnd || timer != nil
        timer.take()?.cancel()
        checks = nil
    }

    /// Returns whether the connection must be closed now.
    mutating func check(mayHaveLostCoordinator: Bool) -> Bool {
        (timer, checks) = (nil, checks.map { $0 + 1 } ?? (mayHaveLostCoordinator ? 0 : nil))
        return checks == Self.checksAfterLoss
    }
}

/// The producers whose connection was closed for this. One that is merely slow must not lose each new connection.
final class WokenProducers: Sendable {
    /// The most producers that are remembered. A further one is not, so it may lose its connection again if it is slow.
    static let countMax: Int = 4096
    /// Nanoseconds for which a producer is remembered.
    private static let time: UInt64 = 600_000_000_000

    private let times: Mutex<[Int64: UInt64]> = Mutex([:])

    func insert(_ producerID: Int64, now: UInt64) {
        times.withLock { times in
            if times.count >= Self.countMax { times = times.filter { $0.value + Self.time > now } }
            if times.count < Self.countMax { times[producerID] = now }
        }
    }

    func contains(_ producerID: Int64, now: UInt64) -> Bool {
        times.withLock { $0[producerID].map { $0 + Self.time > now } ?? false }
    }
}
