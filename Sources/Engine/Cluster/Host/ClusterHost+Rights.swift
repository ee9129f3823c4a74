// A proposal was allowed by the users that the node knew when it arrived. While it was parked, the node may have been
// cut off and the right taken away. It must never go on before the node knows that the users are still the same.

/// What a host needs to know about the users of a node that checks permissions.
package protocol UserRights: Sendable {
    /// Changes whenever this node applies a change of users or roles.
    var version: UInt64 { get }
    /// Whether this node has every acknowledged change. If not, it finds out and calls
    /// ``ClusterHost/resumeParked(under:)``.
    func isCurrent() -> Bool
}

extension ClusterHost {
    /// Retries the parked proposals. From now on they go on only while the rights are current and unchanged.
    package func resumeParked(under rights: any UserRights) {
        if parkedUnder == nil { parkedUnder = (rights, rights.version) }
        retryParked()
    }

    /// Call it before a new proposal is parked.
    func noteRights() {
        if parked.isEmpty, let rights = parkedUnder?.rights { parkedUnder = (rights, rights.version) }
    }

    /// Whether a group's parked proposals may go on. If the users have changed, it refuses all parked proposals: the
    /// host does not know whose they are, and a retry is checked again.
    func mayRelease(_ waiting: inout [Proposal]) -> Bool {
        guard let (rights, version) = parkedUnder, !waiting.isEmpty else { return true }
        guard rights.isCurrent() else { return false }
        let current = rights.version
        guard current != version else { return true }
        parkedUnder = (rights, current)
        let refused = waiting + parked.groups.flatMap { parked.take(of: $0) }
        waiting = []
        refused.fail(.unavailable("users or roles were changed while the write waited for a leader; try again"))
        return true
    }
}
