// Tells the other nodes which partitions this one leads.
import Raft

final class Announcements: HostPart {
    /// Nanoseconds between two announcements of all of a node's leaderships, unless a peer connects meanwhile.
    static let announcementInterval: UInt64 = 5_000_000_000

    let context: HostContext
    private let groups: GroupTable
    private var nextAnnouncement: UInt64 = 0

    init(context: HostContext, groups: GroupTable) { (self.context, self.groups) = (context, groups) }

    /// Tells all other members which of these partitions this node leads, so that a client may ask any node, even one
    /// without a replica.
    func announce(among groups: [Group]) {
        let led = groups.filter { $0.core.role == .leader && $0.id >= .firstPartition }
            .map { LedGroup(group: $0.id, term: $0.core.term) }
        guard !led.isEmpty else { return }
        let others = context.otherMembers
        for start in stride(from: 0, to: led.count, by: LedGroup.countMax) {
            let part = led[start..<min(start + LedGroup.countMax, led.count)]
            for peer in others { outbox.add(part, to: peer) }
        }
    }

    /// Announces all leaderships again from time to time, for nodes that were away.
    func repeatAnnouncements() {
        guard now >= nextAnnouncement else { return }
        nextAnnouncement = now + Self.announcementInterval
        announce(among: groups.all)
    }

    /// Makes the next heartbeat announce all leaderships, because a peer has connected.
    func announceSoon() { nextAnnouncement = now }
}
