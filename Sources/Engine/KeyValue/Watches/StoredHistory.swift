// Gives watches the history in the store's rows. Each call reads one view, so the oldest revision and the rows belong
// to the same moment.
package import Cluster
package import Storage

/// The history of a store.
private struct StoredHistory: WatchHistory {
    let store: any StorageEngine
    let ring: ChangeRing

    func bounds() throws(KeyspaceError) -> (revision: UInt64, oldestRevision: UInt64?) {
        let keyspace = try view()
        return (keyspace.revision, keyspace.hasHistory ? keyspace.oldestRevision : nil)
    }

    func replay(_ query: WatchQuery, from revision: UInt64) throws(KeyspaceError) -> WatchBatch {
        let keyspace = try view()
        guard keyspace.hasHistory else { throw .refused(.historyIsOff) }
        // A store that is being replaced may be behind what the watch has seen.
        guard revision <= keyspace.revision else { throw .refused(.futureRevision) }
        var batch = try keyspace.events(
            in: query.range, from: revision, withPrevious: query.returnsPrevious,
            findsRecreations: query.splitsRecreations, bytesMax: ring.memory.watchBatchBytes, sharing: ring.index)
        batch.events = batch.events.shown(to: query)
        return batch
    }

    private func view() throws(KeyspaceError) -> StoredKeyspace<StoreRows> {
        guard let keyspace = try StoredKeyspace(rows: StoreRows(store)) else { throw .refused(.futureRevision) }
        return keyspace
    }
}

extension WatchHub {
    /// Creates the hub of a store whose machine appends to `ring`.
    /// - Parameter matching: nil to match changes on `blocking`, where history is read.
    package convenience init(
        ring: ChangeRing, store: any StorageEngine, blocking: any BlockingExecutor, matching: Matching? = nil
    ) {
        let history = StoredHistory(store: store, ring: ring)
        self.init(ring: ring, history: history, blocking: blocking, matching: matching)
    }
}
