// Routes reads to their groups. A follower answers a bounded-staleness read from its own state if its last contact with
// the leader is recent enough.
import Raft

extension ClusterHost {
    func accept(_ request: ReadRequest, for id: GroupID) {
        guard let group = group(id) else {
            let error = outages.outage(of: id)?.error ?? .unavailable("the group is not on this node yet")
            return request.completion(.failure(error))
        }
        if case .heard(let bound) = request.mode, group.core.role != .leader {
            return serve(request, stalenessBound: bound, by: group)
        }
        if lacksEntries(group) {
            return request.completion(.failure(.notLeader(leader: member(group.core.leader)?.memberAddress)))
        }
        group.reads.append(request)
        schedule.touch(group)
    }

    /// Serves a bounded-staleness read. A sleeping group is equal on all members while the leader's node lives, so
    /// contact with that node is enough.
    private func serve(_ request: ReadRequest, stalenessBound bound: UInt64, by group: Group) {
        group.contact.update(applied: group.applier.applied)
        var last = group.contact.last
        // A pause resets every peer's last contact, so only later contact counts.
        if group.core.isAsleep, let contact = peers.lastContact(of: group.core.leader), contact > stalls.pauseEnd {
            last = max(last, contact)
        }
        let isReceiving = group.snapshots?.receiver.isReceiving == true
        guard group.core.leader != nil, !isReceiving, last > 0, now - min(last, now) <= bound else {
            let limit = bound / 1_000_000
            let why = "this node has not heard its leader within \(limit) ms; ask another node or allow more staleness"
            return request.completion(.failure(.unavailable(why)))
        }
        group.afterEarlyAnswers { request.completion(.success(())) }
    }

    /// Calls `body` once the store of keys shows the writes that this node has answered, or else at their deadline.
    package func afterEarlyAnswers(_ body: @escaping @Sendable () -> Void) {
        if let group = group(.keyValue) { group.afterEarlyAnswers(body) } else { body() }
    }
}
