// Linearizable reads of one group by ReadIndex (Raft thesis §6.4): all reads of one turn share one confirmation; a
// confirmed read waits until the state machine has applied its index. A read that lost its leader asks again under a
// new context, it never adopts an older confirmation (etcd #20418).
import Raft

struct ReadQueue {
    private var waiting: [ReadRequest] = []
    /// Reads whose confirmation was lost; they go back in line with the next tick.
    private var retrying: [ReadRequest] = []
    private var confirming: [(context: UInt64, requests: [ReadRequest])] = []
    private var confirmed: [(index: LogIndex, requests: [ReadRequest])] = []
    private var lastContext: UInt64

    /// - Parameter contextSeed: contexts count up from here. It differs between starts of a node, so that an answer
    ///   from before a restart matches no new read.
    init(contextSeed: UInt64) { lastContext = contextSeed }

    /// Whether new reads still need a confirmation request.
    var hasWaiting: Bool { !waiting.isEmpty }
    var isEmpty: Bool { waiting.isEmpty && retrying.isEmpty && confirming.isEmpty && confirmed.isEmpty }
    /// Reads that wait for a confirmation.
    var confirmingCount: Int { confirming.lazy.flatMap(\.requests).reduce(0) { $0 + Int($1.count) } }

    mutating func append(_ request: ReadRequest) { waiting.append(request) }

    /// Removes the new reads and splits them into those that the lease can answer and those that need a quorum.
    mutating func drain(holdsLease: Bool) -> (byLease: [ReadRequest], byQuorum: [ReadRequest]) {
        guard !waiting.isEmpty else { return ([], []) }
        defer { waiting = [] }
        guard holdsLease else { return ([], waiting) }
        return (waiting.filter { $0.mode == .lease }, waiting.filter { $0.mode != .lease })
    }

    /// Notes reads for which a confirmation is about to be asked. Returns the context to ask under.
    mutating func beginConfirming(_ requests: [ReadRequest]) -> UInt64 {
        lastContext += 1
        confirming.append((lastContext, requests))
        return lastContext
    }

    mutating func confirm(_ read: ReadState) {
        guard let position = confirming.firstIndex(where: { $0.context == read.context }) else { return }
        confirmed.append((read.index, confirming.remove(at: position).requests))
    }

    /// Handles a failed confirmation. The reads retry in a later turn, under a new context.
    /// - Returns: the reads that must not retry.
    mutating func drop(context: UInt64) -> [ReadRequest] {
        guard let position = confirming.firstIndex(where: { $0.context == context }) else { return [] }
        let requests = confirming.remove(at: position).requests
        retrying.append(contentsOf: requests.lazy.filter(\.asksAgain))
        return requests.filter { !$0.asksAgain }
    }

    /// Puts reads that lost their leader back in line; called once a tick while a leader is known.
    mutating func retry() {
        guard !retrying.isEmpty else { return }
        waiting.append(contentsOf: retrying)
        retrying = []
    }

    /// Takes out the confirmed reads whose index is applied.
    mutating func drainServable(applied: LogIndex) -> [ReadRequest] {
        guard confirmed.contains(where: { $0.index <= applied }) else { return [] }
        defer { confirmed.removeAll { $0.index <= applied } }
        return confirmed.filter { $0.index <= applied }.flatMap(\.requests)
    }

    /// Removes and returns the expired reads. Pass `.max` to get all.
    mutating func drainExpired(now: UInt64) -> [ReadRequest] {
        var expired: [ReadRequest] = []
        func drain(_ requests: inout [ReadRequest]) {
            guard requests.contains(where: { $0.deadline <= now }) else { return }
            expired += requests.filter { $0.deadline <= now }
            requests.removeAll { $0.deadline <= now }
        }
        drain(&waiting)
        drain(&retrying)
        for position in confirming.indices { drain(&confirming[position].requests) }
        confirming.removeAll { $0.requests.isEmpty }
        for position in confirmed.indices { drain(&confirmed[position].requests) }
        confirmed.removeAll { $0.requests.isEmpty }
        return expired
    }
}
