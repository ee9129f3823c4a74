// The part of `/cluster` that shows the partitions which are moving, and its sentence for an operator.
import Cluster
import Raft

package struct MovesDocument: Codable, Sendable {
    /// The partitions that are moving.
    var partitions: Int
    /// The partitions that have finished since the oldest of the others began.
    var finished: Int
    var bytesLeft: UInt64
    /// Nil while a move can't go on.
    var secondsLeft: UInt64?
    /// The members that are to get a replica, and are silent or lack disk space.
    var waitsFor: [String]
    /// The moving partitions without a leader, if a member is silent or no other partition moves.
    var leaderless: Int

    /// Nil if nothing moves.
    init?(_ overview: ClusterOverview) {
        let moves = overview.moves
        guard moves.count > 0 else { return nil }
        let unfit = moves.receivers.subtracting(overview.heard.subtracting(overview.lackingRoom))
        waitsFor = overview.membership.members.map(\.member).filter { unfit.contains($0.id) }.map(\.name)
        (partitions, finished) = (moves.count, moves.finishedCount)
        // At any moment a few partitions are changing their leaders.
        let areAllHeard = overview.membership.members.allSatisfy { overview.heard.contains($0.member.id) }
        leaderless = areAllHeard && moves.leaderlessCount < moves.count ? 0 : moves.leaderlessCount
        bytesLeft = moves.bytesLeft
        secondsLeft = waitsFor.isEmpty && leaderless == 0 ? moves.secondsLeft(at: overview.copyRate) : nil
    }

    /// A size in the largest unit of which it has ten, or a whole number.
    package static func text(ofBytes bytes: UInt64) -> String {
        let units: [(name: String, bytes: UInt64)] = [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)]
        let unit = units.first { bytes >= 10 * $0.bytes || bytes > 0 && bytes.isMultiple(of: $0.bytes) } ?? ("B", 1)
        return "\(bytes / unit.bytes) \(unit.name)"
    }

    fileprivate var outlook: String {
        guard let secondsLeft else {
            let leaders = leaderless > 0 ? ["a leader of \(leaderless) of them"] : []
            return "waiting for " + (waitsFor + leaders).joined(separator: ", ")
        }
        if secondsLeft < 120 { return "about \(secondsLeft) s left" }
        return secondsLeft < 7200 ? "about \(secondsLeft / 60) min left" : "about \(secondsLeft / 3600) h left"
    }
}

extension ClusterDocument {
    /// Says how far the moves are. Without any it names a rate that an operator has set, or is nil.
    package var moveMessage: String? {
        guard let moveBytesPerSecond else { return nil }
        let rate = "\(MovesDocument.text(ofBytes: moveBytesPerSecond))/s for each node"
        guard let moves else {
            return moveBytesPerSecond == MoveProgress.usualRate ? nil : "moves are throttled to \(rate)"
        }
        return "moving partitions: \(moves.finished) of \(moves.finished + moves.partitions) done, "
            + "\(MovesDocument.text(ofBytes: moves.bytesLeft)) to copy at \(rate); \(moves.outlook)"
    }
}

/// The body of `POST /cluster/throttle`.
package struct ThrottleBody: Codable, Sendable {
    package var bytesPerSecond: UInt64

    package init(bytesPerSecond: UInt64) { self.bytesPerSecond = bytesPerSecond }
}
