// The log entry that compacts a partition. It defines a result, not the steps to it: of the records before `end`, each
// key keeps its newest, unless that is a tombstone before `tombstonesEnd`. So a replica may skip rounds or work in
// steps, and still holds the same records as the others (Docs/Decisions/0026-the-base-is-the-snapshot.md).
import Base
package import Cluster
import SegmentedLog

/// A round of cleaning. It travels in a frame of kind `prefixTrim`, whose payload's length tells it from a
/// ``PrefixTrim``.
package struct CleaningRound: Hashable, Sendable {
    /// What a round defines. Both offsets only rise from round to round.
    package struct Goal: Hashable, Sendable {
        /// The first offset that is not cleaned. A batch begins there.
        package let end: UInt64
        /// The first offset whose tombstone stays.
        package let tombstonesEnd: UInt64

        package init(end: UInt64 = 0, tombstonesEnd: UInt64 = 0) {
            (self.end, self.tombstonesEnd) = (end, min(tombstonesEnd, end))
        }
    }

    package let goal: Goal
    /// When the leader proposed it, in milliseconds since 1970.
    let time: Int64
    /// From this time on, a replica that has not finished the round serves no records before its end. Another replica
    /// may soon remove tombstones whose values this one still has.
    let lateTime: Int64

    package init(_ goal: Goal = Goal(), time: Int64 = 0, lateTime: Int64 = .max) {
        (self.goal, self.time, self.lateTime) = (goal, time, lateTime)
    }

    /// Whether a replica carries it out alone, without an entry. Other replicas may keep its values for any time.
    var isLocal: Bool { lateTime == .max }

    init?(payload: ArraySlice<UInt8>) {
        var reader = ByteReader(payload)
        guard let round = CleaningRound(&reader), reader.isAtEnd else { return nil }
        self = round
    }

    init?(_ reader: inout ByteReader) {
        guard let end = reader.read(UInt64.self), let tombstonesEnd = reader.read(UInt64.self),
            let time = reader.read(Int64.self), let lateTime = reader.read(Int64.self)
        else { return nil }
        self.init(Goal(end: end, tombstonesEnd: tombstonesEnd), time: time, lateTime: lateTime)
    }

    var payload: [UInt8] {
        var writer = ByteWriter()
        writer.write(goal.end)
        writer.write(goal.tombstonesEnd)
        writer.write(time)
        writer.write(lateTime)
        return writer.bytes
    }

    /// Proposes the round to the leader of a partition, which must be this node.
    package func propose(
        to group: GroupID, through inbox: HostInbox
    ) {
        // If the proposal fails, the next check repeats it.
        var proposal = Proposal(payload: payload) { _ in }
        proposal.frameKind = .prefixTrim
        inbox.post(.propose(group, proposal))
    }
}
