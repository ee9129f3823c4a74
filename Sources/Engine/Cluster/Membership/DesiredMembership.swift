// The desired membership as far as this node has applied the controller's log, and what follows from it for this node.
import Raft

final class DesiredMembership {
    /// A removed node stops after this time even if groups still list it, unless a partition needs it.
    static let departureTime: UInt64 = 3_000_000_000

    private enum Standing: Equatable {
        case member
        /// The node was removed. It hands its groups over, until this time unless a partition needs it for longer.
        case departing(until: UInt64)
        /// The node is about to stop, and forwards no more writes.
        case departed
    }

    private(set) var declared: ClusterMembership
    /// The target of groups that have a replica on every member.
    private(set) var target: GroupTarget
    private var standing: Standing = .member

    init(founders: [Member]) {
        declared = ClusterMembership(founders: founders)
        target = declared.target
    }

    var isRemoved: Bool { standing != .member }
    var hasDeparted: Bool { standing == .departed }

    /// - Returns: true when `own` has just been removed.
    func declare(_ membership: ClusterMembership, own: NodeID, now: UInt64) -> Bool {
        (declared, target) = (membership, membership.target)
        guard standing == .member, membership.removed.contains(where: { $0.id == own }) else { return false }
        standing = .departing(until: now + Self.departureTime)
        return true
    }

    /// Whether this removed node should stop now. Returns true only once.
    /// - Parameters:
    ///   - isGone: no group lists the node any more.
    ///   - isNeeded: a partition that has a leader still lists it.
    func departs(now: UInt64, isGone: Bool, isNeeded: Bool) -> Bool {
        guard case .departing(let due) = standing, isGone || now >= due && !isNeeded else { return false }
        standing = .departed
        return true
    }
}
