// The leader's side of the sessions of forwarding nodes: which of their writes it may still append, and how it names
// them in the log. ``ForwardSession`` is the other side.
import Base
import Raft
import SegmentedLog

/// What a forwarded write says about its session.
struct SessionHeader: Hashable, Sendable {
    /// Differs between the starts of a node. The numbers of its requests count up from here.
    var id: UInt64
    /// The only term in which the write may be appended.
    var term: Term
    /// The sender has settled or given up its earlier requests, so they must not be appended any more.
    var firstOpen: UInt64
}

/// The sender of a proposal that was forwarded in a session.
struct ForwardOrigin: Sendable {
    let node: NodeID
    let request: UInt64
    let session: SessionHeader
}

/// The first open request of each session. A term has one leader, which keeps these in memory.
struct SessionFloors {
    /// The sessions that are kept for one node. Each is a start of it, and nobody awaits the writes of an earlier one.
    private static let sessionsMax: Int = 8

    private var term: Term = 0
    private var floors: [NodeID: [(session: UInt64, requests: UInt64, lane: WriteLane)]] = [:]

    /// Notes the header of a message that has arrived in its own term, and returns the lane of its session. A broken
    /// lane ends once the sender has seen the refusal.
    mutating func note(_ header: SessionHeader, from node: NodeID) -> WriteLane {
        if header.term != term { (term, floors) = (header.term, [:]) }
        let requests = header.firstOpen &- header.id
        guard let place = floors[node]?.lastIndex(where: { $0.session == header.id }), var floor = floors[node]?[place]
        else {
            let lane = WriteLane()
            floors[node] = (floors[node] ?? []).suffix(Self.sessionsMax - 1) + [(header.id, requests, lane)]
            return lane
        }
        floor.requests = max(floor.requests, requests)
        if floor.lane.isBroken(before: requests) { floor.lane = WriteLane() }
        floors[node]?[place] = floor
        return floor.lane
    }

    /// Whether the leader of `term` may append a write.
    func admits(_ origin: ForwardOrigin, in term: Term) -> Bool {
        guard origin.session.term == term, term == self.term,
            let floor = floors[origin.node]?.last(where: { $0.session == origin.session.id })
        else { return false }
        return origin.request &- floor.session >= floor.requests
    }
}

/// The payload of a no-op entry that names the forwarded writes in the next entry, if that has the same term:
/// `(u64 node, u64 request, u32 offset)*`.
enum ForwardMarks {
    struct Mark: Hashable {
        let request: UInt64
        /// The position of the write's first answer in the entry.
        let offset: UInt32
    }

    /// The marks for the entry that these proposals form; empty if none was forwarded in a session.
    static func encode(_ proposals: borrowing [Proposal], in run: Range<Int>) -> [UInt8] {
        var (writer, offset): (ByteWriter, UInt32) = (ByteWriter(), 0)
        for place in run {
            if let origin = proposals[place].origin {
                writer.write(origin.node.rawValue)
                writer.write(origin.request)
                writer.write(offset)
            }
            offset += proposals[place].operations
        }
        return writer.bytes
    }

    static func marks(of node: NodeID, in payload: [UInt8]) -> [Mark] {
        var (reader, marks): (ByteReader, [Mark]) = (ByteReader(payload[...]), [])
        while let sender = reader.read(UInt64.self), let request = reader.read(UInt64.self),
            let offset = reader.read(UInt32.self)
        {
            if sender == node.rawValue { marks.append(Mark(request: request, offset: offset)) }
        }
        return marks
    }
}

extension CommittedEntry {
    var isForwardMarks: Bool { header.kind == .noop && !payload.isEmpty }
}
