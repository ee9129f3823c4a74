// The interface between replicated state and its host. Committed entries are applied in log order by one thread at a
// time: the host's thread or a worker. A machine must be deterministic (no clock, randomness or hash order), so that
// replicas stay equal.
package import Raft
package import SegmentedLog

/// A committed entry on its way into a state machine.
package struct CommittedEntry: Sendable {
    /// The entry's log index.
    package var index: LogIndex
    /// The term of the leader that proposed it.
    package var term: Term
    /// The header of the entry's frame.
    package var header: FrameHeader
    /// The command, or the records.
    package var payload: ArraySlice<UInt8>

    /// Creates an entry from a log frame.
    package init(header: FrameHeader, payload: ArraySlice<UInt8>) {
        index = header.index
        term = header.term
        self.header = header
        self.payload = payload
    }
}

/// The place in the log that a command gets when it is proposed.
package struct LogPlace: Hashable, Sendable {
    /// The index of the entry that will hold the command.
    package var index: LogIndex
    /// The term of the proposing leader.
    package var term: Term
    /// The offset of the command's first record, in logs that hold records.
    package var baseOffset: UInt64
}

/// A state machine's decision about a command that the leader is about to propose.
package enum Admission: Sendable {
    /// Append the command to the log.
    case propose
    /// Answer at once without proposing. The answer must be valid no matter which node leads.
    case answer(Result<UInt64, RequestError>)
    /// Refuse the command because it conflicts with this node's state.
    ///
    /// The refusal waits until a majority confirms this leader: another leader may have written the missing data.
    case refuse(RequestError)
    /// The command duplicates the pending entry at this index and gets that entry's answer.
    case follow(LogIndex)
    /// The machine can't decide yet. The host asks again shortly; later commands wait behind this one.
    case wait
}

/// Replicated state on top of one group's log.
///
/// The host's thread may call these members at any time, even while a worker applies entries: ``validate(_:)``,
/// ``grows(by:)``, ``admit(_:at:)``, ``withdraw(from:)``, ``join(_:)``, ``answerCount(of:)``,
/// ``stamp(_:baseOffset:term:)``, ``stamp(framed:records:baseOffset:term:)``, ``reservation(in:)``,
/// ``recordCount(of:)``, ``needsBackpressure``, ``delaysWrites``, ``startOffset``, ``discard(before:)``,
/// ``frameKind``, ``replay`` and ``snapshotStore``.
package protocol StateMachine: AnyObject {
    /// The kind of frame that its commands travel in.
    var frameKind: FrameKind { get }

    /// The last entry that the machine's durable state covered at startup. Replay starts after it.
    var appliedAtStart: LogIndex { get }

    /// Whether replay has to visit every entry, or only needs the last committed one (a partition, whose log is the
    /// data).
    var replay: ReplayMode { get }

    /// Checks a command before it is proposed. An accepted command must apply without a failure.
    /// - Returns: the problem, or nil if every replica can read the command.
    func validate(_ payload: [UInt8]) -> RequestError?

    /// Returns whether a command stores data. A leader with a nearly full disk refuses such commands; a follower with a
    /// full disk drops them, unless its group may use the disk reserve.
    func grows(by payload: [UInt8]) -> Bool

    /// Decides whether the leader proposes a command, which may already be in the log.
    ///
    /// The host calls this in log order. `place` is the command's position if the answer is ``Admission/propose``. If
    /// the machine joins commands, only the term of `place` is reliable.
    func admit(_ payload: [UInt8], at place: LogPlace) -> Admission

    /// Forgets the commands admitted at `index` or later, because they were not proposed after all.
    func withdraw(from index: LogIndex)

    /// Joins commands that arrived together into one entry. The default keeps each in an entry of its own.
    func join(_ commands: [[UInt8]]) -> [UInt8]?

    /// Returns the number of answers that a command takes up in a joined entry; 1 for an unreadable command.
    func answerCount(of payload: [UInt8]) -> UInt32

    /// Writes the leader's fields, such as its time, into a command before it is framed. The command may grow.
    /// A machine of record frames gets ``stamp(framed:records:baseOffset:term:)`` instead.
    func stamp(_ payload: inout [UInt8], baseOffset: UInt64, term: Term)

    /// Writes a record batch's position into the batch in its frame, which saves a copy. The buffer is valid only
    /// during the call.
    func stamp(framed payload: UnsafeMutableRawBufferPointer, records: UInt32, baseOffset: UInt64, term: Term)

    /// Whether commands can reserve the log. It never changes, and spares other machines a call for each command.
    var takesReservations: Bool { get }

    /// Returns the reservation that a command begins or ends. Such a command is a proposal of its own.
    func reservation(in payload: [UInt8]) -> Reservation?

    /// Returns the number of records in the payload, each of which takes one offset; 0 for commands.
    func recordCount(of payload: [UInt8]) -> UInt32

    /// Returns whether the host's thread may apply an entry: it must be quick and must not touch the disk.
    ///
    /// `bytes` is the size of the group's entries already applied in this turn.
    func appliesInMemory(_ entry: CommittedEntry, after bytes: Int) -> Bool

    /// Applies one entry.
    /// - Returns: the proposer's answer: a number (first sequence, base offset), or a refusal that is the same on every
    ///   replica.
    /// - Throws: if this replica can't continue; see ``StateMachineFailure/scope``.
    func apply(_ entry: CommittedEntry) throws(StateMachineFailure) -> Result<UInt64, RequestError>

    /// The answer to each command of the last applied entry, by position. If empty, each answer is the entry's result
    /// plus the position.
    var answers: [Result<UInt64, RequestError>] { get }

    /// The bytes that belong to each of ``answers``, by position. An answer past the end of this list has none.
    var answerBytes: [[UInt8]] { get }

    /// Receives a committed entry of another frame kind, such as a no-op or a membership change. The default calls
    /// ``advance(to:)``.
    func observe(_ entry: CommittedEntry)

    /// Moves the machine's position to an entry without applying it: an entry of another frame kind, or the last entry
    /// in ``ReplayMode/lastEntry``.
    func advance(to header: FrameHeader)

    /// Whether clients read from followers, which should then learn of each commit at once. Otherwise followers learn
    /// of it up to one tick later.
    var isReadOnFollowers: Bool { get }

    /// The first offset that no applied entry has removed; 0 if the machine never removes records.
    var startOffset: UInt64 { get }

    /// Allows the replica to delete its records before `offset`.
    ///
    /// The leader has applied that removal, but a full disk may keep this replica from receiving the entry.
    func discard(before offset: UInt64)

    /// Called after a batch of entries was applied.
    func didApply(through index: LogIndex)

    /// The machine's files, if they can be sent to another member as a snapshot. Only then is the log trimmed.
    var snapshotStore: (any SnapshotStore)? { get }

    /// The machine's files were replaced by those of a received snapshot, which covers everything up to `index`.
    func didInstallSnapshot(through index: LogIndex)

    /// True when the machine wants no more proposals for the moment (its background work is behind). Entries of other
    /// leaders then wait in the log.
    var needsBackpressure: Bool { get }

    /// Returns how long to throttle writers, in nanoseconds, for the entries applied since the last call.
    func takeWriteDelay() -> UInt64

    /// Whether a further write would be throttled too. Once it is false, the earlier delays end.
    var delaysWrites: Bool { get }
}

/// The entries that a state machine needs from the log after a restart.
package enum ReplayMode: Sendable {
    /// The machine applies every committed entry.
    case everyEntry
    /// The machine needs only the last committed entry, because the log itself is its data.
    case lastEntry
}

/// An error after which a state machine can't continue.
package struct StateMachineFailure: Error, Sendable, CustomStringConvertible {
    /// What happened, and what to do.
    package var description: String
    /// Whether only its group goes out of service, or the node's storage failed, which ends the node.
    package var scope: FailureScope
    /// Whether the entry has changed nothing, so that it may be applied again.
    private(set) var isRepeatable: Bool = false

    /// A failure; without a scope it ends the node.
    package init(_ description: String, scope: FailureScope = .node) {
        self.description = description
        self.scope = scope
    }

    /// A failure after which the same entry may be applied again.
    package init(repeatable description: String, scope: FailureScope) {
        self.init(description, scope: scope)
        isRepeatable = true
    }
}

/// Default implementations.
extension StateMachine {
    /// By default, replay visits every entry.
    package var replay: ReplayMode { .everyEntry }
    /// By default, the host's thread applies every entry.
    package func appliesInMemory(_ entry: CommittedEntry, after bytes: Int) -> Bool { true }
    /// By default, every command is valid.
    package func validate(_ payload: [UInt8]) -> RequestError? { nil }
    /// By default, no command counts as storing data.
    package func grows(by payload: [UInt8]) -> Bool { false }
    /// By default, every command is proposed.
    package func admit(_ payload: [UInt8], at place: LogPlace) -> Admission { .propose }
    /// Does nothing by default.
    package func withdraw(from index: LogIndex) {}
    /// By default, each command gets its own entry.
    package func join(_ commands: [[UInt8]]) -> [UInt8]? { nil }
    /// By default, each command gets one answer.
    package func answerCount(of payload: [UInt8]) -> UInt32 { 1 }
    /// By default, the payload stays unchanged.
    package func stamp(_ payload: inout [UInt8], baseOffset: UInt64, term: Term) {}
    /// By default, the batch stays unchanged.
    package func stamp(framed payload: UnsafeMutableRawBufferPointer, records: UInt32, baseOffset: UInt64, term: Term) {
    }
    /// By default, no command reserves the log.
    package var takesReservations: Bool { false }
    /// By default, no command reserves the log.
    package func reservation(in payload: [UInt8]) -> Reservation? { nil }
    /// By default, commands hold no records.
    package func recordCount(of payload: [UInt8]) -> UInt32 { 0 }
    /// By default, the answers follow from the entry's result.
    package var answers: [Result<UInt64, RequestError>] { [] }
    /// By default, answers have no bytes.
    package var answerBytes: [[UInt8]] { [] }
    /// By default, only advances the machine's position.
    package func observe(_ entry: CommittedEntry) { advance(to: entry.header) }
    /// Does nothing by default.
    package func advance(to header: FrameHeader) {}
    /// By default, followers learn of each commit at once.
    package var isReadOnFollowers: Bool { true }
    /// By default, no record is ever removed.
    package var startOffset: UInt64 { 0 }
    /// Does nothing by default.
    package func discard(before offset: UInt64) {}
    /// Does nothing by default.
    package func didApply(through index: LogIndex) {}
    /// By default, the machine never blocks proposals.
    package var needsBackpressure: Bool { false }
    /// By default, writers are never throttled.
    package func takeWriteDelay() -> UInt64 { 0 }
    /// By default false.
    package var delaysWrites: Bool { false }
    /// By default, the machine has no files to send.
    package var snapshotStore: (any SnapshotStore)? { nil }
    /// Does nothing by default.
    package func didInstallSnapshot(through index: LogIndex) {}
}
