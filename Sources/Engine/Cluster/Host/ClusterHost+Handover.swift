// Planned leadership transfers, before shutdown or on request. The leader brings its best follower up to date and tells
// it to campaign at once (thesis §3.10), so writers wait for one election but no timeout. Proposals that arrive
// meanwhile wait and then go to the new leader.
public import Raft

/// The state of a node that hands over its leaderships and finishes its pending writes before it stops.
struct Handover {
    /// The maximum number of concurrent transfers, except near the deadline. Writers wait while an election's votes are
    /// written. If hundreds of groups started together, all would wait for the last one.
    static let transfersMax = 16
    /// The whole handover may take at most this multiple of `patience`.
    static let patienceFactor: UInt64 = 10

    /// Nanoseconds without progress after which the handover is abandoned.
    var patience: UInt64
    /// On the host's clock.
    var deadline: UInt64
    /// The final deadline on the host's clock. Progress does not extend it.
    var end: UInt64
    /// Groups that still need the node.
    var remaining = Int.max
    var finished: @Sendable (_ complete: Bool) -> Void
}

extension ClusterHost {
    /// Transfers this node's leaderships to other voters, a few at a time. Call it on the host's thread.
    /// - Parameters:
    ///   - patience: nanoseconds without progress before giving up. The total limit is ten times as long.
    ///   - finished: called at most once: with true when all groups with other voters are handed over and no entry
    ///     proposed here awaits its answer, with false on giving up. Not called if the host stops meanwhile.
    public func handOver(patience: UInt64, finished: @escaping @Sendable (_ complete: Bool) -> Void) {
        handOver(patience: patience, within: Handover.patienceFactor * patience, finished: finished)
    }

    /// Starts a handover that takes at most `limit` nanoseconds in total.
    func handOver(patience: UInt64, within limit: UInt64, finished: @escaping @Sendable (_ complete: Bool) -> Void) {
        guard failure == nil else { return finished(false) }
        handover?.finished(false)
        handover = Handover(patience: patience, deadline: now + patience, end: now + limit, finished: finished)
        continueHandover()
    }

    /// Starts further transfers and checks whether the handover is done. Called in every turn.
    func continueHandover() {
        guard var handover else { return }
        // A removed node no longer learns who leads.
        let waiting = groups.filter { !$0.isHandedOver(mustKnowLeader: !membership.isDeparting) }
        var transfers = waiting.count(where: \.isTransferring)
        for group in waiting where group.core.role == .leader && !group.isTransferring {
            // Ignore the limit near the deadline: the running transfers may be waiting for a paused successor.
            guard transfers < Handover.transfersMax || now + handover.patience / 2 >= handover.deadline else { break }
            guard let successor = successor(of: group) else { continue }
            group.step(.transferLeadership(to: successor))
            transfers += 1
        }
        if waiting.count < handover.remaining {
            handover.remaining = waiting.count
            handover.deadline = min(now + handover.patience, handover.end)
        }
        self.handover = handover
        guard waiting.isEmpty || now >= handover.deadline else { return }
        self.handover = nil
        handover.finished(waiting.isEmpty)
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

    /// Handles a transfer request that another node passed on.
    func accept(_ request: TransferRequest) {
        guard let group = group(request.group), group.core.role == .leader else { return }
        group.step(.transferLeadership(to: request.target))
    }
}
