// Rate-limits log lines about refused peers. A node that waits with `--join` retries constantly and would flood the
// log. Each refusal is logged once, and then with exponential back-off while it continues.
import Synchronization

final class RefusedPeers: Sendable {
    private struct Refusal {
        var why: String
        var nextLine: UInt64
        var pause: UInt64
    }

    /// The first and the longest pause between two lines, in nanoseconds.
    static let pauseMin: UInt64 = 10_000_000_000
    static let pauseMax: UInt64 = 300_000_000_000
    /// Peers that are remembered; all are forgotten when there are more.
    private static let peersMax = 64

    private let refusals = Mutex<[String: Refusal]>([:])

    /// Whether to log a refusal now. `peer` is a name or an address; `now` is on the monotonic clock.
    func isWorthALine(_ peer: String, _ why: String, now: UInt64) -> Bool {
        refusals.withLock { refusals in
            var pause = Self.pauseMin
            if let earlier = refusals[peer], earlier.why == why {
                if now < earlier.nextLine { return false }
                pause = min(earlier.pause * 2, Self.pauseMax)
            } else if refusals.count >= Self.peersMax {
                refusals = [:]
            }
            refusals[peer] = Refusal(why: why, nextLine: now + pause, pause: pause)
            return true
        }
    }
}
