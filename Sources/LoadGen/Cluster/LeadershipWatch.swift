// Splits a failover into phases: when the other nodes detect the leader's loss, when they elect a new leader, and when
// that leader first commits. Each node is polled over HTTP every few milliseconds during a trial, so the times are late
// by up to that interval plus the time of a request.
import Base
import Synchronization

/// Polls each node from its own thread until `stop(struck:)`, a new leader's first commit, or `secondsMax`.
package final class LeadershipWatch: Sendable {
    private struct State {
        var lostAt: UInt64?
        var ledAt: UInt64?
        var committedAt: UInt64?
        var isStopping = false
    }

    private let state = Mutex(State())
    private static let pauseSeconds = 0.004
    private static let answerSeconds = 0.25
    /// Maximum lifetime of a polling thread.
    private static let secondsMax = 60.0

    /// - Parameters:
    ///   - probes: one for each undisturbed node.
    ///   - leader: the id of the node that is about to be disturbed.
    package init(_ probes: [NodeProbe], leader: String) {
        let deadline = MonotonicClock.now() + UInt64(Self.secondsMax * 1e9)
        for probe in probes {
            WorkerThread(name: "leadership") { [self] in
                var committedBefore: UInt64?
                while MonotonicClock.now() < deadline, !state.withLock({ $0.isStopping || $0.committedAt != nil }) {
                    let answer = probe.status(seconds: Self.answerSeconds)
                    if let answer, answer.leader != leader { note(isLed: !answer.leader.isEmpty) }
                    if let answer, !answer.isLeader { committedBefore = answer.commitIndex }
                    // A leader commits nothing before the first entry of its own term (Raft, 5.4.2).
                    if let answer, answer.isLeader, let before = committedBefore, answer.commitIndex > before {
                        let now = MonotonicClock.now()
                        state.withLock { $0.committedAt = $0.committedAt ?? now }
                    }
                    MonotonicClock.sleep(seconds: Self.pauseSeconds)
                }
            }
        }
    }

    private func note(isLed: Bool) {
        let now = MonotonicClock.now()
        state.withLock { state in
            if state.lostAt == nil { state.lostAt = now }
            if isLed, state.ledAt == nil { state.ledAt = now }
        }
    }

    /// Ends the watch.
    /// - Returns: seconds from the fault until a node found the leader gone, until one led, and until that one had
    ///   committed; nil where none did.
    package func stop(struck: UInt64) -> (detected: Double?, elected: Double?, committed: Double?) {
        state.withLock { state in
            state.isStopping = true
            func seconds(_ time: UInt64?) -> Double? {
                time.flatMap { $0 >= struck ? MonotonicClock.seconds(from: struck, to: $0) : nil }
            }
            return (seconds(state.lostAt), seconds(state.ledAt), seconds(state.committedAt))
        }
    }
}
