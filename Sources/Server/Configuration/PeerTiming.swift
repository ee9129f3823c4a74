// The two times that must be equal on all members, because leases depend on them. Every handshake carries them, and
// nodes with different values refuse each other.
package import Cluster
import Raft

/// The heartbeat interval and the election time-out.
package struct PeerTiming: Hashable, Sendable {
    package var heartbeatMilliseconds: Int
    package var electionMilliseconds: Int

    package init(heartbeatMilliseconds: Int = 50, electionMilliseconds: Int = 150) {
        self.heartbeatMilliseconds = heartbeatMilliseconds
        self.electionMilliseconds = electionMilliseconds
    }

    /// The fewest heartbeat intervals in an election time-out.
    static let heartbeatsPerElectionMin = 3
    /// Length of the host's tick; times are rounded up to whole ticks.
    private static let tickMilliseconds = 10

    /// The error message if the election time-out is too short for the heartbeat interval.
    package var problem: String? {
        guard electionMilliseconds < Self.heartbeatsPerElectionMin * heartbeatMilliseconds else { return nil }
        return "--election-timeout is \(electionMilliseconds) ms and --heartbeat-interval \(heartbeatMilliseconds) ms: "
            + "the timeout must cover \(Self.heartbeatsPerElectionMin) heartbeats; make the timeout at least "
            + "\(Self.heartbeatsPerElectionMin * heartbeatMilliseconds) ms, or the interval at most "
            + "\(electionMilliseconds / Self.heartbeatsPerElectionMin) ms"
    }

    /// Sets both times in a host's settings, and the time-outs derived from them.
    package func apply(to settings: inout ClusterHost.Settings) {
        func ticks(_ milliseconds: Int) -> Int { (milliseconds + Self.tickMilliseconds - 1) / Self.tickMilliseconds }
        let standard = RaftCore.Settings()
        let loss = ticks(electionMilliseconds)
        settings.raft.heartbeatTicks = ticks(heartbeatMilliseconds)
        settings.raft.lossTicks = loss
        settings.raft.retryTicks =
            max(
                1, standard.retryTicks.lowerBound * loss / standard.lossTicks)..<max(
                2, standard.retryTicks.upperBound * loss / standard.lossTicks)
        settings.raft.readForwardTicks = loss
        settings.raft.stallTicks = max(standard.stallTicks, 2 * loss)
        // A request's time-out, in nanoseconds, lasts at least six election time-outs.
        settings.requestTimeout = max(settings.requestTimeout, UInt64(electionMilliseconds) * 6_000_000)
    }
}
