// The proposals that this node has sent to leaders and that are not answered yet. One is sent again only if the
// receiver returned it, or if its ``ForwardSession`` shows that it was not applied. Those of one group keep their order
// when the leader changes; see ``ForwardOrder``.
import Raft

/// A proposal that was sent to a leader.
struct SentProposal {
    fileprivate(set) var request: UInt64
    let leader: NodeID
    let group: GroupID
    let proposal: Proposal
    /// The position among the group's proposals sent to this leader.
    fileprivate var position: UInt64
    /// The time at which this node noticed that `leader` has a successor.
    fileprivate var replacedAt: UInt64?
    /// Nil unless this node's session can settle it. Without one, a lost answer means "unknown".
    fileprivate(set) var inSession: InSession?

    struct InSession {
        /// The time from which a missing answer counts as lost.
        let doubtTime: UInt64
        /// See ``ParkedProposals/rightsVersion``.
        let rightsVersion: UInt64?
    }
}

/// A leader's answer that waits until this node has applied the write.
struct HeldAnswer {
    let group: GroupID
    /// When the answer is sent although this node has not applied the write; stale reads of keys here then wait for the
    /// write. It is halfway to the proposal's timeout, so that a known outcome never becomes an unknown one.
    let deadline: UInt64
    private let proposal: Proposal
    private let result: ForwardedResult

    init(_ result: ForwardedResult, to sent: SentProposal, now: UInt64) {
        (group, proposal, self.result) = (sent.group, sent.proposal, result)
        deadline = now + (sent.proposal.deadline - min(sent.proposal.deadline, now)) / 2
    }

    var applied: LogIndex { result.applied }

    func deliver(timedBy timer: (any WriteTimer)?) {
        if let timer, proposal.arrival > 0, case .success = result.result {
            let nanoseconds = max(timer.now(), proposal.arrival) - proposal.arrival
            timer.record(.forward, of: .keys, nanoseconds: nanoseconds, writes: proposal.commandCount)
        }
        if let each = result.each { proposal.answer(each: each) } else { proposal.answer(result.result) }
    }
}

struct ForwardedProposals {
    private var sent: [SentProposal] = []
    /// The proposals of held answers still count against the bound on waiting writes.
    private var held: [HeldAnswer] = []
    /// The ordering state of each group with unanswered proposals.
    private var orders: [GroupID: ForwardOrder] = [:]
    private var lastRequest: UInt64
    /// See ``SessionHeader/id``.
    let sessionID: UInt64

    /// - Parameter seed: request numbers count up from here; differs between starts of a node.
    init(seed: UInt64) { (lastRequest, sessionID) = (seed, seed) }

    var isEmpty: Bool { sent.isEmpty && held.isEmpty }
    var holdsAnswers: Bool { !held.isEmpty }
    var count: Int { sent.count }
    var commandCount: Int { sent.reduce(0) { $0 + $1.proposal.commandCount } }

    /// The bytes of the group's proposals that their leader has not answered.
    func byteCount(of group: GroupID) -> Int {
        sent.indices.reduce(0) { $0 + (sent[$1].group == group ? sent[$1].proposal.countedBytes : 0) }
    }

    func contains(where isMeant: (SentProposal) -> Bool) -> Bool { sent.contains(where: isMeant) }

    /// The oldest proposal that is open in this node's session.
    var oldestInSession: (leader: NodeID, doubtTime: UInt64)? {
        for place in sent.indices {
            if let inSession = sent[place].inSession { return (sent[place].leader, inSession.doubtTime) }
        }
        return nil
    }

    func firstOpenRequest(of group: GroupID) -> UInt64? {
        sent.indices.first { sent[$0].group == group }.map { sent[$0].request }
    }

    func isInSession(request: UInt64) -> Bool {
        sent.indices.contains { sent[$0].request == request && sent[$0].inSession != nil }
    }

    /// From now on, only the leader can answer the open proposals.
    mutating func leaveSession() { for place in sent.indices { sent[place].inSession = nil } }

    mutating func nextRequest() -> UInt64 {
        lastRequest &+= 1
        return lastRequest
    }

    /// Notes a proposal that goes to a leader. Returns the number of the request.
    mutating func add(
        _ proposal: Proposal, of group: GroupID, to leader: NodeID, inSession: SentProposal.InSession? = nil
    ) -> UInt64 {
        assert(proposal.addressee != nil || !mustKeepOrder(group, leader: leader), "no write overtakes an earlier one")
        let request = nextRequest()
        let position = proposal.addressee == nil ? orders[group, default: ForwardOrder(to: leader)].send() : 0
        sent.append(
            SentProposal(
                request: request, leader: leader, group: group, proposal: proposal, position: position,
                inSession: inSession))
        return request
    }

    /// Removes the proposal that a leader has answered; nil if it is unknown or was given up.
    mutating func remove(request: UInt64) -> SentProposal? {
        sent.firstIndex { $0.request == request }.map { sent.remove(at: $0) }
    }

    mutating func drain(where isLost: (SentProposal) -> Bool) -> [SentProposal] {
        guard sent.contains(where: isLost) else { return [] }
        defer { sent.removeAll(where: isLost) }
        return sent.filter(isLost)
    }

    /// Removes and returns the proposals whose leader was replaced and is overdue. A paused or partitioned leader keeps
    /// its connection open but does not answer. Proposals in the session stay, because the log will settle them.
    mutating func drainReplaced(
        now: UInt64, isOverdue: (NodeID, _ replacedAt: UInt64) -> Bool, leaderOf: (GroupID) -> NodeID?
    ) -> [SentProposal] {
        for position in sent.indices {
            let leader = leaderOf(sent[position].group)
            let isReplaced = leader != nil && leader != sent[position].leader && sent[position].inSession == nil
            sent[position].replacedAt = isReplaced ? sent[position].replacedAt ?? now : nil
        }
        return drain { sent in sent.replacedAt.map { isOverdue(sent.leader, $0) } ?? false }
    }

    mutating func hold(_ answer: HeldAnswer) { held.append(answer) }

    mutating func drainHeld(where isDue: (HeldAnswer) -> Bool) -> [HeldAnswer] {
        var due: [HeldAnswer] = []
        held.removeAll { answer in
            guard isDue(answer) else { return false }
            due.append(answer)
            return true
        }
        return due
    }

    // MARK: order

    /// Whether a group's proposals must wait until earlier forwarded ones are answered.
    func mustKeepOrder(_ group: GroupID, leader: NodeID?) -> Bool {
        guard let order = orders[group] else { return false }
        if order.hasReturned { return true }
        return leader != nil && leader != order.leader
    }

    /// Records a proposal's final answer. After the group's last answer, yields the proposals that the leader returned.
    mutating func end(
        _ forwarded: SentProposal, isDone: Bool
    ) -> (again: [Proposal], tooLate: [Proposal])? {
        guard forwarded.proposal.addressee == nil else { return nil }
        orders[forwarded.group]?.end(forwarded.position, isDone: isDone)
        return release(forwarded.group)
    }

    /// Keeps a proposal that the receiver returned, until the others are answered.
    mutating func takeBack(_ forwarded: SentProposal) -> (again: [Proposal], tooLate: [Proposal])? {
        orders[forwarded.group]?.takeBack(forwarded.position, forwarded.proposal)
        return release(forwarded.group)
    }

    private mutating func release(_ group: GroupID) -> (again: [Proposal], tooLate: [Proposal])? {
        guard let order = orders[group], order.isAnswered else { return nil }
        orders[group] = nil
        return order.drain()
    }

    /// Removes all returned proposals at shutdown.
    mutating func drainReturned() -> [Proposal] {
        defer { orders = [:] }
        return orders.values.flatMap { order in
            let (again, tooLate) = order.drain()
            return again + tooLate
        }
    }
}
