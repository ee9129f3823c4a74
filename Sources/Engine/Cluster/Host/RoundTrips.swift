// Estimates round-trip times (Jacobson, RFC 6298) and derives election timeouts from them. A candidacy must last until
// its answers arrive, and a leader must not step down while a quorum's answers are in transit. Nodes measure even when
// idle. Timeouts never fall below the configured values. Leases and promises always use the configured values, which
// are equal on all members.
import Raft

/// The round-trip estimate for one peer.
struct RoundTrip {
    private var smoothed: UInt64 = 0
    private var deviation: UInt64 = 0
    private var isMeasured = false

    /// Nanoseconds within which nearly every answer arrives.
    var answerTime: UInt64 { smoothed + 4 * deviation }

    mutating func note(_ sample: UInt64) {
        guard isMeasured else {
            (smoothed, deviation, isMeasured) = (sample, sample / 2, true)
            return
        }
        var error = sample > smoothed ? sample - smoothed : smoothed - sample
        // A much shorter sample must not inflate the deviation, or the estimate could not fall.
        if sample < smoothed, error > deviation { error /= 8 }
        deviation = (3 * deviation + error) / 4
        smoothed = (7 * smoothed + sample) / 8
    }
}

/// The round-trip estimates for all peers.
struct RoundTrips {
    /// Nanoseconds between echoes: while answers are slow, normally, and while idle. Slow links are measured twice as
    /// often, so that election timeouts fall soon after a disturbance.
    static let slowEchoInterval: UInt64 = 100_000_000
    static let echoInterval: UInt64 = 200_000_000
    static let idleEchoInterval: UInt64 = 1_000_000_000
    /// The loss time grows to at most this multiple of the configured value.
    static let paceMax = 20
    /// Longer samples are ignored. In nanoseconds.
    static let roundTripMax: UInt64 = 10_000_000_000

    private struct Way {
        let peer: NodeID
        var trip = RoundTrip()
        /// Echoes sent before this time are ignored, because this node or the peer was paused.
        var voidBefore: UInt64 = 0
        /// Whether no answer has arrived since `voidAnswers` last discarded the outstanding echoes.
        var isSilent = false
    }
    private var ways: [Way] = []
    private var nextEcho: UInt64 = 0
    private var answerTicks = 1
    /// The election times in force.
    private(set) var pace: RaftCore.Pace

    init(_ settings: RaftCore.Settings) { pace = RaftCore.Pace(settings) }

    /// Whether it is time to send echoes to the peers.
    mutating func isEchoDue(now: UInt64, isIdle: Bool) -> Bool {
        guard now >= nextEcho else { return false }
        let interval = answerTicks > 1 ? Self.slowEchoInterval : Self.echoInterval
        nextEcho = now + (isIdle ? Self.idleEchoInterval : interval)
        return true
    }

    /// Records the answer to an echo sent at `time`. The peer supplies `time`, so it is not trusted.
    mutating func note(answerTo time: UInt64, from peer: NodeID, now: UInt64) {
        guard time <= now, now - time <= Self.roundTripMax else { return }
        let position = position(of: peer)
        guard time >= ways[position].voidBefore else { return }
        if ways[position].isSilent {
            // After a loss, TCP retransmission may have delayed this answer and those to all echoes sent so far.
            (ways[position].isSilent, ways[position].voidBefore) = (false, now)
        } else {
            ways[position].trip.note(now - time)
        }
    }

    /// Ignores outstanding echoes after a pause of either node: their delay says nothing about the network.
    mutating func voidAnswers(of peer: NodeID, now: UInt64) {
        let position = position(of: peer)
        (ways[position].voidBefore, ways[position].isSilent) = (now, true)
    }

    private mutating func position(of peer: NodeID) -> Int {
        if let position = ways.firstIndex(where: { $0.peer == peer }) { return position }
        ways.append(Way(peer: peer))
        return ways.count - 1
    }

    /// Adapts the election timeouts to the estimates. Small decreases are ignored.
    /// - Returns: true if the timeouts changed.
    mutating func updatePace(alive: [NodeID], settings: ClusterHost.Settings) -> Bool {
        let longest = ways.filter { alive.contains($0.peer) }.map(\.trip.answerTime).max() ?? 0
        // Add one tick for processing at both ends. On a local network the total is that one tick.
        let ticks = Int(longest / settings.tickInterval) + 1
        guard ticks > answerTicks || ticks < answerTicks - answerTicks / 4 else { return false }
        answerTicks = ticks
        let adapted = RaftCore.Pace(
            settings.raft, answerTicks: ticks, lossTicksMax: settings.raft.lossTicks * Self.paceMax)
        defer { pace = adapted }
        return adapted != pace
    }
}
