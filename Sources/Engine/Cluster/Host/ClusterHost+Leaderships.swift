// Announces partition leaders to all nodes, including those without a replica, so that a client may ask any node. A new
// leader announces itself at once and then periodically, for nodes that were away.
import Raft
import Synchronization

extension ClusterHost {
    /// Nanoseconds between two announcements of all of a node's leaderships, unless a peer connects meanwhile.
    static let leadershipInterval: UInt64 = 5_000_000_000

    /// Tells the other members which of these partitions this node leads, if the feature level allows it.
    func announceLeaderships(among groups: [Group]) {
        // Older versions can't read it, and hold every partition.
        guard inbox.allows(FeatureLevel.topicPlacement) else { return }
        let led = groups.filter { $0.core.role == .leader && $0.id >= .firstPartition }
            .map { LedGroup(group: $0.id, term: $0.core.term) }
        guard !led.isEmpty else { return }
        let others = members.current.members.map(\.member.id).filter { $0 != member.id }
        for start in stride(from: 0, to: led.count, by: LedGroup.countMax) {
            let part = led[start..<min(start + LedGroup.countMax, led.count)]
            for peer in others { outbox.add(part, to: peer) }
        }
    }

    /// Part of every heartbeat.
    func repeatLeaderships() {
        guard now >= nextLeaderships else { return }
        nextLeaderships = now + Self.leadershipInterval
        announceLeaderships(among: groups)
    }

    func receive(_ led: [LedGroup], from peer: NodeID) {
        for item in led { leaderObserver(item.group, item.term, peer) }
    }
}
