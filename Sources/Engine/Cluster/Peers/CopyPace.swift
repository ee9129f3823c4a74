// Bounds the rate at which a node copies existing data to new replicas, and the rate at which it receives such copies
// (Docs/Decisions/0040-moves-have-a-pace.md). Only learners are paced, so no commit ever waits here.
//
// The node has one token bucket for all that it sends, and one for each receiver. A receiver's rate is divided evenly
// among the nodes that copy to it: echoes tell it who they are, and tell each of them how many others there are.
import Raft

final class CopyPace {
    /// Bytes a second, unless an operator has set a rate. It is about half of a link of 1 Gbit/s.
    static let usualRate: UInt64 = 64 << 20
    /// The seconds of its rate that a bucket can save, which bridges the gap between two partitions.
    private static let burstSeconds: Double = 0.25
    /// Nanoseconds after its last request for a grant for which this node counts as copying to a peer.
    private static let demandTime: UInt64 = 500_000_000
    /// Nanoseconds after its last echo for which a peer counts as copying to this node.
    private static let senderTime: UInt64 = 2_000_000_000

    private struct Receiver {
        /// Bytes that may be sent. A debt makes it negative.
        var credit: Double = 0
        var otherSenders: Int = 0
        var busyUntil: UInt64 = 0
        /// Whether the peer was told that this node copies to it.
        var isTold: Bool = false
    }

    /// The rate that an operator has set.
    private(set) var throttle: UInt64?
    private var credit: Double = 0
    private var receivers: [NodeID: Receiver] = [:]
    /// Until when each peer counts as copying to this node.
    private var senders: [NodeID: UInt64] = [:]
    /// The links that wait for a grant, each at most once.
    private var waiting: [(group: Group, peer: NodeID)] = []
    private var refilledAt: UInt64 = 0

    /// - Parameter rate: nil for ``usualRate``.
    func setRate(_ rate: UInt64?) { throttle = rate }

    var bytesPerSecond: UInt64 { throttle ?? Self.usualRate }

    // MARK: the buckets

    /// Refills the buckets. Returns the peers that must learn that this node has begun to copy to them.
    func tick(now: UInt64) -> [NodeID] {
        let seconds = Double(now - exchange(&refilledAt, with: now)) / 1e9
        guard !receivers.isEmpty else { return [] }
        func refill(_ credit: inout Double, at rate: Double, isBusy: Bool) {
            credit = min(credit + rate * seconds, isBusy ? rate * Self.burstSeconds : 0)
        }
        for link in waiting { noteDemand(for: link.peer, now: now) }
        refill(&credit, at: Double(bytesPerSecond), isBusy: receivers.keys.contains { copies(to: $0, now: now) })
        var untold: [NodeID] = []
        for (peer, var receiver) in receivers {
            let isBusy = now < receiver.busyUntil
            refill(&receiver.credit, at: Double(bytesPerSecond) / Double(receiver.otherSenders + 1), isBusy: isBusy)
            if !exchange(&receiver.isTold, with: isBusy), isBusy { untold.append(peer) }
            receivers[peer] = isBusy || min(credit, receiver.credit) < 0 ? receiver : nil
        }
        return untold.sorted()
    }

    private func noteDemand(for peer: NodeID, now: UInt64) {
        receivers[peer, default: Receiver()].busyUntil = now + Self.demandTime
    }

    /// Whether a peer may get a grant now, which may exceed the credit.
    private func admits(_ peer: NodeID, now: UInt64) -> Bool {
        noteDemand(for: peer, now: now)
        return min(credit, receivers[peer]?.credit ?? 0) > 0
    }

    /// - Parameter bytes: negative for what was granted and not used.
    func spend(_ bytes: Int, on peer: NodeID) {
        credit -= Double(bytes)
        receivers[peer, default: Receiver()].credit -= Double(bytes)
    }

    // MARK: grants

    func enqueue(_ group: Group, for peer: NodeID) { waiting.append((group, peer)) }

    func remove(_ group: Group, for peer: NodeID) { waiting.removeAll { $0.group === group && $0.peer == peer } }

    /// Gives the waiting links their grants in turn.
    func serve(now: UInt64) {
        guard !waiting.isEmpty else { return }
        let bytes = min(max(Int(bytesPerSecond / 16), SendWindows.bytesMin), SendWindows.quotaBytesMax)
        while let place = waiting.firstIndex(where: { admits($0.peer, now: now) }) {
            let (group, peer) = waiting.remove(at: place)
            spend(group.followers.grant(bytes, for: peer, in: group), on: peer)
        }
    }

    func removeAll() { waiting = [] }

    // MARK: echoes

    func copies(to peer: NodeID, now: UInt64) -> Bool { receivers[peer].map { now < $0.busyUntil } ?? false }

    /// The number of nodes that copy to this one, without `peer`.
    func senderCount(besides peer: NodeID, now: UInt64) -> Int { senders.count { $0.key != peer && now < $0.value } }

    func note(_ echo: Echo, from peer: NodeID, now: UInt64) {
        if echo.copies || !senders.isEmpty { senders[peer] = echo.copies ? now + Self.senderTime : nil }
        receivers[peer]?.otherSenders = Int(echo.otherSenders)
    }
}
