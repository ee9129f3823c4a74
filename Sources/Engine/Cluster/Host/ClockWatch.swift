// Compares this node's Unix time with that of its peers. No commit depends on it. But a leader's clock decides when
// keys expire and records are removed, so a clock that is far ahead deletes data.
import Raft

struct ClockWatch {
    /// A larger difference is reported, in milliseconds. Machines with NTP differ by a few.
    static let skewMax: UInt64 = 1_000

    /// How far each peer's clock is at least ahead of this node's, or behind it if negative, in milliseconds.
    private var skews: [NodeID: Int64] = [:]

    /// Notes the time in a peer's answer. The peer read it at some moment of the round trip, which has just ended.
    /// - Returns: the difference, if it has just become too large.
    mutating func note(_ wallTime: UInt64, of peer: NodeID, own: Int64, roundTrip: UInt64) -> Int64? {
        guard wallTime > 0 else { return nil }
        // Both times are positive, so their difference can't overflow.
        let ahead = Int64(clamping: wallTime) - max(own, 0)
        let skew = ahead > 0 ? ahead : min(ahead + Int64(roundTrip / 1_000_000) + 1, 0)
        let before = skews.updateValue(skew, forKey: peer) ?? 0
        return skew.magnitude > Self.skewMax && before.magnitude <= Self.skewMax ? skew : nil
    }

    /// Forgets all other peers, and returns the largest difference in milliseconds.
    mutating func largestSkew(among peers: [NodeID]) -> UInt64 {
        skews = skews.filter { peers.contains($0.key) }
        return skews.values.map(\.magnitude).max() ?? 0
    }
}
