// Compares the bytes that a returning node receives with the bytes that it missed, to detect entries that are sent
// repeatedly. The proxy counts the bytes, so the check does not rely on the nodes' own reports.
import LabKit

/// Counts the bytes sent between the nodes since this value was created.
struct CatchUpTraffic: Sendable {
    let node: Int
    let before: [[UInt64]]

    /// A node may receive up to 1.5 times the bytes that it missed.
    static let shareMax = 1.5
    /// Allowance for heartbeats, handshakes and duplicates in flight.
    static let slackBytes: UInt64 = 1 << 20
    /// Sending goes on for a moment after a node has caught up.
    static let settleSeconds = 1.0

    /// Returns the bytes sent to the node so far and an estimate of the bytes that it missed.
    ///
    /// The estimate is what one other node received meanwhile: each entry of each group once, plus follower replies.
    /// Any node may lead groups, so all traffic among the others is divided by the number of receivers per entry.
    func catchUp(_ bytes: [[UInt64]]) -> ChaosResult.CatchUp {
        var (sent, among): (UInt64, UInt64) = (0, 0)
        for from in bytes.indices where from != node {
            for to in bytes.indices where to != from {
                let count = bytes[from][to] - min(bytes[from][to], before[from][to])
                if to == node { sent += count } else { among += count }
            }
        }
        let lacked = among / UInt64(max(1, bytes.count - 2))
        let bound = UInt64(Double(lacked) * Self.shareMax) + Self.slackBytes
        return ChaosResult.CatchUp(sentBytes: sent, lackedBytes: lacked, boundBytes: bound)
    }
}
