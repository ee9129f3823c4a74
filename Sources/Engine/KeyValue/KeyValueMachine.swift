// The key-value group's state machine. Entries are write batches or command lists; the store is an LSM tree (or a hash
// log) without a log of its own. Only the leader reads a clock, to stamp its proposals, so replicas that applied the
// same entries have the same keys and sessions.
public import Cluster
import FileIO
import Raft
import ReplicatedStore
public import SegmentedLog
public import Storage
import Synchronization

/// Applies the key-value group's entries to a store, and deduplicates session writes.
public final class KeyValueMachine: StateMachine {
    let store: any KeyValueStore
    /// The results of the last applied command list; empty after a plain write batch.
    private(set) public var answers: [Result<UInt64, RequestError>] = []
    var sessions: SessionTable
    /// Locked because the host's thread reads it while a worker applies entries.
    private let clusterClock: Mutex<ClusterClock>
    /// The last entry that `sessions` reflects.
    private var applied: UInt64
    private var owedNanoseconds: UInt64 = 0

    /// The store that sends and installs snapshots.
    public let snapshotStore: (any SnapshotStore)?
    /// `sessions` must be reloaded, after a snapshot or a skipped entry.
    private var mustReadSessions = false
    private let diagnostics: Diagnostics

    /// Creates the state machine and loads the sessions from the store.
    ///
    /// `snapshots` is nil for a store that is never sent. `clock` returns monotonic nanoseconds and is read only while
    /// this node leads.
    public init(
        store: any KeyValueStore, snapshots: (any SnapshotStore)? = nil, limits: SessionLimits = SessionLimits(),
        diagnostics: Diagnostics = Diagnostics(), clock: @escaping @Sendable () -> UInt64
    ) throws(StorageError) {
        self.store = store
        self.diagnostics = diagnostics
        snapshotStore = snapshots
        applied = store.applied.index
        sessions = try SessionTable(limits: limits, store: store)
        clusterClock = Mutex(ClusterClock(start: sessions.latestTime, clock: clock))
    }

    /// Checks that the sessions can be loaded from a store.
    public static func check(_ store: any KeyValueStore) throws(StorageError) {
        _ = try SessionTable(limits: SessionLimits(), store: store)
    }

    /// Key-value entries are command frames.
    public var frameKind: FrameKind { .command }
    /// The last entry that the store covers.
    public var appliedAtStart: UInt64 { store.applied.index }
    /// Whether the store asks writers to wait.
    public var needsBackpressure: Bool { store.needsBackpressure }

    /// Returns and resets the throttle delay that the store has asked for, in nanoseconds.
    public func takeWriteDelay() -> UInt64 {
        defer { owedNanoseconds = 0 }
        return owedNanoseconds
    }

    /// Refuses a payload that is malformed or empty, or violates ``KeyValueLimits``.
    public func validate(_ payload: [UInt8]) -> RequestError? {
        if CommandList.isList(payload) {
            guard let list = CommandList.decode(payload[...]), !list.commands.isEmpty else { return Self.unreadable }
            return list.commands.lazy.compactMap(\.problem).first
        }
        guard payload.prefix(8).allSatisfy({ $0 == 0 }), let batch = try? WriteBatch(validating: payload),
            !batch.isEmpty
        else { return Self.unreadable }
        return KeyValueLimits.check(batch)
    }

    /// Returns the number of answers that applying a payload produces.
    public func answerCount(of payload: [UInt8]) -> UInt32 {
        if CommandList.isList(payload) {
            return CommandList.decode(payload[...]).map { CommandList.answerCount(of: $0.commands) } ?? 1
        }
        return (try? WriteBatch(validating: payload)).map { UInt32(clamping: $0.count) } ?? 1
    }

    private static let unreadable = RequestError.invalid(
        .corruptBatch, "the command is malformed, or of a kind that this version does not know; it wrote nothing")

    /// Combines several payloads into one log entry; nil if one is malformed.
    public func join(_ commands: [[UInt8]]) -> [UInt8]? {
        if commands.contains(where: { CommandList.isList($0) }) { return CommandList.join(commands) }
        var joined = WriteBatch()
        for command in commands {
            // Commands were validated on arrival, so a failure here would be a bug in this node.
            guard let batch = try? WriteBatch(validating: command) else { return nil }
            joined.append(contentsOf: batch)
        }
        return joined.bytes
    }

    /// Writes the leader's time into a command list. Plain write batches have no time.
    public func stamp(_ payload: inout [UInt8], baseOffset: UInt64, term: UInt64) {
        guard CommandList.isList(payload) else { return }
        CommandList.stamp(&payload, time: clusterClock.withLock { $0.now(term: term) })
    }

    /// Makes the next command list reload the sessions.
    public func didInstallSnapshot(through index: UInt64) {
        mustReadSessions = true
    }

    /// The most bytes that the host's thread applies in one turn.
    static let bytesPerTurn = 64 * 1024

    /// Whether the host's thread may apply the entry: it must fit the turn's byte budget and need no disk access.
    public func appliesInMemory(_ entry: CommittedEntry, after bytes: Int) -> Bool {
        guard store.appliesInMemory, bytes + entry.payload.count <= Self.bytesPerTurn else { return false }
        return !CommandList.isList(entry.payload)
            || !mustReadSessions && store.applied.index == applied && !CommandList.readsStore(entry.payload)
    }

    /// Applies an entry atomically and returns its first revision. An unreadable entry is reported and skipped.
    /// - Throws: `StateMachineFailure` if the store fails.
    public func apply(_ entry: CommittedEntry) throws(StateMachineFailure) -> Result<UInt64, RequestError> {
        if !answers.isEmpty { answers = [] }
        let position = LogPosition(index: entry.index, term: entry.term)
        defer { owedNanoseconds += store.writeDelayNanoseconds(bytes: entry.payload.count) }
        do throws(StorageError) {
            if CommandList.isList(entry.payload) {
                guard let list = CommandList.decode(entry.payload) else { return try skip(entry, at: position) }
                return try applyList(list, entry, at: position)
            }
            guard let batch = try? WriteBatch(validating: Array(entry.payload)) else {
                return try skip(entry, at: position)
            }
            let first = try store.apply(batch, at: position)
            applied = entry.index
            return .success(first)
        } catch {
            throw StateMachineFailure("\(error)", scope: error.scope)
        }
    }

    /// A committed entry that can't be read changes nothing, on any replica.
    private func skip(
        _ entry: CommittedEntry, at position: LogPosition
    ) throws(StorageError) -> Result<UInt64, RequestError> {
        _ = try store.apply(WriteBatch(), at: position)
        // Reloading undoes the entry's changes to the sessions in memory.
        mustReadSessions = true
        applied = entry.index
        diagnostics.report(.unreadableCommand, "entry \(entry.index) of keyvalue: \(Self.unreadable)")
        return .failure(Self.unreadable)
    }

    private func applyList(
        _ list: (time: UInt64, commands: [KeyValueCommand]), _ entry: CommittedEntry, at position: LogPosition
    ) throws(StorageError) -> Result<UInt64, RequestError> {
        if mustReadSessions || store.applied.index != applied {
            mustReadSessions = false
            sessions = try SessionTable(limits: sessions.limits, store: store)
            clusterClock.withLock { [sessions] in $0.saw(sessions.latestTime) }
        }
        clusterClock.withLock { $0.saw(list.time) }
        var run = CommandRun(machine: self, index: entry.index, time: list.time)
        do throws(StorageError) {
            for command in list.commands { try run.perform(command) }
            try run.finish()
        } catch {
            switch error {
            case .keyTooLong, .valueTooLong, .invalidBatch: return try skip(entry, at: position)
            default: throw error
            }
        }
        answers = run.answers
        let first = try store.apply(run.batch, at: position)
        applied = entry.index
        return .success(first)
    }
}
