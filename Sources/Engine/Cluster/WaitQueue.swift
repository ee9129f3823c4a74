// The one rule by which requests wait for memory. Each use of the ``MemoryBudget`` has such a queue.
//
// Claims are served in the order of asking. Only what is known about their clients changes that. Each ``Rank`` has a
// line of its own, and the lines take turns, so that a crowd in one can't hold up another. A client that does not read
// keeps its answer until it is cut. So where nothing shows that clients read, the oldest and the newest claim are
// served alternately. And while the queue stands still, a reserve opens for claims that will probably return it at
// once.

/// Who waits for memory, and for how long. Its times are nanoseconds on any monotonic clock, the same for one use.
package struct Claimant: Sendable {
    /// How soon the memory will probably return.
    package enum Rank: Int, CaseIterable, Sendable {
        /// The claim is little. It passes the other ranks, and may overdraw the limit by an eighth.
        case brief
        /// The client reads large answers, or the memory does not depend on that.
        case reading
        /// The client has read small answers.
        case responsive
        /// The client has read nothing yet.
        case unknown
    }

    /// Claims that must keep their order: those of one client for one group.
    package struct Lane: Hashable, Sendable {
        let client: UInt64
        let group: GroupID

        package init(client: UInt64, group: GroupID) { (self.client, self.group) = (client, group) }
    }

    package let rank: Rank
    package let lane: Lane?
    /// The memory that it holds while it waits.
    package let heldBytes: Int
    /// Orders the claims of a rank. A read from the middle of a pipeline asks late, but is not the newest.
    package var arrival: UInt64 = 0
    /// ``MemoryBudget/advance(_:to:)`` ends the wait at this time, and calls `expired`.
    package var deadline: UInt64 = .max
    package var expired: (@Sendable () -> Void)?

    package init(_ rank: Rank = .reading, lane: Lane? = nil, heldBytes: Int = 0) {
        (self.rank, self.lane, self.heldBytes) = (rank, lane, heldBytes)
    }
}

/// The claims that wait for one use. It takes no lock, and reads no clock.
struct WaitQueue {
    /// A claim is late if others have been waiting for this many nanoseconds. The reserve opens no earlier.
    private static let lateTime: UInt64 = 200_000_000
    /// The reserve is this part of the limit. It is below an eighth, so brief claims still find memory.
    private static let reserveShares: Int = 10
    /// The reserve grows over the time after which clients that don't read are cut. It closes soon afterwards, so that
    /// late claims can't starve the queue.
    private static let openingTime: UInt64 = 5_000_000_000
    private static let closingTime: UInt64 = 7_000_000_000

    final class Waiter: Sendable {
        let number: UInt64
        let bytes: Int
        let claimant: Claimant
        let granted: @Sendable (MemoryGrant) -> Void
        fileprivate let isLate: Bool

        fileprivate init(
            _ number: UInt64, bytes: Int, _ claimant: Claimant, isLate: Bool,
            granted: @escaping @Sendable (MemoryGrant) -> Void
        ) {
            (self.number, self.bytes, self.claimant, self.isLate) = (number, bytes, claimant, isLate)
            self.granted = granted
        }
    }

    /// The state of the use.
    struct Level {
        let usedBytes: Int
        let limitBytes: Int
        /// While the use holds no more than this, any claim fits, because the largest must be served in the end.
        let floorBytes: Int

        func fits(_ bytes: Int, of rank: Claimant.Rank) -> Bool {
            if usedBytes <= floorBytes { return true }
            return rank == .brief ? usedBytes < limitBytes + limitBytes / 8 : bytes <= limitBytes - usedBytes
        }
    }

    /// The waiters of one rank, oldest first.
    private struct Line {
        let rank: Claimant.Rank
        /// Optional, because a slice would keep the elements that it has dropped.
        private var waiters: ArraySlice<Waiter?> = []
        private var isNewestNext: Bool = false

        init(_ rank: Claimant.Rank) { self.rank = rank }

        var isEmpty: Bool { waiters.isEmpty }
        var isDoubtful: Bool { rank == .responsive || rank == .unknown }

        func waiter(newest: Bool) -> Waiter? { (newest ? waiters.last : waiters.first) ?? nil }

        var next: Waiter? { waiter(newest: isNewestNext) }

        mutating func insert(_ new: Waiter) {
            let before = isDoubtful ? waiters.lastIndex { $0?.claimant.arrival ?? 0 <= new.claimant.arrival } : nil
            waiters.insert(new, at: isDoubtful ? before.map { $0 + 1 } ?? waiters.startIndex : waiters.endIndex)
        }

        mutating func pop(newest: Bool) -> Waiter? {
            guard !newest else { return waiters.remove(at: waiters.endIndex - 1) }
            let oldest = waiters[waiters.startIndex].take()
            waiters.removeFirst()
            if waiters.startIndex > waiters.count { waiters = Array(waiters)[...] }
            return oldest
        }

        mutating func popNext() -> Waiter? { pop(newest: exchange(&isNewestNext, with: isDoubtful && !isNewestNext)) }

        mutating func drain(where isOut: (Waiter) -> Bool) -> [Waiter] {
            let leaving = waiters.compactMap { $0.map(isOut) == true ? $0 : nil }
            if !leaving.isEmpty { waiters.removeAll { $0.map(isOut) ?? true } }
            return leaving
        }
    }

    /// The sum of ``Claimant/heldBytes``.
    private(set) var heldBytes: Int = 0
    private var lines: [Line] = Claimant.Rank.allCases.map(Line.init)
    /// The first line from here on that has a waiter is next.
    private var turn: Int = 0
    /// The claims of a lane stand in one line.
    private var lanes: [Claimant.Lane: (count: Int, rank: Claimant.Rank)] = [:]
    private var newestNumber: UInt64 = 0
    private var earliestDeadline: UInt64 = .max
    /// The last time that it was told, and since when claims have been waiting, and none was served in its turn.
    private var now: UInt64 = 0
    private var busySince: UInt64?
    private var stillSince: UInt64?
    /// The least that the use has held since then. The reserve lies above it, because the limit may have shrunk.
    private var stillBytes: Int = .max

    /// Whether a claim may go before those that wait.
    func letsPass(_ claimant: Claimant) -> Bool {
        claimant.rank == .brief && lines[Claimant.Rank.brief.rawValue].isEmpty
            && claimant.lane.flatMap { lanes[$0] } == nil
    }

    /// Returns the number of the claim. Call ``end(_:)`` once it has left.
    mutating func append(
        _ bytes: Int, for claimant: Claimant, granted: @escaping @Sendable (MemoryGrant) -> Void
    ) -> UInt64 {
        if lines.allSatisfy(\.isEmpty) { (busySince, stillSince, stillBytes) = (nil, nil, .max) }
        let rank = claimant.lane.flatMap { lanes[$0]?.rank } ?? claimant.rank
        if let lane = claimant.lane { lanes[lane, default: (0, rank)].count += 1 }
        newestNumber += 1
        heldBytes += claimant.heldBytes
        earliestDeadline = min(earliestDeadline, claimant.deadline)
        let isLate = busySince.map { now - $0 >= Self.lateTime } ?? false
        lines[rank.rawValue].insert(Waiter(newestNumber, bytes: bytes, claimant, isLate: isLate, granted: granted))
        return newestNumber
    }

    /// Forgets a claim that has left. Until then, no later claim of its lane passes.
    mutating func end(_ waiter: Waiter) {
        heldBytes -= waiter.claimant.heldBytes
        guard let lane = waiter.claimant.lane else { return }
        lanes[lane] = lanes[lane].flatMap { $0.count > 1 ? ($0.count - 1, $0.rank) : nil }
        if lanes.isEmpty { lanes = [:] }
    }

    mutating func drain(where isOut: (Waiter) -> Bool) -> [Waiter] {
        lines.indices.flatMap { lines[$0].drain(where: isOut) }
    }

    /// Notes the time, and removes the claims whose deadline has passed.
    mutating func advance(to time: UInt64) -> [Waiter] {
        now = max(now, time)
        (busySince, stillSince) = (busySince ?? now, stillSince ?? now)
        guard earliestDeadline <= now else { return [] }
        var earliest = UInt64.max
        let expired = drain { [now] waiter in
            if waiter.claimant.deadline > now { earliest = min(earliest, waiter.claimant.deadline) }
            return waiter.claimant.deadline <= now
        }
        earliestDeadline = earliest
        return expired
    }

    /// Removes the claim that is served next, if any fits.
    /// - Parameter mayOverdraw: the claim whose turn it is goes on even if it does not fit.
    mutating func popNext(at level: Level, mayOverdraw: Bool) -> (waiter: Waiter, overdraws: Bool)? {
        guard let step = lines.indices.first(where: { !lines[(turn + $0) % lines.count].isEmpty }) else { return nil }
        let due = (turn + step) % lines.count
        let fits = lines[due].next.map { level.fits($0.bytes, of: lines[due].rank) } ?? false
        guard fits || mayOverdraw else { return popForReserve(at: level).map { ($0, false) } }
        (turn, stillSince, stillBytes) = (due + 1, nil, .max)
        return lines[due].popNext().map { ($0, !fits) }
    }

    /// While the queue stands still, finds a claim that is late, or of a better rank than another.
    private mutating func popForReserve(at level: Level) -> Waiter? {
        guard let since = stillSince, case let still = now - since, still >= Self.lateTime else { return nil }
        stillBytes = min(stillBytes, level.usedBytes)
        let percent = Int(100 * min(still, Self.openingTime) / Self.openingTime)
        let worst = lines.lastIndex { !$0.isEmpty } ?? 0
        for place in lines.indices {
            let (rank, isDoubtful) = (lines[place].rank, lines[place].isDoubtful)
            guard let waiter = lines[place].waiter(newest: isDoubtful) else { continue }
            if rank == .brief, level.fits(waiter.bytes, of: rank) { return lines[place].pop(newest: false) }
            guard still < Self.closingTime, place < worst || isDoubtful && waiter.isLate else { continue }
            let open = isDoubtful ? max(percent, place < worst ? 50 : 0) : 100
            let reserve = level.limitBytes / Self.reserveShares / 100 * open
            if level.usedBytes + waiter.bytes <= max(level.limitBytes, stillBytes) + reserve {
                return lines[place].pop(newest: isDoubtful)
            }
        }
        return nil
    }
}
