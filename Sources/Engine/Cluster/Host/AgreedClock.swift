// The Unix time by which a node stamps and expires data: the time on which a majority of the voters agrees. Whatever
// deletes by the date, or stores one, must read this clock and never the machine's. See decision 38.
import Base
import Synchronization

/// One reading of an ``AgreedClock``.
package struct ClockReading: Sendable {
    package enum Standing: Sendable {
        /// A majority has this time, so data may expire by it.
        case agreed
        /// The node has just started or its clock has jumped, and it waits for the times of its peers.
        case awaited
        /// No majority has the same time.
        case disputed
    }

    /// Milliseconds since 1970. Unless the time is agreed, this is an estimate that is only good for stamps.
    package let milliseconds: Int64
    /// How far the machine's clock is behind ``milliseconds``.
    package let correction: Int64
    package let standing: Standing
}

/// What a host has found out about the time. Times are offsets: Unix milliseconds minus monotonic milliseconds. A jump
/// of the machine's clock does not change what an offset means.
struct ClockVerdict: Hashable {
    enum Kind: Int64 {
        /// The node is the only voter, and trusts its clock.
        case alone
        /// A majority has the time of this node's clock.
        case confirmed
        /// A majority has another time.
        case outvoted
        case awaited, disputed
    }

    var kind: Kind
    var offset: Int64
    /// As `offset`, but the earliest of the clocks where that is the latest.
    var earliestOffset: Int64
}

/// The latest ``ClockVerdict`` of a host. Any thread may read it.
final class PublishedVerdict: Sendable {
    /// The offset and the kind share a word, so that no reader sees one without the other.
    private let word: Atomic<Int64> = Atomic(ClockVerdict.Kind.alone.rawValue)
    private let earliestOffset: Atomic<Int64> = Atomic(0)

    func store(_ verdict: ClockVerdict) {
        earliestOffset.store(verdict.earliestOffset, ordering: .relaxed)
        word.store(verdict.offset << 3 | verdict.kind.rawValue, ordering: .releasing)
    }

    func load() -> ClockVerdict {
        let word = word.load(ordering: .acquiring)
        return ClockVerdict(
            kind: ClockVerdict.Kind(rawValue: word & 7) ?? .disputed, offset: word >> 3,
            earliestOffset: earliestOffset.load(ordering: .relaxed))
    }
}

/// A node's view of the majority's time. Any thread may read it; that takes no lock.
package final class AgreedClock: Sendable {
    /// Clocks that differ by more milliseconds disagree. Machines with NTP differ by a few.
    static let skewMax: UInt64 = 1_000

    private let inbox: HostInbox?
    /// The machine's Unix time in milliseconds.
    let wall: @Sendable () -> Int64
    private let monotonic: @Sendable () -> UInt64

    /// - Parameters:
    ///   - inbox: that of the host which compares the clocks; with nil, the machine's clock is trusted.
    ///   - monotonic: the host's clock, in nanoseconds.
    package init(
        of inbox: HostInbox?, wall: @escaping @Sendable () -> Int64 = WallClock.unixMilliseconds,
        monotonic: @escaping @Sendable () -> UInt64 = MonotonicClock.now
    ) {
        (self.inbox, self.wall, self.monotonic) = (inbox, wall, monotonic)
    }

    /// Milliseconds since 1970, for a stamp, or for a judgement that the leader checks.
    package func now() -> Int64 { read().milliseconds }

    /// Whether the standing is ``ClockReading/Standing/awaited``. A single node reads no clock for this.
    var isAwaited: Bool { inbox?.clockVerdict.load().kind != .alone && read().standing == .awaited }

    package func read() -> ClockReading {
        let own = wall()
        guard let verdict = inbox?.clockVerdict.load(), verdict.kind != .alone else {
            return ClockReading(milliseconds: own, correction: 0, standing: .agreed)
        }
        let expected = monotonicMilliseconds + verdict.offset
        var standing: ClockReading.Standing = verdict.kind == .disputed ? .disputed : .awaited
        if verdict.kind == .outvoted { standing = .agreed }
        // The host notices a jump only with its next heartbeat. A pause between the two readings looks like one too, so
        // a second pair decides.
        if verdict.kind == .confirmed, Self.agree(own, expected) {
            return ClockReading(milliseconds: own, correction: 0, standing: .agreed)
        }
        let again = wall()
        if verdict.kind == .confirmed, Self.agree(again - monotonicMilliseconds, verdict.offset) {
            return ClockReading(milliseconds: again, correction: 0, standing: .agreed)
        }
        return ClockReading(milliseconds: expected, correction: expected - again, standing: standing)
    }

    /// The time for an entry of the keys, and whether no deadline may pass by it.
    package func stamp() -> (milliseconds: Int64, holdsExpiry: Bool) {
        let reading = read()
        guard reading.standing != .agreed, let inbox else { return (reading.milliseconds, false) }
        if inbox.allows(FeatureLevel.heldExpiry) { return (reading.milliseconds, true) }
        // Below that level keys expire by any stamp.
        return (monotonicMilliseconds + inbox.clockVerdict.load().earliestOffset, false)
    }

    /// The offset of the machine's clock. A pause between two readings makes it too low, so the higher of two counts.
    var ownOffset: Int64 { max(wall() - monotonicMilliseconds, wall() - monotonicMilliseconds) }

    private var monotonicMilliseconds: Int64 { Int64(monotonic() / 1_000_000) }

    static func agree(_ one: Int64, _ other: Int64) -> Bool { (one - other).magnitude <= skewMax }
}
