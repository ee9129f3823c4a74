// The proposals that one group passes on in one turn, and the entries that they form. All groups of a host use the same
// batch, one after the other, so that proposing allocates no list. It must keep no proposal between two groups.
import Raft
import SegmentedLog

struct ProposalBatch {
    /// Bytes of joined commands in one entry; a single larger command still gets an entry of its own.
    private static let joinedBytesMax: Int = 1024 * 1024
    /// The most places that the lists keep. It is small, because the groups' queues swap their lists with `proposals`.
    private static let keptMax: Int = 16

    /// The next `proposalCount` proposals share this entry. An entry without proposals holds ``ForwardMarks``.
    struct Entry {
        let proposalCount: Int
        /// Nil if it is the payload of the only proposal.
        var payload: [UInt8]?
    }

    var proposals: [Proposal] = []
    private(set) var entries: [Entry] = []
    /// The same entries, as the core takes them.
    private(set) var proposed: [ProposedEntry] = []

    /// Divides the proposals into entries. Commands that follow each other share one, if the machine can join them.
    mutating func join(for group: GroupID, by machine: any StateMachine) {
        var start = 0
        while start < proposals.count {
            let run = start..<endOfRun(from: start)
            if run.count > 1, let payload = machine.join(run.map { command(at: $0, group) ?? proposals[$0].payload }) {
                addEntry(of: run, in: group, payload: payload)
            } else {
                for place in run { addEntry(of: place..<place + 1, in: group, payload: command(at: place, group)) }
            }
            start = run.upperBound
        }
    }

    private func endOfRun(from start: Int) -> Int {
        var (end, bytes) = (start + 1, proposals[start].payload.count)
        while end < proposals.count, proposals[start].frameKind == nil, proposals[end].frameKind == nil {
            bytes += proposals[end].payload.count
            guard bytes <= Self.joinedBytesMax else { break }
            end += 1
        }
        return end
    }

    /// A ``ConditionalCommand`` as it enters the log, without its condition; nil for any other proposal.
    private func command(at place: Int, _ group: GroupID) -> [UInt8]? {
        group == .controller ? ConditionalCommand(proposals[place].payload, for: group)?.command : nil
    }

    private mutating func addEntry(of run: Range<Int>, in group: GroupID, payload: consuming [UInt8]?) {
        if group == .keyValue, run.contains(where: { proposals[$0].origin != nil }) {
            let marks = ForwardMarks.encode(proposals, in: run)
            proposed.append(ProposedEntry(kind: .noop, byteCount: UInt32(FrameHeader.byteCount + marks.count)))
            entries.append(Entry(proposalCount: 0, payload: marks))
        }
        let bytes = payload?.count ?? proposals[run.lowerBound].payload.count
        proposed.append(ProposedEntry(kind: .data, byteCount: UInt32(FrameHeader.byteCount + bytes)))
        entries.append(Entry(proposalCount: run.count, payload: payload))
    }

    /// Takes the payload out of an entry, whose first proposal is at `place`.
    mutating func takePayload(ofEntry position: Int, place: Int) -> [UInt8] {
        entries[position].payload.take() ?? exchange(&proposals[place].payload, with: [])
    }

    mutating func removeAll() {
        guard proposals.capacity <= Self.keptMax else { return self = ProposalBatch() }
        if !proposals.isEmpty { proposals.removeAll(keepingCapacity: true) }
        entries.removeAll(keepingCapacity: true)
        proposed.removeAll(keepingCapacity: true)
    }
}
