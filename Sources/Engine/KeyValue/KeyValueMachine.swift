// The key-value group's state machine. Entries are write batches or command lists; the store is an LSM tree (or a hash
// log) without a log of its own. Only the leader reads a clock, to stamp its proposals, so replicas that applied the
// same entries have the same rows. A store begins to keep revisions with the first command list that carries a
// keyspace stamp; see Docs/Formats/key-value-commands.md.
import Base
package import Cluster
import FileIO
import Raft
import ReplicatedStore
package import SegmentedLog
package import Storage

/// Applies the key-value group's entries to a store, and deduplicates session writes.
package final class KeyValueMachine: StateMachine {
    let store: SwitchableStore
    /// The results of the last applied command list; empty after a plain write batch.
    private(set) package var answers: [Result<UInt64, RequestError>] = []
    /// The bytes of those results, by position. It ends with the last result that has bytes.
    private(set) package var answerBytes: [[UInt8]] = []
    /// A summary of the keys, which other threads can use without reading the store.
    package let status: KeyspaceStatus
    /// The newest changes, for watches.
    package let changes: ChangeRing
    var sessions: SessionTable
    var chains: ChainTable
    /// Only tests use other limits than the defaults.
    var limits: ApplyLimits
    /// The content of the store's state row; nil until the store keeps revisions.
    private var state: KeyspaceState?
    /// Buffers for the writes of the entry and of the command being applied. They are reused to avoid allocations.
    let rows: EntryRows
    let writer: CommandWriter
    /// The entry that was decoded for the forecast, until it is applied.
    private var decoded: (index: UInt64, stamp: CommandList.Stamp, commands: [KeyValueCommand])?
    /// The last entry that `state` reflects. If the store's own index differs, a snapshot has replaced the store.
    private var applied: UInt64
    private var owedNanoseconds: UInt64 = 0
    private let wallClock: AgreedClock
    /// A random number that tells a value with a header from a plain one. It is used only if this node leads when the
    /// store begins to keep revisions.
    private let marker: UInt64

    /// The store that sends and installs snapshots.
    package private(set) var snapshotStore: (any SnapshotStore)?
    /// `sessions` and `chains` must be reloaded, after a snapshot or a skipped entry.
    private var mustReadSessions = false
    private let diagnostics: Diagnostics
    /// Counts the sessions and the leases. They are replicated, so the budget never limits them.
    private let tables: MemoryGrant

    /// Creates the state machine of a store that is never sent or replaced.
    package convenience init(
        store: any StorageEngine, limits: SessionLimits = SessionLimits(), diagnostics: Diagnostics = Diagnostics(),
        clock: @escaping @Sendable () -> UInt64
    ) throws(StorageError) {
        try self.init(
            store: SwitchableStore(store), limits: limits, diagnostics: diagnostics, clock: clock,
            wallClock: AgreedClock(of: nil), seed: UInt64.random(in: 0...UInt64.max))
    }

    /// Creates the state machine and loads the sessions from the store.
    /// - Parameters:
    ///   - clock: monotonic nanoseconds. Applied state depends on it only through the entries that this node stamps.
    ///   - wallClock: read only while this node leads.
    ///   - seed: gives the marker of records, so clients must not be able to guess it.
    package init(
        store: SwitchableStore, snapshots: (any SnapshotStore)? = nil, limits: SessionLimits = SessionLimits(),
        diagnostics: Diagnostics = Diagnostics(), clock: @escaping @Sendable () -> UInt64,
        wallClock: AgreedClock, seed: UInt64, ringBytes: Int = WatchLimits.ringBytes,
        memory: MemoryBudget = .unlimited, applyLimits: ApplyLimits = ApplyLimits()
    ) throws(StorageError) {
        let sessions = try SessionTable(limits: limits, store: store)
        let stored = try KeyspaceStatus.Stored(store)
        let rows = EntryRows(store)
        chains = try ChainTable(store: store)
        self.store = store
        self.limits = applyLimits
        self.diagnostics = diagnostics
        self.wallClock = wallClock
        status = KeyspaceStatus(clock: clock)
        self.sessions = sessions
        self.rows = rows
        writer = CommandWriter(rows: rows)
        tables = MemoryGrant(for: .store, in: memory)
        changes = ChangeRing(bytesMax: ringBytes, memory: memory)
        var random = SeededRandom(seed: seed)
        marker = max(random.next(), 1)
        snapshotStore = snapshots
        applied = stored.index
        adopt(stored)
        status.saw(time: sessions.latestTime)
        // Readers see a received store before the host calls `didInstallSnapshot`.
        store.observeReplacement { [status] (new) throws(StorageError) in
            try status.learnMarker(from: new)
        }
    }

    /// Checks that the sessions, the leases and the state of the keys can be loaded from a store.
    package static func check(_ store: any StorageEngine) throws(StorageError) {
        _ = try SessionTable(limits: SessionLimits(), store: store)
        _ = try ChainTable(store: store)
        _ = try KeyspaceStatus.Stored(store)
    }

    /// Key-value entries are command frames.
    package var frameKind: FrameKind { .command }
    /// The last entry that the store covers.
    package var appliedAtStart: UInt64 { store.applied.index }
    /// Whether the store asks writers to wait.
    package var needsBackpressure: Bool { store.needsBackpressure }
    package var delaysWrites: Bool { store.writeDelayNanoseconds(bytes: 1) > 0 }

    /// Frees the last entry's answers if they are large. The host has them now, and an idle node must not keep them.
    package func didApply(through index: UInt64) {
        if answerBytes.reduce(0, { $0 + $1.count }) > MemoryBudget.smallBytesMax { (answers, answerBytes) = ([], []) }
    }

    /// Returns and resets the throttle delay that the store has asked for, in nanoseconds.
    package func takeWriteDelay() -> UInt64 {
        defer { owedNanoseconds = 0 }
        return owedNanoseconds
    }

    /// Refuses a payload that is malformed or empty, or violates ``KeyValueLimits``.
    package func validate(_ payload: [UInt8]) -> RequestError? {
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
    package func answerCount(of payload: [UInt8]) -> UInt32 {
        if CommandList.isList(payload) {
            return CommandList.decode(payload[...]).map { CommandList.answerCount(of: $0.commands) } ?? 1
        }
        return (try? WriteBatch(validating: payload)).map { UInt32(clamping: $0.count) } ?? 1
    }

    private static let unreadable = RequestError.invalid(
        .corruptBatch, "the command is malformed, or of a kind that this version does not know; it wrote nothing")

    /// Combines several payloads into one log entry; nil if one is malformed.
    package func join(_ commands: [[UInt8]]) -> [UInt8]? {
        if commands.contains(where: { CommandList.isList($0) }) { return CommandList.join(commands) }
        var joined = WriteBatch(reserving: commands.reduce(0) { $0 + $1.count })
        for command in commands {
            // Commands were validated on arrival, so a failure here would be a bug in this node.
            guard let batch = try? WriteBatch(validating: command) else { return nil }
            joined.append(contentsOf: batch)
        }
        return joined.bytes
    }

    /// Writes the leader's clocks into a command list. A plain write batch has no time, so with history, whose age is
    /// bounded, it becomes a list.
    package func stamp(_ payload: inout [UInt8], baseOffset: UInt64, term: UInt64) {
        let known = status.marker
        guard CommandList.isList(payload) || known != nil && status.state?.hasHistory == true else { return }
        let time = status.clusterTime(term: term)
        guard known != nil || CommandList.usesKeyspace(payload) else { return CommandList.stamp(&payload, time: time) }
        let (now, holds) = wallClock.stamp()
        CommandList.stamp(
            &payload, time: time,
            keyspace: CommandList.KeyspaceStamp(unixMilliseconds: now, marker: known ?? marker, holdsExpiry: holds))
    }

    /// Adopts the state of the new store, and makes the next command list reload the sessions.
    package func didInstallSnapshot(through index: UInt64) {
        mustReadSessions = true
        // If the store can't be read, `applied` stays behind, so the next entry tries again and reports the error.
        if let stored = status.takeReceived(at: index) ?? (try? KeyspaceStatus.Stored(store)) { adopt(stored) }
    }

    /// Begins again with a store that was opened anew. The machine's group must not run.
    package func restart(with snapshots: any SnapshotStore) {
        snapshotStore = snapshots
        didInstallSnapshot(through: store.applied.index)
    }

    private func adopt(_ stored: KeyspaceStatus.Stored) {
        state = stored.state
        applied = stored.index
        status.reset(to: stored)
        changes.reset(to: stored.state?.revision ?? 0)
        countTables()
    }

    private func countTables() {
        // A hash table is about half full.
        let bytes = sessions.memoryBytes + Int(state?.leaseCount ?? 0) * 2 * (MemoryLayout<LeaseRow>.stride + 8)
        let steps = bytes - bytes % MemoryBudget.smallBytesMax
        if steps != tables.bytes { tables.resize(to: steps) }
    }

    /// The most bytes that the host's thread applies in one turn.
    static let bytesPerTurn = 64 * 1024
    /// The most commands of an entry that the host's thread applies if they read. They take less than a millisecond.
    static let readingCommandsMax: UInt32 = 256

    /// Whether the host's thread may apply the entry: it must fit the turn's byte budget and need no disk access.
    package func appliesInMemory(_ entry: CommittedEntry, after bytes: Int) -> Bool {
        let store = store.current
        if bytes == 0 { rows.forecast.beginTurn() }
        guard store.appliesInMemory, bytes + entry.payload.count <= Self.bytesPerTurn else { return false }
        guard store.applied.index == applied, state?.hasHistory != true else { return false }
        guard CommandList.isList(entry.payload) else {
            return state == nil || WriteBatch.hasOnlyPuts(encoded: entry.payload)
        }
        let keepsRevisions = state != nil || CommandList.usesKeyspace(entry.payload)
        guard !mustReadSessions else { return false }
        guard CommandList.readsStore(entry.payload, deletesRead: keepsRevisions) else { return true }
        guard CommandList.count(in: entry.payload) <= Self.readingCommandsMax,
            let (stamp, commands) = CommandList.decode(entry.payload)
        else { return false }
        decoded = (entry.index, stamp, commands)
        return rows.forecast.isInMemory(commands, of: store)
    }

    /// Applies an entry atomically and returns its first revision. An unreadable entry is reported and skipped.
    /// - Throws: `StateMachineFailure` if the store fails.
    package func apply(_ entry: CommittedEntry) throws(StateMachineFailure) -> Result<UInt64, RequestError> {
        if !answers.isEmpty { (answers, answerBytes) = ([], []) }
        let position = LogPosition(index: entry.index, term: entry.term)
        // It is never replaced while an entry is applied, so its calls need no lock.
        let store = store.current
        var writtenBytes = entry.payload.count
        defer { owedNanoseconds += store.writeDelayNanoseconds(bytes: writtenBytes) }
        do throws(StorageError) {
            if store.applied.index != applied {
                mustReadSessions = true
                adopt(try KeyspaceStatus.Stored(store))
            }
            let isList = CommandList.isList(entry.payload)
            if !isList, state == nil {
                let first = try BorrowedBatch.validating(entry.payload) { (batch) throws(StorageError) in
                    try store.apply(borrowed: batch, at: position)
                }
                guard let first else { return try skip(entry, at: position) }
                applied = entry.index
                return .success(first)
            }
            defer { rows.removeAll() }
            rows.forecast.checkRows(of: store)
            guard let first = isList ? try applyList(entry, at: position) : try applyPlain(entry, at: position) else {
                return try skip(entry, at: position)
            }
            // History and deadlines make the store write more than the entry holds.
            if state != nil { writtenBytes = rows.batch.bytes.count }
            return .success(first)
        } catch {
            // Reloading undoes the entry's changes to the sessions in memory. The store has taken all of it or nothing.
            mustReadSessions = true
            throw StateMachineFailure(repeatable: "\(error)", scope: error.scope)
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

    /// Applies a write batch to a store that keeps revisions. Returns the first revision; nil if it is unreadable.
    private func applyPlain(_ entry: CommittedEntry, at position: LogPosition) throws(StorageError) -> UInt64? {
        guard let state else { return nil }
        var keys = begin(entry, from: state, stamp: CommandList.Stamp(time: state.clusterTime))
        do throws(KeyspaceError) {
            let first = try BorrowedBatch.validating(entry.payload) { (batch) throws(KeyspaceError) in
                try keys.write(batch, deadline: nil)
            }
            if first == nil { return nil }
        } catch {
            if case .storage(let failure) = error { throw failure }
            return nil
        }
        try commit(&keys, at: position)
        return state.revision + 1
    }

    /// Returns the first revision; nil if the list is unreadable.
    private func applyList(_ entry: CommittedEntry, at position: LogPosition) throws(StorageError) -> UInt64? {
        guard let (stamp, commands) = decode(entry) else { return nil }
        if mustReadSessions {
            sessions = try SessionTable(limits: sessions.limits, store: store)
            chains = try ChainTable(store: store)
            mustReadSessions = false
            status.saw(time: sessions.latestTime)
        }
        status.saw(time: stamp.time)
        defer { countTables() }
        // Revisions begin with the first list that carries a keyspace stamp.
        let before =
            state ?? stamp.keyspace.map { KeyspaceState(marker: max($0.marker, 1), base: store.lastSequence) }
        var run = CommandRun(
            machine: self, keys: before.map { begin(entry, from: $0, stamp: stamp) }, index: entry.index,
            time: stamp.time, answerCount: Int(CommandList.answerCount(of: commands)))
        do throws(KeyspaceError) {
            for command in commands { try run.perform(command) }
        } catch {
            if case .storage(let failure) = error { throw failure }
            return nil
        }
        var keys = run.finish()
        (answers, answerBytes) = (run.answers, run.answerBytes)
        guard let before, var keys = keys.take() else {
            let first = try store.apply(rows.batch, at: position)
            applied = entry.index
            return first
        }
        try commit(&keys, at: position)
        return before.revision + 1
    }

    /// Returns an entry's list, whose keys are prefetched; nil if it is unreadable.
    private func decode(_ entry: CommittedEntry) -> (CommandList.Stamp, [KeyValueCommand])? {
        if let known = decoded.take(), known.index == entry.index { return (known.stamp, known.commands) }
        guard let (stamp, commands) = CommandList.decode(entry.payload) else { return nil }
        if commands.count > Self.readingCommandsMax { _ = rows.forecast.isInMemory(commands, of: store.current) }
        return (stamp, commands)
    }

    private func begin(_ entry: CommittedEntry, from state: KeyspaceState, stamp: CommandList.Stamp) -> KeyspaceEntry {
        KeyspaceEntry(
            state: state, stamp: stamp, index: entry.index, payloadBytes: entry.payload.count, writer: writer,
            limits: limits)
    }

    /// Writes the entry's rows to the store, and then tells readers and watches.
    private func commit(_ keys: inout KeyspaceEntry, at position: LogPosition) throws(StorageError) {
        keys.finish()
        assert(keys.state.revision >= state?.revision ?? 0, "an entry lowers the revision")
        assert(state.map { $0.marker == keys.state.marker } ?? true, "an entry changes the marker of stored values")
        if keys.state != state { keys.state.put(into: &rows.batch) }
        // A reader that meets a header must know the marker.
        if state == nil { status.publish(marker: keys.state.marker) }
        _ = try store.apply(rows.batch, at: position)
        applied = position.index
        if keys.state.revision != state?.revision { changes.append(keys.events, through: keys.state.revision) }
        state = keys.state
        status.update(to: keys.state, leases: keys.changedLeases, sweep: keys.sweepNews, deadlines: keys.deadlineCount)
    }
}

extension KeyValueMachine {
    package var takesReservations: Bool { true }

    package func reservation(in payload: [UInt8]) -> Reservation? { CommandList.reservation(in: payload) }
}
