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
            // A pause resets every peer's last contact, so only later contact counts.
            let last = peers.lastContact(of: group.core.leader) ?? 0
            let contact = last > stalls.pauseEnd ? last : 0
            return group.reads.serve(request, stalenessBound: bound, nodeContact: contact, in: group)
        }
        if lacksEntries(group) {
            return request.completion(.failure(.notLeader(leader: member(group.core.leader)?.memberAddress)))
        }
        group.reads.append(request)
        schedule.touch(group)
    }

    /// Calls `body` once the store of keys shows the writes that this node has answered, or else at their deadline.
    package func afterEarlyAnswers(_ body: @escaping @Sendable () -> Void) {
        if let group = group(.keyValue) { group.reads.afterEarlyAnswers(in: group, body) } else { body() }
    }
}
