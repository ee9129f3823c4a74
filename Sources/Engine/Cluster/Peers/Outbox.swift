// Messages of one turn on their way out, in a control and a bulk buffer for each peer, so that the messages of many
// groups share a batch. A bulk buffer that holds only spare appends may wait for those of later turns
// (Docs/Decisions/0024-spare-appends-wait.md).
import Base
import Raft
import SegmentedLog

final class Outbox {
    /// A bulk batch is handed over when entries bring it to this size, to limit what a transport must buffer at once.
    static let batchBytesMax = 4 * 1024 * 1024
    /// The control bytes of one turn beyond which answers with bytes take the bulk lane, and so delay no heartbeat.
    static let controlAnswerBytesMax: Int = 64 * 1024

    /// Spare appends are sent in the first turn after they have waited this many nanoseconds.
    static let spareTimeMax: UInt64 = 30_000_000
    /// Spare appends for one peer are sent at once when they have this many bytes.
    static let spareBytesMax: Int = 64 * 1024
    /// Replaces `spareTimeMax` for keys. It is shorter, because followers serve stale reads and watches.
    static let keysSpareTimeMax: UInt64 = 10_000_000
    /// Nanoseconds for which a peer gets the entries of keys at once, after it has asked for something.
    static let askingTime: UInt64 = 1_000_000_000

    private struct Peer {
        var id: NodeID
        /// The bulk batches that wait in the transport.
        let backlog: PeerBacklog
        var control = ByteWriter()
        var bulk = PeerBatchWriter()
        /// The bytes that were handed to the transport so far.
        var bytesSent: UInt64 = 0
        /// The bytes of `bulk` that are spare appends, and when they must leave.
        var spareBytes: Int = 0
        var spareDue: UInt64 = 0
        var askingUntil: UInt64 = 0

        func mayWait(now: UInt64) -> Bool {
            spareBytes == bulk.byteCount && spareBytes < Outbox.spareBytesMax && now < spareDue
        }
    }

    /// Peers are never removed; a departed peer keeps empty buffers.
    private var peers: [Peer] = []
    private let environment: any HostEnvironment
    private let memory: MemoryBudget

    init(environment: any HostEnvironment, memory: MemoryBudget = .unlimited) {
        (self.environment, self.memory) = (environment, memory)
    }

    /// Bytes handed to the transport so far; nil for a node that is no known peer.
    func bytesSent(to peer: NodeID) -> UInt64? {
        peers.indices.first { peers[$0].id == peer }.map { peers[$0].bytesSent }
    }

    func backlog(of peer: NodeID) -> PeerBacklog {
        let position = position(of: peer)
        return peers[position].backlog
    }

    private func position(of peer: NodeID) -> Int {
        for position in peers.indices where peers[position].id == peer { return position }
        peers.append(Peer(id: peer, backlog: PeerBacklog(memory: memory)))
        return peers.count - 1
    }

    /// Adds a message of a group that carries no entries, and may overtake those that do.
    func add(control message: Message, of group: GroupID) {
        let position = position(of: message.to)
        PeerCodec.encodeHead(of: message, group: group, frameBytes: 0, into: &peers[position].control)
    }

    /// Adds a message of a group with the frames of its entries.
    func add(_ message: Message, of group: GroupID, frames: FrameBatch?) {
        let position = position(of: message.to)
        peers[position].bulk.add(message, of: group, frames: frames)
        if peers[position].bulk.byteCount >= Self.batchBytesMax { sendBulk(position) }
    }

    /// Adds an append that no commit waits for. Any other message of the bulk lane takes it along.
    func add(spare message: Message, of group: GroupID, frames: FrameBatch?, due: UInt64) {
        let position = position(of: message.to)
        let before = peers[position].bulk.byteCount
        peers[position].spareDue = before == 0 ? due : min(due, peers[position].spareDue)
        add(message, of: group, frames: frames)
        // A batch that became full has left.
        if !peers[position].bulk.isEmpty { peers[position].spareBytes += peers[position].bulk.byteCount - before }
    }

    /// A peer has forwarded a write or asked for a read, and answers its client only once it has applied the log. So
    /// the spare appends that wait for it leave with this turn.
    func noteAsking(_ peer: NodeID, now: UInt64) {
        let position = position(of: peer)
        guard exchange(&peers[position].askingUntil, with: now + Self.askingTime) <= now else { return }
        peers[position].spareDue = now
    }

    func isAsking(_ peer: NodeID, now: UInt64) -> Bool { now < peers[position(of: peer)].askingUntil }

    func add(_ forward: ForwardedProposal, to peer: NodeID) {
        let position = position(of: peer)
        PeerCodec.encode(forward, into: &peers[position].bulk.end)
    }

    func add(_ request: TransferRequest, to peer: NodeID) {
        let position = position(of: peer)
        PeerCodec.encode(request, into: &peers[position].control)
    }

    func add(_ request: RebuildRequest, to peer: NodeID) {
        let position = position(of: peer)
        PeerCodec.encode(request, into: &peers[position].control)
    }

    func add(_ answer: RebuildAnswer, to peer: NodeID) {
        let position = position(of: peer)
        PeerCodec.encode(answer, into: &peers[position].control)
    }

    func add(_ led: some Collection<LedGroup>, withReplicas: Bool, to peer: NodeID) {
        let position = position(of: peer)
        PeerCodec.encode(led, withReplicas: withReplicas, into: &peers[position].control)
    }

    func add(_ result: ForwardedResult, to peer: NodeID) {
        let position = position(of: peer)
        let bytes = result.each?.reduce(0) { $0 + ForwardedResult.answerHeadBytes + $1.bytes.count } ?? 0
        if bytes == 0 || peers[position].control.bytes.count + bytes <= Self.controlAnswerBytesMax {
            return PeerCodec.encode(result, into: &peers[position].control)
        }
        PeerCodec.encode(result, into: &peers[position].bulk.end)
        if peers[position].bulk.byteCount >= Self.batchBytesMax { sendBulk(position) }
    }

    /// Adds a node heartbeat for each peer that has no other control message queued.
    func addHeartbeats(to members: some Sequence<NodeID>) {
        for peer in members {
            let position = position(of: peer)
            guard peers[position].control.bytes.isEmpty else { continue }
            PeerCodec.encodeHeartbeat(into: &peers[position].control)
        }
    }

    /// Adds an echo request or response.
    func add(_ echo: Echo, from own: NodeID, to peer: NodeID) {
        let position = position(of: peer)
        PeerCodec.encode(echo, from: own, to: peer, into: &peers[position].control)
    }

    /// Counts a message that another thread has sent.
    func noteSent(_ count: Int, to peer: NodeID) {
        peers[position(of: peer)].bytesSent += UInt64(count)
    }

    /// Sends a snapshot message at once, bypassing the buffers.
    func sendSnapshot(_ message: [UInt8], to peer: NodeID) {
        noteSent(message.count, to: peer)
        environment.send(PeerBatch(message), lane: .snapshot, to: peer)
    }

    /// Hands everything to the transport, control traffic first, except for spare appends that may still wait.
    func flush(now: UInt64) {
        for position in peers.indices where !peers[position].control.bytes.isEmpty {
            peers[position].bytesSent += UInt64(peers[position].control.bytes.count)
            environment.send(PeerBatch(peers[position].control.bytes), lane: .control, to: peers[position].id)
            peers[position].control.reuse()
        }
        for position in peers.indices where !peers[position].bulk.isEmpty && !peers[position].mayWait(now: now) {
            sendBulk(position)
        }
    }

    private func sendBulk(_ position: Int) {
        assert(peers[position].spareBytes <= peers[position].bulk.byteCount, "spare appends are part of the batch")
        peers[position].spareBytes = 0
        peers[position].bytesSent += UInt64(peers[position].bulk.byteCount)
        environment.send(
            peers[position].bulk.batch(countedIn: peers[position].backlog), lane: .bulk, to: peers[position].id)
        peers[position].bulk.removeAll()
    }
}
