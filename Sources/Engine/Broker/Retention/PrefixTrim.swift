// The log entry that removes a partition's oldest records: a frame of kind `prefixTrim` whose payload is the first
// offset that stays, a little-endian u64. All replicas carry it out at the same place in the log, so that they begin
// with the same record. After a restart entries are not visited one by one; these are read when the log is opened.
import Cluster
package import SegmentedLog

/// A log entry that removes all records before an offset.
package struct PrefixTrim: Hashable, Sendable {
    /// The first offset that stays.
    package var offset: UInt64

    /// Creates a trim that keeps the records from `offset` on.
    package init(offset: UInt64) { self.offset = offset }

    /// Decodes a trim; nil unless the payload has 8 bytes.
    init?(payload: ArraySlice<UInt8>) {
        guard payload.count == 8 else { return nil }
        offset = payload.reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    var payload: [UInt8] { (0..<8).map { UInt8(truncatingIfNeeded: offset >> (8 * $0)) } }

    /// Proposes the removal to the leader of a partition, which must be this node.
    func propose(
        to group: GroupID, through inbox: HostInbox,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        var proposal = Proposal(payload: payload) { completion($0.map { _ in }) }
        proposal.frameKind = .prefixTrim
        inbox.post(.propose(group, proposal))
    }
}

/// What a frame of kind `prefixTrim` says.
enum Removal: Hashable, Sendable {
    case trim(PrefixTrim)
    case round(CleaningRound)

    init?(payload: ArraySlice<UInt8>) {
        guard
            let removal = PrefixTrim(payload: payload).map(Removal.trim)
                ?? CleaningRound(payload: payload).map(Removal.round)
        else { return nil }
        self = removal
    }
}

/// A prefix trim or a round of cleaning, found when a log is opened. Unless it is committed, it may be overwritten.
package struct RecordedTrim: Hashable, Sendable {
    var index: UInt64
    var term: UInt64
    var removal: Removal

    /// Reads the removals of a log that was just opened. Blocks.
    /// - Complexity: one read for each of them.
    package static func all(in log: SegmentedLog) throws(SegmentedLogError) -> [RecordedTrim] {
        var found: [RecordedTrim] = []
        for control in log.recovery.controlFrames where control.kind == .prefixTrim {
            let frames = try log.read(from: control.index, through: control.index, maxBytes: 0)
            guard let header = frames.headers.first, let removal = Removal(payload: frames.payload(0)) else { continue }
            found.append(RecordedTrim(index: header.index, term: header.term, removal: removal))
        }
        return found
    }
}
