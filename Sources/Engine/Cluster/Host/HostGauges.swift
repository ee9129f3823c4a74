// Computes the gauges of ``HostCounters`` that only the host's thread can know. A replica that is a moment behind, as
// the slowest of a busy group always is, does not count as missing.
package import Raft
import Synchronization

/// The replicas that this node knows to be behind or away.
package struct MissingReplicas: Sendable {
    /// The lagging replicas of each partition that this node leads.
    var behind: [GroupID: [NodeID]] = [:]
    /// Only a leader knows its followers' positions. For other partitions, silence is the only evidence.
    package var silent: [NodeID] = []

    package func contains(_ node: NodeID, of group: GroupID) -> Bool {
        silent.contains(node) || behind[group]?.contains(node) == true
    }
}

final class HostGauges: HostPart {
    /// Nanoseconds between checks of the replicas, which is also the lag that a replica is allowed.
    static let interval: UInt64 = 1_000_000_000
    /// Nanoseconds after a start in which no peer counts as silent, because it may still be connecting.
    static let settlingTime: UInt64 = 3_000_000_000

    let context: HostContext
    private let groups: GroupTable
    private let liveness: Liveness
    private let router: ProposalRouter
    private var firstRefresh: UInt64?
    private var nextCheck: UInt64 = 0
    /// The commit index of each group led here, as of the last check.
    private var committed: [GroupID: LogIndex] = [:]

    init(context: HostContext, groups: GroupTable, liveness: Liveness, router: ProposalRouter) {
        (self.context, self.groups, self.liveness, self.router) = (context, groups, liveness, router)
    }

    /// Call it with each node heartbeat.
    func refresh() {
        var waiting = router.parked.commandCount + router.forwarded.commandCount
        var bytes = 0
        schedule.awake.visit { group in
            waiting += group.proposer.queue.commandCount + group.proposer.writes.count
            waiting += group.reads.queue.confirmingCount
            if group.core.role == .leader { bytes += group.ask { $0.bytesInFlight } }
        }
        context.counters.waitingRequests.store(UInt64(waiting), ordering: .relaxed)
        context.counters.bytesInFlight.store(UInt64(bytes), ordering: .relaxed)
        context.counters.groupsAwake.store(UInt64(schedule.awake.count), ordering: .relaxed)
        refreshPeerBytes()
        refreshSilentPeers()
        guard now >= nextCheck else { return }
        nextCheck = now + Self.interval
        let behind = findLaggingReplicas()
        context.counters.underReplicatedPartitions.store(UInt64(behind.count), ordering: .relaxed)
        let all = context.members.current.members.map(\.member)
        let progress = ReplicationProgress(groups.all, of: all, except: member.id, isAlive: liveness.isAlive)
        context.counters.progress.withLock { $0 = progress }
        context.counters.missingReplicas.withLock { $0.behind = behind }
    }

    private func refreshSilentPeers() {
        if firstRefresh == nil { firstRefresh = now }
        guard let firstRefresh, now >= firstRefresh + Self.settlingTime else { return }
        let silent = context.otherMembers.filter { !liveness.isAlive($0) }
        context.counters.missingReplicas.withLock { $0.silent = silent }
    }

    private func refreshPeerBytes() {
        let members = context.members.current.members
        context.counters.peerBytes.withLock { counts in
            for place in members.indices {
                guard let bytes = outbox.bytesSent(to: members[place].member.id) else { continue }
                counts[members[place].member.name] = bytes
            }
        }
    }

    /// Finds the replicas of partitions led here that don't vote yet, are down, or lack the last check's commit index.
    private func findLaggingReplicas() -> [GroupID: [NodeID]] {
        var behind: [GroupID: [NodeID]] = [:]
        var next: [GroupID: LogIndex] = [:]
        for group in groups.all where group.id >= .firstPartition && group.core.role == .leader {
            let expected = committed[group.id] ?? 0
            let missing = group.target(orElse: desired.target).voters.filter { node in
                if node == group.core.id { return false }
                guard group.core.configuration.voters.contains(node), liveness.isAlive(node) else { return true }
                return (group.ask { $0.matchIndex(of: node) } ?? 0) < expected
            }
            if !missing.isEmpty { behind[group.id] = missing }
            next[group.id] = group.core.commitIndex
        }
        committed = next
        return behind
    }
}
