// The work that the core asks of its host, collected over one or more steps and drained by the host. The order
// contract: the snapshot is installed, the log cut, entries and hard state are made durable, then `afterDurable` may
// leave; everything in `messages` may leave at once. Storage work must be carried out in the order in which it was
// drained, and `afterDurable` waits for all work drained before it too, even when its own drain had none.

/// The core's output for the host to carry out. Reused between turns: `removeAll` keeps the capacity.
public struct Ready: Sendable {
    /// Messages that may be sent before anything is durable: appends, heartbeats, pre-votes, read confirmations.
    public var messages: [Message] = []

    /// The log must be replaced by the received snapshot that ends here; comes before the fields below.
    public var snapshot: SnapshotPoint?
    /// Entries to append (contiguous), after dropping everything from `truncateFrom` on. Empty when there is none.
    public var entries: [EntryHeader] = []
    /// Entries with this index and above are void and must be overwritten or cut first.
    public var truncateFrom: LogIndex?
    /// The hard state to persist after a new term, vote or recovery flag, or the commit of a membership change; else
    /// nil.
    public var hardState: HardState?
    /// Messages to send only after this and all earlier storage writes are durable, such as vote requests, vote
    /// responses and append responses.
    public var afterDurable: [Message] = []

    /// The new ``RaftCore/applicableIndex``, if it advanced. The host may apply entries up to it.
    public var commit: LogIndex?
    /// Confirmed reads: serve them once the state machine has applied `index`.
    public var reads: [ReadState] = []
    /// Contexts of reads that will never be confirmed. The host may retry them under a new context.
    public var droppedReads: [UInt64] = []
    /// The members, when they changed; to be stored with the state machine.
    public var configuration: Configuration?
    /// Role or leader, when either changed.
    public var softState: SoftState?
    /// Peers that need entries which the log no longer has: send each a `snapshot` message with the newest snapshot,
    /// and say ``Input/snapshotFinished(_:index:)`` when that is over.
    public var snapshotsNeeded: [NodeID] = []

    /// Creates an empty output.
    public init() {}

    /// Whether this output contains anything to write to storage.
    @inlinable
    public var needsStorage: Bool {
        snapshot != nil || !entries.isEmpty || truncateFrom != nil || hardState != nil
    }

    /// Whether the host has nothing to carry out.
    package var isEmpty: Bool { messages.isEmpty && hasOnlyMessages }

    /// Whether the host has nothing to carry out but to send ``messages``.
    package var hasOnlyMessages: Bool {
        !needsStorage && afterDurable.isEmpty && commit == nil && reads.isEmpty && droppedReads.isEmpty
            && configuration == nil && softState == nil && snapshotsNeeded.isEmpty
    }

    /// Clears all fields and keeps the arrays' capacity.
    public mutating func removeAll() {
        if !messages.isEmpty { messages.removeAll(keepingCapacity: true) }
        snapshot = nil
        if !entries.isEmpty { entries.removeAll(keepingCapacity: true) }
        truncateFrom = nil
        hardState = nil
        if !afterDurable.isEmpty { afterDurable.removeAll(keepingCapacity: true) }
        commit = nil
        if !reads.isEmpty { reads.removeAll(keepingCapacity: true) }
        if !droppedReads.isEmpty { droppedReads.removeAll(keepingCapacity: true) }
        configuration = nil
        softState = nil
        if !snapshotsNeeded.isEmpty { snapshotsNeeded.removeAll(keepingCapacity: true) }
    }
}

/// A read that may be answered from state that covers `index` (thesis §6.4, ReadIndex).
public struct ReadState: Hashable, Sendable {
    /// The context that the host passed with the read request.
    public var context: UInt64
    /// The entry that must be applied before the read is served.
    public var index: LogIndex
    /// Creates a confirmed read.
    public init(context: UInt64, index: LogIndex) {
        self.context = context
        self.index = index
    }
}
