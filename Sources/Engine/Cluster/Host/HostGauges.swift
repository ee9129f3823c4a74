// Computes the gauges of ``HostCounters`` that only the host's thread can know.
import Raft
import Synchronization

final class HostGauges: HostPart {
    /// Nanoseconds between two measurements of the replicas' progress.
    static let interval: UInt64 = 1_000_000_000
    /// Nanoseconds after a start in which no peer counts as silent, because it may still be connecting.
    static let settlingTime: UInt64 = 3_000_000_000

    let context: HostContext
    private let groups: GroupTable
    private let liveness: Liveness
    private let router: ProposalRouter
    private var firstRefresh: UInt64?
    private var nextCheck: UInt64 = 0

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
        let all = context.members.current.members.map(\.member)
        let progress = ReplicationProgress(groups.all, of: all, except: member.id, isAlive: liveness.isAlive)
        context.counters.progress.withLock { $0 = progress }
    }

    private func refreshSilentPeers() {
        if firstRefresh == nil { firstRefresh = now }
        guard let firstRefresh, now >= firstRefresh + Self.settlingTime else { return }
        let silent = context.otherMembers.filter { !liveness.isAlive($0) }
        context.counters.silentMembers.withLock { $0 = silent }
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
}
