// Compares this node's Unix time with that of its peers, and finds the time of the majority. It reads no clock. It must
// never call a time agreed that fewer than a majority of the voters have shown. Times are offsets, as in
// ``ClockVerdict``.
import Raft

struct ClockWatch {
    /// How long the leader of the keys holds writes back for the times of its peers, in nanoseconds. It then goes on
    /// as if they disagreed.
    static let waitMax: UInt64 = 1_000_000_000
    /// A peer's later time counts as this one, in milliseconds, so that no sum overflows.
    private static let timeMax: UInt64 = 1 << 53

    private struct Clock {
        let node: NodeID
        /// A peer has read its clock at some moment of a round trip, so its offset lies in this range.
        let offsets: ClosedRange<Int64>
        /// From when to when the clock is known to have had this offset, on the host's clock.
        let seen: ClosedRange<UInt64>
        /// The offset on which a majority has last agreed, as far as that node knows.
        var lastAgreed: Int64?

        /// How far this clock is at least ahead of another, or behind it if negative.
        func skew(from other: ClosedRange<Int64>) -> Int64 {
            max(offsets.lowerBound - other.upperBound, 0) + min(offsets.upperBound - other.lowerBound, 0)
        }

        func agrees(with other: ClosedRange<Int64>) -> Bool { skew(from: other).magnitude <= AgreedClock.skewMax }
    }

    private let node: NodeID
    private var ownOffset: Int64
    /// The peers' last answers. That of a silent peer still counts, because the offset of a right clock stays.
    private var peers: [Clock] = []
    /// When this node's clock last jumped.
    private var jumpedAt: UInt64 = 0
    private var waitingSince: UInt64?
    private(set) var verdict: ClockVerdict
    /// The offset on which a majority has last agreed; nil if none has since the start.
    private(set) var lastAgreed: Int64?
    /// The nodes whose clocks disagree with a majority.
    private(set) var outvoted: [NodeID] = []

    init(of node: NodeID, offset: Int64, isAlone: Bool) {
        (self.node, ownOffset) = (node, offset)
        verdict = ClockVerdict(kind: isAlone ? .alone : .awaited, offset: offset, earliestOffset: offset)
    }

    private var own: Clock { Clock(node: node, offsets: ownOffset...ownOffset, seen: 0...UInt64.max) }

    /// Notes the offset of this node's clock, and returns whether it has jumped. The peers' answers are then void,
    /// because it may be the monotonic clock that stood still, as on a suspended machine. They stay if the clock
    /// was wrong, and has been set to the majority's time.
    mutating func note(ownOffset offset: Int64, now: UInt64) -> Bool {
        if AgreedClock.agree(exchange(&ownOffset, with: offset), offset) { return false }
        if verdict.kind != .outvoted || !AgreedClock.agree(verdict.offset, offset) { (peers, jumpedAt) = ([], now) }
        return true
    }

    /// Notes the times in a peer's answer, which has just arrived.
    /// - Returns: how far its clock is ahead of this node's, if the difference has just become too large.
    mutating func note(_ answer: Echo, of peer: NodeID, now: UInt64) -> Int64? {
        let before = peers.first { $0.node == peer }
        guard answer.wallTime > 0, answer.time <= now, now - answer.time <= RoundTrips.roundTripMax,
            answer.time >= before?.seen.upperBound ?? jumpedAt
        else { return nil }
        func offset(of time: UInt64, at moment: UInt64) -> Int64 {
            Int64(min(time, Self.timeMax)) - Int64(moment / 1_000_000)
        }
        let offsets = offset(of: answer.wallTime, at: now)...offset(of: answer.wallTime, at: answer.time)
        let since = before.map { $0.agrees(with: offsets) ? $0.seen.lowerBound : answer.time } ?? 0
        let clock = Clock(
            node: peer, offsets: offsets, seen: since...answer.time,
            lastAgreed: answer.agreedTime > 0 ? offset(of: answer.agreedTime, at: now) : nil)
        peers.removeAll { $0.node == peer }
        peers.append(clock)
        let isNews = !clock.agrees(with: own.offsets) && before?.agrees(with: own.offsets) != false
        return isNews ? clock.skew(from: own.offsets) : nil
    }

    /// Forgets the nodes that are no members any more.
    mutating func keep(_ members: [NodeID]) { peers.removeAll { !members.contains($0.node) } }

    /// The largest difference between this node's clock and one of these peers', in milliseconds.
    func largestSkew(among alive: [NodeID]) -> UInt64 {
        peers.lazy.filter { alive.contains($0.node) }.map { [own] in $0.skew(from: own.offsets).magnitude }.max() ?? 0
    }

    /// Renews ``verdict`` and ``outvoted``.
    /// - Parameter holdsWrites: whether this node leads the keys, so that writes wait while the verdict is awaited.
    mutating func judge(voters: [NodeID], isAlive: (NodeID) -> Bool, holdsWrites: Bool, now: UInt64) {
        let clocks = [own] + peers
        let votes = clocks.filter { voters.contains($0.node) }
        // Two clocks that were wrong one after the other must not form a majority.
        let backed = clocks.filter { clock in
            votes.count { $0.agrees(with: clock.offsets) && $0.seen.overlaps(clock.seen) } > voters.count / 2
        }
        outvoted = backed.isEmpty ? [] : clocks.map(\.node).filter { node in !backed.contains { $0.node == node } }
        if backed.first?.node == node { return agree(on: ownOffset, as: voters == [node] ? .alone : .confirmed) }
        // The lower bound is never ahead of the peer's clock, so nothing expires early by it.
        if let best = backed.min(by: { $0.offsets.count < $1.offsets.count }),
            best.offsets.count <= AgreedClock.skewMax
        {
            return agree(on: best.offsets.lowerBound, as: .outvoted)
        }
        let lacksAnswers =
            votes.count <= voters.count / 2
            || voters.contains { voter in isAlive(voter) && !votes.contains { $0.node == voter } }
        waitingSince = lacksAnswers && holdsWrites ? waitingSince ?? now : nil
        // If no time was ever agreed, the latest clock gives the deadlines. None then passes early once the clocks are
        // right.
        let known = lastAgreed ?? peers.compactMap(\.lastAgreed).max()
        let offsets = clocks.map(\.offsets.lowerBound)
        verdict = ClockVerdict(
            kind: lacksAnswers && now - (waitingSince ?? now) < Self.waitMax ? .awaited : .disputed,
            offset: known ?? offsets.reduce(ownOffset, max), earliestOffset: known ?? offsets.reduce(ownOffset, min))
    }

    private mutating func agree(on offset: Int64, as kind: ClockVerdict.Kind) {
        verdict = ClockVerdict(kind: kind, offset: offset, earliestOffset: offset)
        (lastAgreed, waitingSince) = (offset, nil)
    }
}
