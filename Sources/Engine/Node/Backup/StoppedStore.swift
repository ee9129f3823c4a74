// Changes the store of a group that does not run and is about to have one member. The change is in no log entry, so the
// log is cut behind it: a later member must receive the store, and never rebuild it from the log. Blocks.
import Cluster
import ConsumerGroups
import FileIO
import GroupService
import KeyValue
import SegmentedLog
import Storage

/// A store with its log. All entries of the log count as committed.
struct StoppedStore {
    private static let readBytes = 1 << 20

    /// For a store that a tool opens, which needs little memory.
    static var options: StoreOptions {
        var options = StoreOptions()
        options.lsm.memtableBytes = 4 << 20
        options.lsm.memoryBudgetBytes = 16 << 20
        return options
    }

    private let store: any StorageEngine
    private let log: SegmentedLog

    /// Opens the store in a group's folder, whichever engine wrote it.
    /// - Returns: nil if the store is missing or damaged, or if the log does not continue it. The node reports that
    ///   when it starts.
    init?(in folder: String, log: SegmentedLog, fileSystem: any FileSystem) throws {
        let options = Self.options
        // After a change of the engine, the other engine's older store may still be there.
        var stores: [any StorageEngine] = []
        for kind in StorageEngineKind.allCases where try fileSystem.exists("\(folder)/\(kind.rawValue)") {
            do throws(StorageError) {
                let directory = "\(folder)/\(kind.rawValue)"
                stores.append(try openStore(kind: kind, directory: directory, fileSystem: fileSystem, options: options))
            } catch {
                if case .io = error { throw error }
            }
        }
        let newest = stores.filter { log.firstIndex <= $0.applied.index + 1 }.max {
            $0.applied.index < $1.applied.index
        }
        for store in stores where store !== newest { store.close() }
        guard let newest else { return nil }
        store = newest
        self.log = log
    }

    /// Adopts an open store. Entries between its end and the log's start count as lost.
    init(_ store: any StorageEngine, log: SegmentedLog) {
        self.store = store
        self.log = log
    }

    /// Makes the store's sequences, the revisions of the keys and the log's index jump, and closes the store. History
    /// begins behind the jump, so a watch from before is told that it missed changes.
    /// - Parameter lost: the first entry of the log that only stands in for a lost one.
    func skipRevisions(_ gaps: NumberGaps, lost: UInt64? = nil) throws {
        defer { store.close() }
        // Entries after lost ones can't get their old revisions, and must not get those of other entries.
        var front = lostFront
        if front == nil, let lost, lost > store.applied.index {
            try applyLog(to: KeyValueMachine(store: store, clock: { 0 }), through: lost - 1)
            front = LogPosition(index: lost, term: log.term(at: lost) ?? 0)
        }
        if let front { _ = try store.apply(jump(gaps), at: front) }
        try applyLog(to: KeyValueMachine(store: store, clock: { 0 }))
        let end = LogPosition(index: gaps.revision(after: nextPosition.index), term: nextPosition.term)
        _ = try store.apply(front == nil ? jump(gaps) : WriteBatch(), at: end)
        try cutLog()
    }

    /// Skips sequences, and returns the batch that skips revisions. Until a store keeps revisions, its sequences stand
    /// for them.
    private func jump(_ gaps: NumberGaps) throws -> WriteBatch {
        var state = try KeyspaceState.read(from: store)
        let last = gaps.revision(after: max(store.lastSequence, state?.revision ?? 0))
        try store.skipSequences(through: last)
        var batch = WriteBatch()
        state?.skipRevisions(through: last)
        state?.put(into: &batch)
        return batch
    }

    /// Moves a coordinator's offsets back to the ends of their partitions, raises the epochs of its groups to `epoch`,
    /// and closes the store.
    /// - Parameter end: returns nil to leave a partition's offsets alone.
    func reconcileGroups(of group: GroupID, epoch: Int32, end: (TopicPartition) -> UInt64?) throws {
        defer { store.close() }
        try skipLostFront()
        // The number serves only to route requests.
        let coordinator = try Coordinator(number: 0, group: group, store: store, clock: { 0 })
        try applyLog(to: GroupsMachine(coordinator: coordinator))
        // The store is ahead of its log if an earlier attempt was interrupted.
        if try coordinator.reconcile(ends: end, epoch: epoch, at: nextPosition) || store.applied.index > log.lastIndex {
            try cutLog()
        }
    }

    /// Moves the store to the log's start, if it ends before; durable on return.
    func skipLostFront() throws(StorageError) {
        guard let lostFront else { return }
        _ = try store.apply(WriteBatch(), at: lostFront)
        try store.flush()
    }

    /// The last entry that neither the store nor the log has.
    private var lostFront: LogPosition? {
        let front = log.firstIndex - 1
        return front > store.applied.index ? LogPosition(index: front, term: log.term(at: front) ?? 0) : nil
    }

    private var nextPosition: LogPosition {
        LogPosition(
            index: max(log.lastIndex, store.applied.index + 1), term: max(log.lastTerm, store.applied.term, 1))
    }

    private func applyLog(to machine: some StateMachine, through end: UInt64 = .max) throws {
        var next = store.applied.index + 1
        let last = min(end, log.lastIndex)
        while next <= last {
            let frames = try log.read(from: next, through: last, maxBytes: Self.readBytes)
            guard !frames.isEmpty else { throw SnapshotFailure("entry \(next) is missing in \(log.path)") }
            for (position, header) in frames.headers.enumerated() where header.kind == machine.frameKind {
                _ = try machine.apply(CommittedEntry(header: header, payload: frames.payload(position)))
            }
            while store.needsBackpressure, try store.performMaintenance() {}
            next = frames.lastIndex + 1
        }
    }

    private func cutLog() throws {
        try store.flush()
        try log.reset(to: store.flushed.index, term: store.flushed.term, nextOffset: log.nextOffset)
    }
}
