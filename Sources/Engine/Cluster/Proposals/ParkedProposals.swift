// Proposals that wait for a group, a leader, a connection or a feature level. Parked proposals are newer than their
// group's queued and forwarded ones, and keep their order: a connection's write must never overtake an earlier one that
// is then acknowledged.
import Raft

/// Tells a host whether the users and roles are current and unchanged, on a node that checks permissions.
package protocol UserRights: Sendable {
    /// Changes whenever this node applies a change of users or roles.
    var version: UInt64 { get }
    /// Whether this node has every acknowledged change. If not, it finds out and calls
    /// ``ClusterHost/resumeParked(under:)``.
    func isCurrent() -> Bool
}

final class ParkedProposals: HostPart {
    let context: HostContext
    private let groups: GroupTable
    private let fence: FeatureFence
    private var byGroup: [GroupID: [Proposal]] = [:]
    /// Their bytes are bounded by the ``WriteAccount``.
    private var count: Int = 0
    /// The version of the users when the oldest proposal was parked; nil until a user has made a request. While a
    /// proposal was parked, the node may have been cut off and the right taken away. So the proposal must not go on
    /// before the node knows that the users are still the same.
    private var parkedUnder: (rights: any UserRights, version: UInt64)?

    init(context: HostContext, groups: GroupTable, fence: FeatureFence) {
        (self.context, self.groups, self.fence) = (context, groups, fence)
    }

    var isEmpty: Bool { count == 0 }
    var commandCount: Int { byGroup.values.reduce(0) { $0 + $1.commandCount } }

    private func holds(_ id: GroupID) -> Bool { count > 0 && byGroup[id] != nil }

    // MARK: parking

    /// Parks a proposal that is newer than the group's parked ones, or refuses it if too many wait.
    func append(_ proposal: Proposal, for id: GroupID) {
        noteRights()
        guard hasCapacity(for: proposal, besideCount: 0) else { return }
        byGroup[id, default: []].append(proposal)
        count += 1
    }

    /// Parks those proposals from a group's queue that `mustWait` picks. The ones already parked are newer.
    /// - Parameter mustWait: also learns whether an earlier one of `proposals` has been parked.
    func prepend(_ proposals: [Proposal], for id: GroupID, where mustWait: (Proposal, _ isBehind: Bool) -> Bool) {
        var waiting: [Proposal] = []
        for proposal in proposals where mustWait(proposal, !waiting.isEmpty) {
            guard hasCapacity(for: proposal, besideCount: waiting.count) else { continue }
            waiting.append(proposal)
        }
        guard !waiting.isEmpty else { return }
        noteRights()
        putInFront(waiting, for: id)
    }

    /// Whether one more proposal may wait here; refuses it when it may not.
    private func hasCapacity(for proposal: Proposal, besideCount count: Int) -> Bool {
        guard self.count + count < settings.parkedMax else {
            proposal.answer(.failure(.noRoom(.tooManyParked)))
            return false
        }
        return true
    }

    /// Adds proposals that are older than the group's parked ones.
    private func putInFront(_ proposals: [Proposal], for id: GroupID) {
        guard !proposals.isEmpty else { return }
        byGroup[id, default: []].insert(contentsOf: proposals, at: 0)
        count += proposals.count
    }

    /// Removes and returns a group's parked proposals.
    func drain(of id: GroupID) -> [Proposal] {
        guard let taken = byGroup.removeValue(forKey: id) else { return [] }
        count -= taken.count
        assert(byGroup.isEmpty == (count == 0), "the count follows the parked proposals")
        return taken
    }

    func drainAll() -> [Proposal] { byGroup.keys.sorted().flatMap(drain(of:)) }

    // MARK: going on

    /// Queues parked proposals whose group now has a leader. They go behind the group's queued proposals, which are
    /// older.
    func retry() {
        guard !isEmpty else { return }
        for id in byGroup.keys.sorted() { retry(of: id) }
    }

    /// Retries one group only, because thousands of groups may find a leader at once.
    func retry(of id: GroupID) {
        guard holds(id) else { return }
        let group = groups[id]
        let hasLeader = group?.core.leader != nil
        var waiting = drain(of: id)
        waiting.removeAll {
            expire($0, hasLeader: hasLeader) || fence.refuseIfUnsupported($0) || fence.failIfOverdue($0, in: groups)
        }
        guard let group, hasLeader, mayRelease(&waiting) else { return putInFront(waiting, for: id) }
        let released = passFence(waiting, of: id)
        guard !released.isEmpty else { return }
        for proposal in released { group.proposer.enqueue(proposal) }
        schedule.touch(group)
    }

    /// Fails a parked proposal if it has timed out or must not run, and returns whether it did.
    private func expire(_ proposal: Proposal, hasLeader: Bool) -> Bool {
        let limit =
            proposal.mayForward || hasLeader ? proposal.deadline : min(proposal.deadline, proposal.leaderDeadline)
        guard limit <= now else { return proposal.refuseIfBehindRefusal() }
        if !fence.failIfFenced(proposal) { proposal.answer(.failure(.unavailable("no leader was found in time"))) }
        return true
    }

    // MARK: feature levels

    /// Whether a proposal must wait behind the group's parked proposals. It does not wait for a level that may never be
    /// reached. In that case the earlier fenced commands fail as not written, so that none is applied after it.
    func blocks(_ proposal: Proposal, of id: GroupID) -> Bool {
        guard holds(id), !proposal.isUnordered else { return false }
        if !fence.isFenced(proposal), groups[id]?.core.leader != nil { failFencedForGood(of: id) }
        return holds(id)
    }

    /// Answers the fenced commands of a group whose level may never come.
    private func failFencedForGood(of id: GroupID) {
        guard !inbox.allows(FeatureLevel.supported), let fenced = byGroup[id]?.first(where: fence.isFenced),
            !fence.isLevelComing(fenced.requiredLevel)
        else { return }
        let left = drain(of: id).filter { !fence.failIfFenced($0) }
        putInFront(left, for: id)
    }

    /// Returns the waiting proposals that may proceed, in order. Fails the others or parks them again.
    private func passFence(_ waiting: [Proposal], of id: GroupID) -> [Proposal] {
        guard let first = waiting.firstIndex(where: fence.isFenced) else { return waiting }
        if fence.isLevelComing(waiting[first].requiredLevel) {
            putInFront(Array(waiting[first...]), for: id)
            return Array(waiting[..<first])
        }
        let last = waiting.lastIndex { !fence.isFenced($0) } ?? -1
        putInFront(Array(waiting[(last + 1)...]), for: id)
        return waiting[..<(last + 1)].filter { !fence.failIfFenced($0) }
    }

    // MARK: rights

    /// Retries the parked proposals. From now on they go on only while the rights are current and unchanged.
    func resume(under rights: any UserRights) {
        if parkedUnder == nil { parkedUnder = (rights, rights.version) }
        retry()
    }

    /// The version of the users now; nil until a user has made a request.
    var rightsVersion: UInt64? { parkedUnder?.rights.version }

    /// Whether this node may lack a change of the users.
    func doubtsRights() -> Bool { parkedUnder?.rights.isCurrent() == false }

    static let rightsChanged: RequestError = .unavailable(
        "users or roles were changed while the write waited for a leader; try again")

    /// Call it before a new proposal is parked.
    private func noteRights() {
        if isEmpty, let rights = parkedUnder?.rights { parkedUnder = (rights, rights.version) }
    }

    /// Whether a group's parked proposals may go on. If the users have changed, it refuses all parked proposals: the
    /// host does not know whose they are, and a retry is checked again.
    private func mayRelease(_ waiting: inout [Proposal]) -> Bool {
        guard let (rights, version) = parkedUnder, !waiting.isEmpty else { return true }
        guard rights.isCurrent() else { return false }
        let current = rights.version
        guard current != version else { return true }
        parkedUnder = (rights, current)
        let refused = waiting + drainAll()
        waiting = []
        refused.fail(Self.rightsChanged)
        return true
    }
}
