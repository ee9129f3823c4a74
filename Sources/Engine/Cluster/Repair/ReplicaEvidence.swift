// What a running replica knows about its own files, and about the peers that want to give up theirs. Files that no
// pass of the scrub has read are unknown, and never count as whole.
import Raft

struct ReplicaEvidence {
    /// Nanoseconds after its last request for which a peer counts as troubled.
    static let requestLifetime: UInt64 = 3_000_000_000

    private struct Asker {
        let peer: NodeID
        let ticket: UInt64
        let firstAsked: UInt64
        var lastAsked: UInt64
    }

    /// When the newest pass began that found the files whole.
    private var wholeSince: UInt64?
    /// A pass that began before this time proves nothing, because a read has failed since.
    private var doubtedAt: UInt64 = 0
    /// The latest time before which a pass that somebody waits for must not have begun.
    private(set) var neededSince: UInt64 = 0
    /// The time before which no further pass is queued; `.max` while one is queued or runs.
    private(set) var nextCheck: UInt64 = 0
    /// Whether the last pass has found altered or missing files. Any other failure may pass.
    private(set) var hasWrongBytes: Bool = false
    /// When a read for a client or a peer last failed.
    private(set) var lastFailedRead: UInt64 = 0
    private var askers: [Asker] = []
    private var reservation: (peer: NodeID, until: UInt64)?

    // MARK: own files

    /// Whether a pass that began at `time` or later has found the files whole, and no read has failed since.
    func isWhole(since time: UInt64) -> Bool { wholeSince.map { $0 >= max(time, doubtedAt) } ?? false }

    mutating func noteWhole(since began: UInt64) { wholeSince = max(began, wholeSince ?? 0) }

    mutating func doubt(now: UInt64) { (wholeSince, doubtedAt) = (nil, now) }

    mutating func noteFailedRead(now: UInt64) { lastFailedRead = now }

    mutating func note(hasWrongBytes: Bool) { self.hasWrongBytes = hasWrongBytes }

    mutating func noteNeed(ofPassSince time: UInt64) { neededSince = max(neededSince, time) }

    mutating func beginCheck() { nextCheck = .max }

    mutating func endCheck(restingUntil time: UInt64) { nextCheck = time }

    // MARK: peers

    /// Records a request, and returns when this node first heard of that trouble.
    mutating func noteRequest(of peer: NodeID, ticket: UInt64, now: UInt64) -> UInt64 {
        askers.removeAll { now > $0.lastAsked + Self.requestLifetime || $0.peer == peer && $0.ticket != ticket }
        guard let place = askers.firstIndex(where: { $0.peer == peer }) else {
            askers.append(Asker(peer: peer, ticket: ticket, firstAsked: now, lastAsked: now))
            return now
        }
        askers[place].lastAsked = now
        return askers[place].firstAsked
    }

    /// Whether a peer wants to give up its files, and so should not lead.
    func isTroubled(_ peer: NodeID, now: UInt64) -> Bool {
        askers.contains { $0.peer == peer && now <= $0.lastAsked + Self.requestLifetime }
    }

    /// Reserves the permission for a peer, unless another one holds it.
    mutating func reserve(for peer: NodeID, now: UInt64, until end: UInt64) -> Bool {
        if let reservation, reservation.peer != peer, now < reservation.until { return false }
        reservation = (peer, end)
        return true
    }
}
