// Proposals that wait for a group, a leader, a connection or a feature level. Parked proposals are newer than their
// group's queued and forwarded ones, and keep their order: a connection's write must never overtake an earlier one that
// is then acknowledged.

/// The parked proposals, in order within each group. The caller enforces the size limit.
struct ParkedProposals {
    private var waiting: [GroupID: [Proposal]] = [:]
    private(set) var count = 0
    private(set) var bytes = 0

    var isEmpty: Bool { count == 0 }
    var commandCount: Int { waiting.values.reduce(0) { $0 + $1.commandCount } }
    /// The groups with parked proposals, sorted.
    var groups: [GroupID] { waiting.keys.sorted() }

    func holds(_ id: GroupID) -> Bool { count > 0 && waiting[id] != nil }

    func proposals(of id: GroupID) -> [Proposal] { waiting[id] ?? [] }

    /// Adds a proposal that is newer than the group's parked ones.
    mutating func append(_ proposal: Proposal, for id: GroupID) {
        waiting[id, default: []].append(proposal)
        count += 1
        bytes += proposal.payload.count
    }

    /// Adds proposals that are older than the group's parked ones.
    mutating func putInFront(_ proposals: [Proposal], for id: GroupID) {
        guard !proposals.isEmpty else { return }
        waiting[id, default: []].insert(contentsOf: proposals, at: 0)
        count += proposals.count
        bytes += proposals.reduce(0) { $0 + $1.payload.count }
    }

    /// Removes and returns a group's parked proposals.
    mutating func take(of id: GroupID) -> [Proposal] {
        guard let taken = waiting.removeValue(forKey: id) else { return [] }
        count -= taken.count
        bytes -= taken.reduce(0) { $0 + $1.payload.count }
        return taken
    }
}
