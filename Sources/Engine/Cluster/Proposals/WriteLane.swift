// Keeps a write from running behind an earlier one that was refused for lack of room. The later write may point to what
// the refused one should have stored. Writes are refused on several threads, and their sender learns of that later. So
// the refusal itself breaks their lane, and whoever would pass a write on asks the lane first.
import Synchronization

/// The writes of one sender: an event loop's pipelines, or the session of a forwarding node. Any thread may use it.
package final class WriteLane: Sendable {
    /// The position of one proposal. The sender counts them up.
    package struct Place: Sendable {
        private let lane: WriteLane
        private let number: UInt64

        package init(_ number: UInt64, in lane: WriteLane) { (self.lane, self.number) = (lane, number) }

        var isBehindRefusal: Bool { lane.isBroken(before: number) }

        func noteRefusal() { lane.firstRefused.min(Int(clamping: number), ordering: .sequentiallyConsistent) }
    }

    /// Signed, because `Atomic.min` of Swift 6.3 compares unsigned numbers as if they were.
    private let firstRefused: Atomic<Int> = Atomic(.max)

    package init() {}

    /// Whether a write with a lower number was refused.
    package func isBroken(before number: UInt64 = .max) -> Bool {
        firstRefused.load(ordering: .sequentiallyConsistent) < Int(clamping: number)
    }

    /// Forgets the refusal if it is above `open`, the highest number whose answer the sender has not seen.
    package func mend(above open: UInt64) {
        let first = firstRefused.load(ordering: .sequentiallyConsistent)
        guard first > Int(clamping: open) else { return }
        _ = firstRefused.compareExchange(expected: first, desired: .max, ordering: .sequentiallyConsistent)
    }
}

extension RequestError {
    /// Why a write found no room. The texts travel between nodes, which recognize such a refusal by them.
    package enum NoRoom: String {
        case tooManyWrites = "too many writes are waiting on this node; slow down"
        case leaderIsFull = "too many writes are waiting on the leader; slow down"
        case tooManyUncommitted = "too many writes wait for a quorum; slow down"
        case tooManyParked = "no leader, and too many writes wait for one"
        case tooManyRequests = "too many requests are in flight already; try again"
        case tooManyUnconfirmed = "too many requests wait until this node has confirmed the permissions; try again"
        case storeIsBehind = "the store is behind with its background work; slow down"
        case leaderIsBehind = "no leader took the write in time"
        case waitedTooLong = "the write waited too long for memory or for earlier writes; try again"
        case behindRefusal = "an earlier write found no room on this node, and none may run behind it; slow down"
    }

    package static func noRoom(_ reason: NoRoom) -> RequestError { .unavailable(reason.rawValue) }

    package var isLackOfRoom: Bool {
        if case .unavailable(let why) = self { NoRoom(rawValue: why) != nil } else { false }
    }
}
