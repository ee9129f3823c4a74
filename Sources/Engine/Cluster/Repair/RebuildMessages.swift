// The two messages by which a replica gets permission to give up files (Docs/Formats/peer-messages.md). The request is
// repeated until the trouble is over, so either message may be lost.
import Base
import Raft

/// Asks another replica whether the sender may give up its files.
struct RebuildRequest: Hashable {
    var group: GroupID
    /// When the trouble began, on the sender's clock. A new value needs new evidence.
    var ticket: UInt64
    /// When this request was sent, on the sender's clock.
    var time: UInt64
    var term: Term
    /// The last entry that the sender has had; nil if it does not know.
    var logEnd: SnapshotPoint?
    /// Whether the sender still helps its group to commit.
    var isServing: Bool
    /// Whether the sender is being rebuilt already, and only needs disk space.
    var isRecovering: Bool
}

struct RebuildAnswer: Hashable {
    enum Verdict: UInt8 {
        /// The sender is no voter, or is being rebuilt itself.
        case incomplete = 1
        /// The sender's replica is closed, or can't apply entries.
        case halted = 2
        case damaged = 3
        /// The sender knows of no damage, but leaves the decision to a leader.
        case follows = 4
        /// The sender knows of no damage and of no leader, and may lack entries of the member that asks.
        case older = 5
        /// The sender is checking its files, or it is another member's turn.
        case wait = 6
        case granted = 7
        /// The sender leads, and can't commit without the member that asks.
        case needed = 8
    }

    var group: GroupID
    /// The ``RebuildRequest/time`` of the request.
    var time: UInt64
    var term: Term
    var verdict: Verdict
}

extension RebuildRequest {
    func encode(into writer: inout ByteWriter) {
        for word in [group.rawValue, ticket, time, term, logEnd?.index ?? 0, logEnd?.term ?? 0] { writer.write(word) }
        let flags: [UInt8] = [logEnd == nil ? 0 : 1, isServing ? 2 : 0, isRecovering ? 4 : 0]
        writer.write(flags.reduce(0, |))
    }

    /// Nil if the bytes are malformed.
    init?(_ reader: inout ByteReader) {
        guard let group = reader.read(UInt64.self), let ticket = reader.read(UInt64.self),
            let time = reader.read(UInt64.self), let term = reader.read(UInt64.self),
            let lastIndex = reader.read(UInt64.self), let lastTerm = reader.read(UInt64.self),
            let flags = reader.read(UInt8.self), reader.isAtEnd
        else { return nil }
        self.init(
            group: GroupID(rawValue: group), ticket: ticket, time: time, term: term,
            logEnd: flags & 1 == 0 ? nil : SnapshotPoint(index: lastIndex, term: lastTerm), isServing: flags & 2 != 0,
            isRecovering: flags & 4 != 0)
    }
}

extension RebuildAnswer {
    func encode(into writer: inout ByteWriter) {
        for word in [group.rawValue, time, term] { writer.write(word) }
        writer.write(verdict.rawValue)
    }

    /// Nil if the bytes are malformed.
    init?(_ reader: inout ByteReader) {
        guard let group = reader.read(UInt64.self), let time = reader.read(UInt64.self),
            let term = reader.read(UInt64.self), let verdict = reader.read(UInt8.self).flatMap(Verdict.init),
            reader.isAtEnd
        else { return nil }
        self.init(group: GroupID(rawValue: group), time: time, term: term, verdict: verdict)
    }
}
