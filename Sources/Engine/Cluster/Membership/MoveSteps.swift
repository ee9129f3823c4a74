// The steps of moves that a leader has in flight. Each costs several syncs on each replica of its partition. A new step
// begins only when an earlier one has ended, so a slow disk slows the moves and never builds a queue before clients.
import Raft

struct MoveSteps {
    /// Each kind has its own bound, so that thousands of transfers delay no copy.
    enum Kind { case addition, change, transfer }

    /// The most steps of one kind; fewer while the node waits for processors.
    static let countMax: Int = 8
    static let countMaxWhenShort: Int = 2
    /// Nanoseconds after which a step no longer counts, as its group may be unable to commit.
    static let stepTime: UInt64 = 1_000_000_000
    /// The moves that a node begins in a second while it gives way to its clients, after a first few. A move costs tens
    /// of milliseconds of processor time however small its partition is, which no rate of bytes can bound.
    static let yieldingAdditionsPerSecond: Double = 2
    static let yieldingAdditionsMax: Double = 8
    /// The transfers that a node begins in each second while it waits for processors, at any rate. They come together,
    /// because each makes Kafka's clients ask for the leaders of the whole topic.
    static let transfersWhenShort: Int = 4
    /// Nanoseconds in which a change of members commits on a cluster that is not overloaded. It takes the way of a
    /// client's write. After a slower one, no move and no transfer begins for ten times the excess, up to `pauseMax`.
    static let calmTime: UInt64 = 100_000_000
    static let pauseMax: UInt64 = 2_000_000_000

    private var steps: [(group: GroupID, kind: Kind, since: UInt64, newcomer: NodeID?)] = []
    private var limit: Int = countMax
    /// The additions that may begin while the node gives way, as of `refreshedAt`.
    private var additions: Double = yieldingAdditionsMax
    private var refreshedAt: UInt64 = 0
    private var givesWay: Bool = false
    /// The transfers that may still begin in this second.
    private var transfers: Int = .max
    private var pauseEnd: UInt64 = 0

    /// Whether no step is in flight, and none waits for a time.
    var isIdle: Bool { steps.isEmpty && refreshedAt >= pauseEnd && transfers > 0 }

    /// The nodes that are being added, once for each partition.
    var newcomers: [NodeID] { steps.compactMap(\.newcomer) }

    func admits(_ kind: Kind) -> Bool {
        guard kind == .change || refreshedAt >= pauseEnd, kind != .transfer || transfers > 0 else { return false }
        return steps.count { $0.kind == kind } < limit && (kind != .addition || !givesWay || additions >= 1)
    }

    /// Forgets the steps that have ended.
    /// - Parameter isShort: the node waits for processors. Moves then give way, unless an operator has set their rate.
    mutating func refresh(_ groups: GroupTable, isShort: Bool) {
        limit = isShort ? Self.countMaxWhenShort : Self.countMax
        givesWay = isShort && groups.context.copyPace.throttle == nil
        if groups.now / 1_000_000_000 != refreshedAt / 1_000_000_000 { transfers = .max }
        if isShort { transfers = min(transfers, Self.transfersWhenShort) }
        let seconds = Double(groups.now - exchange(&refreshedAt, with: groups.now)) / 1e9
        additions = min(additions + seconds * Self.yieldingAdditionsPerSecond, Self.yieldingAdditionsMax)
        var slowest: UInt64 = 0
        steps.removeAll { step in
            guard let group = groups[step.group] else { return true }
            let isLate = groups.now >= step.since + Self.stepTime
            guard step.kind != .transfer else { return isLate || !group.isTransferring && group.core.leader != nil }
            guard isLate || !group.isChangingMembers else { return false }
            let end = group.isChangingMembers ? groups.now : max(group.members.changedAt, step.since)
            slowest = max(slowest, end - step.since)
            return true
        }
        guard slowest > Self.calmTime else { return }
        pauseEnd = max(pauseEnd, groups.now + min(10 * (slowest - Self.calmTime), Self.pauseMax))
    }

    /// Counts what a partition has just begun, if anything.
    mutating func note(_ group: Group, change: ConfigurationChange?) {
        if let change, group.isChangingMembers {
            let newcomer = change.steps.first { !group.core.configuration.members.contains($0.node) }?.node
            if newcomer != nil { additions = max(additions - 1, 0) }
            steps.append((group.id, newcomer == nil ? .change : .addition, group.context.now, newcomer))
        } else if group.isTransferring {
            transfers -= 1
            steps.append((group.id, .transfer, group.context.now, nil))
        }
    }
}
