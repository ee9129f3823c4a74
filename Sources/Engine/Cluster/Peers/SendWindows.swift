// Flow control between nodes. Raft bounds what one group has in flight to a follower; these windows bound the sum over
// all groups. A follower acknowledges entries once they are on its disk. So a window also bounds what waits in the
// transport, in the follower's inbox and for its log writers, and how long a small append can queue behind large ones.
//
// Groups that find a window full take turns. Each gets a quota of bytes. Entries are read from disk only within such a
// quota, when they can be sent.
import Raft

/// The entries in flight to one peer, either of all partitions or of all other groups.
final class SendWindow {
    let peer: NodeID
    fileprivate let isOfPartitions: Bool
    fileprivate var bytesMax: Int
    private let backlog: PeerBacklog
    /// Entries that are unacknowledged, or are being read for the peer.
    private var bytes: Int = 0
    private var waiting: [Group] = []

    fileprivate init(peer: NodeID, isOfPartitions: Bool, bytesMax: Int, backlog: PeerBacklog) {
        (self.peer, self.isOfPartitions, self.bytesMax, self.backlog) = (peer, isOfPartitions, bytesMax, backlog)
    }

    /// The transport's queue counts too, because it may hold entries that their groups have given up. Partitions can
    /// fill only half of it.
    private var freeBytes: Int { min(bytesMax - bytes, (isOfPartitions ? 1 : 2) * bytesMax - backlog.bytes) }

    /// The bytes that a group may send without waiting in the queue.
    var openBytes: Int { waiting.isEmpty ? freeBytes : 0 }

    /// The most bytes that a waiting group sends or reads before the next one follows. A single larger entry goes
    /// whole.
    var quotaBytes: Int { min(bytesMax, SendWindows.quotaBytesMax) }

    fileprivate var canServe: Bool { !waiting.isEmpty && freeBytes > 0 }

    func change(by more: Int) {
        bytes += more
        assert(bytes >= 0, "bytes leave a window once")
    }

    fileprivate var hasWaiting: Bool { !waiting.isEmpty }

    fileprivate func enqueue(_ group: Group) { waiting.append(group) }

    func remove(_ group: Group) { waiting.removeAll { $0 === group } }

    fileprivate func serve() {
        while canServe {
            let group = waiting.removeFirst()
            group.followers.useQuota(for: peer, bytes: waiting.isEmpty ? freeBytes : quotaBytes, in: group)
        }
    }

    fileprivate func removeAll() { waiting = [] }
}

/// The windows of a node. Groups that are no partitions have separate windows, so that they never wait for partitions.
final class SendWindows {
    /// A window is the share for peers divided by their number, within these bounds. Both windows of a peer fit into
    /// the transport's queue. Groups that find a window full take turns.
    static let bytesMax: Int = 32 * 1024 * 1024
    static let bytesMin: Int = 16 * 1024
    /// The quota of entries that a waiting group sends or reads before the next group follows. It is the size of one
    /// append. A single larger entry goes whole.
    static let quotaBytesMax: Int = 1024 * 1024

    private let outbox: Outbox
    private let shareBytes: Int
    private var peerCount: Int
    private var windows: [SendWindow] = []
    /// False only if no group waits in any window.
    private var mayHaveWaiting: Bool = false

    init(outbox: Outbox, memory: MemoryBudget, peerCount: Int) {
        (self.outbox, shareBytes, self.peerCount) = (outbox, memory.shareBytes(of: .peers), peerCount)
    }

    private var windowBytes: Int { min(max(shareBytes / max(peerCount, 1), Self.bytesMin), Self.bytesMax) }

    func setPeerCount(_ count: Int) {
        peerCount = count
        for window in windows { window.bytesMax = windowBytes }
    }

    func window(to peer: NodeID, for group: GroupID) -> SendWindow {
        let isPartition = group >= .firstPartition
        if let known = windows.first(where: { $0.peer == peer && $0.isOfPartitions == isPartition }) { return known }
        let window = SendWindow(
            peer: peer, isOfPartitions: isPartition, bytesMax: windowBytes, backlog: outbox.backlog(of: peer))
        windows.append(window)
        return window
    }

    /// Queues a group that waits for a quota.
    func enqueue(_ group: Group, in window: SendWindow) {
        window.enqueue(group)
        mayHaveWaiting = true
    }

    /// Whether ``serve()`` has something to do.
    var canServe: Bool { mayHaveWaiting && windows.contains { $0.canServe } }

    /// Gives the waiting groups their quotas, as far as the windows have space.
    func serve() {
        guard mayHaveWaiting else { return }
        for window in windows where window.canServe { window.serve() }
        mayHaveWaiting = windows.contains { $0.hasWaiting }
    }

    /// Removes all waiting groups.
    func removeAll() {
        for window in windows { window.removeAll() }
    }
}
