// Tells all nodes which partitions this one leads, and which of their replicas are in sync. A client may then ask any
// node, even one without a replica. A replica that is a moment behind, as the slowest of a busy group always is, counts
// as in sync.
import Raft
import SegmentedLog
import Synchronization

final class Announcements: HostPart {
    /// Nanoseconds between checks of the replicas, which is also the lag that a replica is allowed.
    static let checkInterval: UInt64 = 1_000_000_000
    /// Nanoseconds between two announcements of all of a node's leaderships, unless a peer connects meanwhile.
    static let repeatInterval: UInt64 = 5_000_000_000

    let context: HostContext
    private let groups: GroupTable
    private let liveness: Liveness
    private let fence: FeatureFence
    /// What the last check has found in each partition led here, and its commit index then.
    private var checked: [GroupID: (led: LedGroup, commit: LogIndex)] = [:]
    private var nextCheck: UInt64 = 0
    private var nextRepeat: UInt64 = 0

    init(context: HostContext, groups: GroupTable, liveness: Liveness, fence: FeatureFence) {
        (self.context, self.groups, self.liveness, self.fence) = (context, groups, liveness, fence)
    }

    /// Announces those partitions that this node leads, because their leaders have changed.
    func announce(among groups: [Group]) {
        let led = groups.filter(Self.isLedPartition).map { describe($0, expecting: 0) }
        for item in led { checked[item.group] = (item, 0) }
        send(led)
    }

    /// Makes the next heartbeat announce all leaderships, because a peer has connected.
    func announceSoon() { nextRepeat = now }

    /// Announces what has changed, and from time to time everything, for nodes that were away. Call it with each node
    /// heartbeat.
    func tick() {
        var news = now >= nextCheck ? check() : []
        if now >= nextRepeat {
            nextRepeat = now + Self.repeatInterval
            news = groups.all.filter(Self.isLedPartition).compactMap { checked[$0.id]?.led }
        }
        send(news)
    }

    private static func isLedPartition(_ group: Group) -> Bool {
        group.id >= .firstPartition && group.core.role == .leader
    }

    /// Returns the partitions whose description has changed.
    private func check() -> [LedGroup] {
        nextCheck = now + Self.checkInterval
        let before = exchange(&checked, with: [:])
        var (news, incomplete): ([LedGroup], UInt64) = ([], 0)
        for group in groups.all where Self.isLedPartition(group) {
            let led = describe(group, expecting: before[group.id]?.commit ?? 0)
            if led != before[group.id]?.led { news.append(led) }
            if !group.target(orElse: desired.target).voters.allSatisfy((led.inSync ?? []).contains) { incomplete += 1 }
            checked[group.id] = (led, group.core.commitIndex)
        }
        context.counters.underReplicatedPartitions.store(incomplete, ordering: .relaxed)
        return news
    }

    /// - Parameter index: a replica that is in sync has this entry.
    private func describe(_ group: Group, expecting index: LogIndex) -> LedGroup {
        let (voters, progress) = group.ask { ($0.configuration.allVoters, $0.progress) }
        let inSync = progress.filter { replica in
            replica.id == member.id
                || voters.contains(replica.id) && liveness.isAlive(replica.id) && !replica.isRecovering
                    && replica.match >= index
        }
        var led = LedGroup(group: group.id, term: group.core.term, inSync: inSync.map(\.id))
        for node in group.target(orElse: desired.target).voters where !voters.contains(node) {
            led.lackingBytes += lackingBytes(of: node, in: group)
        }
        return led
    }

    /// Assumes that the entries are equally large.
    private func lackingBytes(of node: NodeID, in group: Group) -> UInt64 {
        let (first, last) = (group.log.file.firstIndex, group.core.lastIndex)
        let next = (group.core.matchIndex(of: node) ?? 0) + 1
        let logBytes = group.log.file.extents.reduce(0) { $0 + $1.byteCount }
        guard next >= first else {
            let sender = group.snapshots?.sender
            let sending = sender?.peer == node ? sender?.remainingBytes : nil
            return logBytes + (sending ?? group.machine.snapshotStore?.stateBytes ?? 0)
        }
        return next > last ? 0 : logBytes / (last + 1 - first) * (last + 1 - next)
    }

    private func send(_ led: [LedGroup]) {
        for item in led { context.callbacks.leaderObserver(item, member.id) }
        for start in stride(from: 0, to: led.count, by: LedGroup.countMax) {
            let part = led[start..<min(start + LedGroup.countMax, led.count)]
            for peer in context.otherMembers {
                outbox.add(part, withReplicas: fence.canRead(FeatureLevel.announcedReplicas, peer), to: peer)
            }
        }
    }
}
