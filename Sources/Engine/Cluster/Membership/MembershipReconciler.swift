// Holds the desired membership and times this node's steps towards it. Leaders reconcile their groups, a moved node
// reports its address, and a removed node hands over and stops.
import Raft

struct MembershipReconciler {
    /// Nanoseconds between checks of the groups: while reconciling, and once all have reached their targets.
    static let interval: UInt64 = 50_000_000
    static let settledInterval: UInt64 = 1_000_000_000
    /// How long the controller group keeps a removed node, so that the node learns of its removal.
    static let farewellTime: UInt64 = 1_000_000_000
    /// A removed node stops after this time even if groups still list it, unless a partition needs it.
    static let departureTime: UInt64 = 3_000_000_000
    /// How long a removed node then waits for the answers to the writes that it has forwarded.
    static let lastAnswersTime: UInt64 = 1_000_000_000
    /// The retry interval for reporting a new address or reached targets to the controller.
    static let recordInterval: UInt64 = 500_000_000
    /// The most partitions per leader whose new replicas catch up at the same time.
    static let fillingMax = 4
    /// How long a node leads a partition before it yields to the preferred leader.
    static let preferredLeaderDelay: UInt64 = 10_000_000_000
    /// How long a group stays at its target before old replicas are deleted, so that all members learn of the change.
    static let settledTime: UInt64 = 1_000_000_000
    /// The most transfers to preferred leaders per check.
    static let yieldsMax = 8

    /// The desired membership, as far as this node has applied the controller's log.
    private(set) var declared: ClusterMembership
    /// The target of groups that have a replica on every member.
    private(set) var target: GroupTarget
    private var nextLook: UInt64 = 0
    private var removalsDue: UInt64 = 0
    /// When this removed node stops; `.max` once `departs` has returned true.
    private var departureDue: UInt64?
    private var nextMove: UInt64 = 0
    private var nextReport: UInt64 = 0

    init(founders: [Member]) {
        declared = ClusterMembership(founders: founders)
        target = declared.target
    }

    /// This node was removed from the cluster.
    var isDeparting: Bool { departureDue != nil }

    /// This removed node is about to stop, and forwards no more writes.
    var hasDeparted: Bool { departureDue == .max }

    /// - Returns: true when `own` has just been removed.
    mutating func declare(_ membership: ClusterMembership, own: NodeID, now: UInt64) -> Bool {
        declared = membership
        target = membership.target
        removalsDue = now + Self.farewellTime
        nextLook = now
        guard membership.removed.contains(where: { $0.id == own }), departureDue == nil else { return false }
        departureDue = now + Self.departureTime
        return true
    }

    /// Whether the groups are to be looked at now.
    mutating func isDue(now: UInt64) -> Bool {
        guard now >= nextLook else { return false }
        nextLook = now + Self.interval
        return true
    }

    /// Schedules a check soon, because a group has a new target or is now led here.
    mutating func noteChange(now: UInt64) { nextLook = min(nextLook, now + Self.interval) }

    /// Slows the checks down, because every group that this node leads has reached its target.
    mutating func noteSettled(now: UInt64) { nextLook = now + Self.settledInterval }

    /// Whether a group may let removed members go.
    func mayRemove(from group: GroupID, now: UInt64) -> Bool { group != .controller || now >= removalsDue }

    /// Whether this removed node should stop now. Returns true only once.
    /// - Parameters:
    ///   - isGone: no group lists the node any more.
    ///   - isNeeded: a partition that has a leader still lists it.
    mutating func departs(now: UInt64, isGone: Bool, isNeeded: Bool) -> Bool {
        guard let due = departureDue, due != .max, isGone || now >= due && !isNeeded else { return false }
        departureDue = .max
        return true
    }

    /// Whether this node should now report that its address differs from the recorded one.
    func mustMove(_ own: Member, now: UInt64) -> Bool {
        guard now >= nextMove, let recorded = declared.member(own.id)?.member, recorded.address != own.address,
            recorded.incarnation == own.incarnation
        else { return false }
        return true
    }

    mutating func noteMove(now: UInt64) { nextMove = now + Self.recordInterval }

    /// Whether the controller may be told (again) of groups that have reached their targets.
    mutating func mayReport(now: UInt64) -> Bool {
        guard now >= nextReport else { return false }
        nextReport = now + Self.recordInterval
        return true
    }
}
