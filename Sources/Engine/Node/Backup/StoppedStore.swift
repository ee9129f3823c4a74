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

    private let store: any KeyValueStore
    private let log: SegmentedLog

    /// Opens the store in a group's folder, whichever engine wrote it.
    /// - Returns: nil if the store is missing or damaged, or if the log does not continue it. The node reports that
    ///   when it starts.
    init?(in folder: String, log: SegmentedLog, fileSystem: any FileSystem) throws {
        var options = StoreOptions()
        options.lsm.memtableBytes = 4 << 20
        options.lsm.memoryBudgetBytes = 16 << 20
        // After a change of the engine, the other engine's older store may still be there.
        var stores: [any KeyValueStore] = []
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

    /// Makes the store's sequences and the revisions of the keys jump, and closes the store. History begins behind the
    /// jump, so a watch from the old cluster is told that it missed changes.
    func skipRevisions(_ count: UInt32) throws {
        defer { store.close() }
        try applyLog(to: KeyValueMachine(store: store, clock: { 0 }))
        guard let store = store as? any SequenceSkipping else { preconditionFailure("both engines can skip sequences") }
        try store.skipSequences(count)
        var batch: WriteBatch = WriteBatch()
        if var state = try KeyspaceState.read(from: store) {
            state.skipRevisions(count)
            state.put(into: &batch)
        }
        _ = try store.apply(batch, at: nextPosition)
        try cutLog()
    }

    /// Moves a coordinator's offsets back to the ends of their partitions, and closes the store.
    /// - Parameter end: returns nil for a topic that does not exist.
    func lowerOffsets(of group: GroupID, to end: (TopicPartition) -> UInt64?) throws {
        defer { store.close() }
        // The number serves only to route requests.
        let coordinator = try Coordinator(number: 0, group: group, store: store, clock: { 0 })
        try applyLog(to: GroupsMachine(coordinator: coordinator))
        // The store is ahead of its log if an earlier attempt was interrupted.
        if try coordinator.lowerOffsets(to: end, at: nextPosition) || store.applied.index > log.lastIndex {
            try cutLog()
        }
    }

    private var nextPosition: LogPosition {
        LogPosition(
            index: max(log.lastIndex, store.applied.index + 1), term: max(log.lastTerm, store.applied.term, 1))
    }

    private func applyLog(to machine: some StateMachine) throws {
        var next = store.applied.index + 1
        while next <= log.lastIndex {
            let frames = try log.read(from: next, through: log.lastIndex, maxBytes: Self.readBytes)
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
