// Planned leadership transfers, before shutdown or on request. The leader brings its best follower up to date and tells
// it to campaign at once (thesis §3.10), so writers wait for one election but no timeout. Proposals that arrive
// meanwhile wait and then go to the new leader. The node then stays until its peers know the new leaders and have the
// answers to what they forwarded: a write that is sent to a node that has stopped has an unknown outcome.
public import Raft

/// The state of a node that hands over its leaderships and finishes its pending writes before it stops.
struct Handover {
    /// The maximum number of concurrent transfers, except near the deadline. Writers wait while an election's votes are
    /// written. If hundreds of groups started together, all would wait for the last one.
    static let transfersMax = 16
    /// The whole handover may take at most this multiple of `patience`.
    static let timeoutFactor: UInt64 = 10

    /// Nanoseconds without progress after which the handover is abandoned.
    var patience: UInt64
    /// On the host's clock.
    var deadline: UInt64
    /// The final deadline on the host's clock. Progress does not extend it.
    var end: UInt64
    /// The latest deadline of a proposal that this node accepted before the handover.
    var acceptedBefore: UInt64
    /// Groups that still need the node.
    var remaining = Int.max
    var finished: @Sendable (_ complete: Bool) -> Void
    /// Nil while groups need the node.
    var farewell: Farewell?

    /// Asks the peers whether they still need the node.
    struct Farewell {
        let began: UInt64
        /// When the peers are asked again.
        var next: UInt64 = 0
        var releasedBy: Set<NodeID> = []
    }

    /// A peer says that it no longer needs the node.
    mutating func noteRelease(by peer: NodeID, askedAt time: UInt64) {
        if let began = farewell?.began, time >= began { farewell?.releasedBy.insert(peer) }
    }
}

extension ClusterHost {
    /// Transfers this node's leaderships to other voters, a few at a time. Call it on the host's thread.
    /// - Parameters:
    ///   - patience: nanoseconds without progress before giving up. The total limit is ten times as long.
    ///   - finished: called at most once: with true when all groups with other voters are handed over and no entry
    ///     proposed here awaits its answer, with false on giving up. Not called if the host stops meanwhile.
    ///     Before that, peers get up to `patience` to learn of the new leaders.
    public func handOver(patience: UInt64, finished: @escaping @Sendable (_ complete: Bool) -> Void) {
        handOver(patience: patience, within: Handover.timeoutFactor * patience, finished: finished)
    }

    /// Starts a handover that takes at most `limit` nanoseconds in total.
    func handOver(patience: UInt64, within limit: UInt64, finished: @escaping @Sendable (_ complete: Bool) -> Void) {
        guard failure == nil else { return finished(false) }
        handover?.finished(false)
        handover = Handover(
            patience: patience, deadline: now + patience, end: now + limit,
            acceptedBefore: now + settings.requestTimeout, finished: finished)
        continueHandover()
    }

    /// Starts further transfers and checks whether the handover is done. Called in every turn.
    func continueHandover() {
        guard var handover else { return }
        // A removed node no longer learns who leads.
        let waiting = groups.filter { !$0.isHandedOver(mustKnowLeader: !membership.isDeparting) }
        let isRedirected = redirectTransfers(of: waiting)
        // Ignore the limit near the deadline: the running transfers may be waiting for a paused successor.
        transfer(waiting, atOnce: now + handover.patience / 2 >= handover.deadline ? .max : Handover.transfersMax)
        if waiting.count < handover.remaining || isRedirected {
            handover.remaining = min(handover.remaining, waiting.count)
            handover.deadline = min(now + handover.patience, handover.end)
        }
        var farewell = handover.farewell ?? Handover.Farewell(began: now)
        let isReleased = waiting.isEmpty && bid(&farewell)
        handover.farewell = waiting.isEmpty ? farewell : nil
        self.handover = handover
        let isAnswered = !forwarded.contains { [last = handover.acceptedBefore] in $0.proposal.deadline <= last }
        guard isReleased && isAnswered || now >= handover.deadline else { return }
        self.handover = nil
        handover.finished(waiting.isEmpty && isAnswered)
    }

    /// Starts transfers of the groups that this node leads.
    private func transfer(_ groups: [Group], atOnce limit: Int) {
        var transfers = groups.count(where: \.isTransferring)
        for group in groups where group.core.role == .leader && !group.isTransferring {
            guard transfers < limit else { break }
            guard let successor = successor(of: group) else { continue }
            group.step(.transferLeadership(to: successor))
            transfers += 1
        }
    }

    /// Picks another successor where the chosen one has fallen silent. Returns whether it did.
    private func redirectTransfers(of groups: [Group]) -> Bool {
        var isRedirected = false
        for group in groups {
            guard let target = group.core.transferTarget, !isPunctual(target), let other = successor(of: group),
                isPunctual(other)
            else { continue }
            group.step(.transferLeadership(to: other))
            isRedirected = true
        }
        return isRedirected
    }

    /// Asks the live peers that may still need this node, once a tick. Returns true when none is left.
    private func bid(_ farewell: inout Handover.Farewell) -> Bool {
        let needing = Set(peers.alive).subtracting(farewell.releasedBy)
        if now >= farewell.next {
            farewell.next = now + settings.tickInterval
            for peer in needing.sorted() { sendEcho(to: peer, isFarewell: true) }
        }
        return needing.isEmpty
    }

    /// Whether this node awaits an answer from a peer, or would forward a write to it.
    func needs(_ peer: NodeID) -> Bool {
        forwarded.contains { $0.leader == peer } || groups.contains { $0.core.leader == peer }
    }

    /// Transfers leadership of one group, or of all if `id` is nil, to `target`. Remote leaders receive a request.
    /// - Returns: the number of transfers started or requested. Groups that `target` already leads don't count.
    public func requestTransfer(of id: GroupID?, to target: NodeID) -> Int {
        var count = 0
        for group in groups where id == nil || group.id == id {
            guard let leader = group.core.leader, leader != target, group.core.voters.contains(target) else { continue }
            if leader == member.id {
                group.step(.transferLeadership(to: target))
            } else {
                outbox.add(TransferRequest(group: group.id, target: target), to: leader)
            }
            count += 1
        }
        return count
    }

    /// The same for groups without a replica on this node, of which `target` has one.
    package func requestTransfers(ofRemote ids: [GroupID], to target: NodeID) -> Int {
        var count = 0
        for id in ids {
            guard let leader = leaderOf(id), leader != target, leader != member.id else { continue }
            outbox.add(TransferRequest(group: id, target: target), to: leader)
            count += 1
        }
        return count
    }

    /// Handles a transfer request that another node passed on.
    func accept(_ request: TransferRequest) {
        guard let group = group(request.group), group.core.role == .leader else { return }
        group.step(.transferLeadership(to: request.target))
    }
}
