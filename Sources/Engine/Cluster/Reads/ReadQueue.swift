// Linearizable reads of one group by ReadIndex (Raft thesis §6.4): all reads of one turn share one confirmation; a
// confirmed read waits until the state machine has applied its index. A read that lost its leader asks again under a
// new context, it never adopts an older confirmation (etcd #20418).
import Raft

struct ReadQueue {
    /// The most reads for which an empty queue keeps space. A node may have thousands of queues.
    private static let keptCapacityMax: Int = 16

    private enum Stage: Equatable {
        case waiting
        /// The confirmation was lost; the read goes back in line with the next tick.
        case retrying
        case confirming(context: UInt64)
        case confirmed(index: LogIndex)
    }

    /// Oldest first. A read keeps its place through all stages.
    private var reads: [(request: ReadRequest, stage: Stage)] = []
    /// Whether new reads still need a confirmation request.
    private(set) var hasWaiting: Bool = false
    /// No confirmed read waits for an earlier entry; nil if none is confirmed. It spares most turns the search.
    private var lowestConfirmed: LogIndex?
    private var lastContext: UInt64

    /// - Parameter contextSeed: contexts count up from here. It differs between starts of a node, so that an answer
    ///   from before a restart matches no new read.
    init(contextSeed: UInt64) { lastContext = contextSeed }

    var isEmpty: Bool { reads.isEmpty }
    /// Reads that wait for a confirmation.
    var confirmingCount: Int {
        var count = 0
        for place in reads.indices {
            if case .confirming = reads[place].stage { count += Int(reads[place].request.count) }
        }
        return count
    }

    mutating func append(_ request: consuming ReadRequest) {
        reads.append((request, .waiting))
        hasWaiting = true
    }

    /// Notes that a confirmation is about to be asked for the new reads.
    /// - Parameter byLease: takes only the reads that a lease may answer.
    /// - Returns: the context to ask under and the number of clients' reads; nil if there is no such read.
    mutating func beginConfirming(byLease: Bool = false) -> (context: UInt64, count: UInt64)? {
        var count: UInt64?
        hasWaiting = false
        for place in reads.indices where reads[place].stage == .waiting {
            if byLease, reads[place].request.mode != .lease {
                hasWaiting = true
            } else {
                reads[place].stage = .confirming(context: lastContext + 1)
                count = (count ?? 0) + reads[place].request.count
            }
        }
        guard let count else { return nil }
        lastContext += 1
        return (lastContext, count)
    }

    mutating func confirm(_ read: ReadState) {
        guard move(from: .confirming(context: read.context), to: .confirmed(index: read.index)) else { return }
        lowestConfirmed = min(lowestConfirmed ?? .max, read.index)
    }

    /// Handles a failed confirmation. The reads retry in a later turn, under a new context.
    /// - Returns: the reads that must not retry.
    mutating func drop(context: UInt64) -> [ReadRequest] {
        defer { move(from: .confirming(context: context), to: .retrying) }
        return drain { request, stage in stage == .confirming(context: context) && !request.asksAgain }
    }

    /// Puts reads that lost their leader back in line; called once a tick while a leader is known.
    mutating func retry() {
        if move(from: .retrying, to: .waiting) { hasWaiting = true }
    }

    /// Takes out the confirmed reads whose index is applied. `serve` must not use this queue.
    mutating func drainServable(applied: LogIndex, _ serve: (ReadRequest) -> Void) {
        guard let lowest = lowestConfirmed, lowest <= applied else { return }
        var next: LogIndex?
        reads.removeAll { request, stage in
            guard case .confirmed(let index) = stage else { return false }
            if index <= applied { serve(request) } else { next = min(next ?? .max, index) }
            return index <= applied
        }
        lowestConfirmed = next
    }

    /// Removes and returns the expired reads. Pass `.max` to get all.
    mutating func drainExpired(now: UInt64) -> [ReadRequest] {
        defer { hasWaiting = hasWaiting && reads.contains { $0.stage == .waiting } }
        return drain { request, _ in request.deadline <= now }
    }

    /// Gives back the space that a burst has left.
    mutating func releaseCapacity() {
        if reads.isEmpty, reads.capacity > Self.keptCapacityMax { reads = [] }
    }

    /// - Returns: whether any read was in that stage.
    @discardableResult
    private mutating func move(from old: Stage, to new: Stage) -> Bool {
        var isFound = false
        for place in reads.indices where reads[place].stage == old { (reads[place].stage, isFound) = (new, true) }
        return isFound
    }

    private mutating func drain(where isOut: (ReadRequest, Stage) -> Bool) -> [ReadRequest] {
        guard reads.contains(where: isOut) else { return [] }
        defer { reads.removeAll(where: isOut) }
        return reads.filter(isOut).map(\.request)
    }
}
