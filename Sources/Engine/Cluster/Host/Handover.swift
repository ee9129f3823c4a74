// Hands all of a node's leaderships over before it stops. The leader brings its best follower up to date and tells
// it to campaign at once (thesis §3.10), so writers wait for one election but no timeout. Proposals that arrive
// meanwhile wait and then go to the new leader. The node then stays until its peers know the new leaders and have the
// answers to what they forwarded: a write that is sent to a node that has stopped has an unknown outcome.
import Raft

final class Handover: HostPart {
    /// The maximum number of concurrent transfers, except near the deadline. Writers wait while an election's votes are
    /// written. If hundreds of groups started together, all would wait for the last one.
    static let transfersMax: Int = 16
    /// The whole handover may take at most this multiple of `patience`.
    static let timeoutFactor: UInt64 = 10

    /// A handover that is under way. Its deadlines are on the host's clock.
    struct Attempt {
        /// Nanoseconds without progress after which the handover is abandoned.
        let patience: UInt64
        /// Progress extends `deadline`, but never beyond `end`.
        var deadline: UInt64
        let end: UInt64
        /// The latest deadline of a proposal that this node accepted before the handover.
        let acceptedBefore: UInt64
        /// The lowest number so far of groups that still need this node. A decrease counts as progress.
        var remaining: Int = .max
        let finished: @Sendable (_ complete: Bool) -> Void
        /// The state of the last stage; nil while groups still need this node.
        var farewell: Farewell?
    }

    /// The last stage, in which the node asks its peers whether they still need it.
    struct Farewell {
        let began: UInt64
        /// When the peers are asked again.
        var next: UInt64 = 0
        var releasedBy: Set<NodeID> = []
    }

    let context: HostContext
    private let groups: GroupTable
    private let liveness: Liveness
    private let leaderships: Leaderships
    private let router: ProposalRouter
    private(set) var attempt: Attempt?

    init(context: HostContext, groups: GroupTable, liveness: Liveness, leaderships: Leaderships, router: ProposalRouter)
    {
        (self.context, self.groups, self.liveness) = (context, groups, liveness)
        (self.leaderships, self.router) = (leaderships, router)
    }

    var isUnderWay: Bool { attempt != nil }

    /// Starts a handover that takes at most `limit` nanoseconds in total.
    func begin(patience: UInt64, within limit: UInt64, finished: @escaping @Sendable (_ complete: Bool) -> Void) {
        attempt?.finished(false)
        attempt = Attempt(
            patience: patience, deadline: now + patience, end: now + limit,
            acceptedBefore: now + settings.requestTimeout, finished: finished)
        advance()
    }

    /// Starts further transfers and checks whether the handover is done. Called in every turn.
    func advance() {
        guard var attempt else { return }
        // A removed node no longer learns who leads.
        let waiting = groups.all.filter { !$0.isHandedOver(mustKnowLeader: !desired.isRemoved) }
        let isRedirected = redirectTransfers(of: waiting)
        // Ignore the limit near the deadline: the running transfers may be waiting for a paused successor.
        transfer(waiting, atOnce: now + attempt.patience / 2 >= attempt.deadline ? .max : Self.transfersMax)
        if waiting.count < attempt.remaining || isRedirected {
            attempt.remaining = min(attempt.remaining, waiting.count)
            attempt.deadline = min(now + attempt.patience, attempt.end)
        }
        var farewell = attempt.farewell ?? Farewell(began: now)
        let isReleased = waiting.isEmpty && bid(&farewell)
        attempt.farewell = waiting.isEmpty ? farewell : nil
        self.attempt = attempt
        let isAnswered = !router.forwarded.contains { [last = attempt.acceptedBefore] in $0.proposal.deadline <= last }
        guard isReleased && isAnswered || now >= attempt.deadline else { return }
        self.attempt = nil
        attempt.finished(waiting.isEmpty && isAnswered)
    }

    /// Starts transfers of the groups that this node leads.
    private func transfer(_ groups: [Group], atOnce limit: Int) {
        var transfers = groups.count(where: \.isTransferring)
        for group in groups where transfers < limit && !group.isTransferring {
            if leaderships.resign(from: group) { transfers += 1 }
        }
    }

    /// Picks another successor where the chosen one has fallen silent. Returns whether it did.
    private func redirectTransfers(of groups: [Group]) -> Bool {
        var isRedirected = false
        for group in groups {
            guard let target = group.core.transferTarget, !liveness.isPunctual(target),
                let other = leaderships.successor(of: group), liveness.isPunctual(other)
            else { continue }
            group.step(.transferLeadership(to: other))
            isRedirected = true
        }
        return isRedirected
    }

    /// Asks the live peers that may still need this node, once a tick. Returns true when none is left.
    private func bid(_ farewell: inout Farewell) -> Bool {
        let needing = Set(liveness.peers.alive).subtracting(farewell.releasedBy)
        if now >= farewell.next {
            farewell.next = now + settings.tickInterval
            for peer in needing.sorted() { liveness.sendEcho(to: peer, isFarewell: true) }
        }
        return needing.isEmpty
    }

    /// Records a peer's answer that it does not need this node. An answer to an earlier farewell does not count.
    func noteRelease(by peer: NodeID, askedAt time: UInt64) {
        if let began = attempt?.farewell?.began, time >= began { attempt?.farewell?.releasedBy.insert(peer) }
    }

    /// Whether this node awaits an answer from a peer, or would forward a write to it.
    func needs(_ peer: NodeID) -> Bool {
        router.forwarded.contains { $0.leader == peer } || groups.all.contains { $0.core.leader == peer }
    }
}
