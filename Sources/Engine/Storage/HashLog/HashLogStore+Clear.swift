// A batch that deletes all keys outside ``ReservedKeys`` reads none of them. The rows that are left go into a new file
// and a new index, which take the place of all others at one moment. The old files must stay on disk until a checkpoint
// no longer names them.
internal import Synchronization

extension HashLogStore {
    /// A state that is not the store's: one that is being built, or a replaced one that views still read.
    final class DetachedState: Sendable {
        /// Taken after the store's lock.
        let state: Mutex<State>

        init(_ state: consuming sending State) { self.state = Mutex(state) }
    }

    /// If the reserved rows that are left have more bytes, the keys are deleted one by one.
    static let keptBytesMax: Int = 256 << 20

    /// Applies a batch if it deletes all keys that are not reserved. Returns its first sequence; nil for other batches.
    func applyClearing(_ batch: WriteBatch, at position: LogPosition) throws(StorageError) -> UInt64? {
        let ranges = batch.filter { $0.kind == .deleteRange }
        let lastKey = [UInt8](repeating: 0xFF, count: StorageLimits.keyBytesMax)
        guard batch.bytes.count <= HashLogOptions.batchBytesMax,
            ranges.contains(where: { $0.key.isEmpty && !$0.value.lexicographicallyPrecedes(ReservedKeys.prefix) }),
            ranges.contains(where: { $0.covers(ReservedKeys.end) && $0.covers(lastKey) }),
            let rows = try rowsLeft(by: batch, ranges: ranges),
            Self.fitsOneFile(operations: rows.count, encodedBytes: rows.bytes.count)
        else { return nil }
        let other = try state.withLock { (state) throws(StorageError) -> DetachedState in
            try state.checkWrite(at: position)
            guard state.nextNumber < KeySlot.removed else { throw .exhausted(Self.lacksNumbers) }
            let start = HashLogCheckpoint(
                store: store, applied: position, lastSequence: state.sequence, nextNumber: state.nextNumber, files: [])
            state.nextNumber += 1
            return DetachedState(State(index: try KeyIndex(source: state.index.source), checkpoint: start))
        }
        let first = try other.state.withLock { (new) throws(StorageError) -> UInt64 in
            let first = new.sequence + 1
            // Each key has one record, so all can share a sequence.
            let offsets = [UInt32](repeating: 0, count: rows.count)
            if !rows.isEmpty { try write(rows, firstSequence: first, offsets: offsets, &new) }
            new.sequence += UInt64(batch.count)
            return first
        }
        exchangeState(with: other)
        return first
    }

    private func exchangeState(with other: DetachedState) {
        state.withLock { old in
            other.state.withLock { new in
                (new.nextNumber, new.flushed, new.failure) = (old.nextNumber, old.flushed, old.failure)
                new.droppedFiles = old.droppedFiles + old.files.keys.sorted()
                new.viewsOpened = old.viewsOpened
                swap(&new.detachedViews, &old.detachedViews)
                for view in old.replaced.keys { new.detachedViews[view] = other }
                swap(&old, &new)
            }
        }
    }

    /// Puts of all rows that the store has after a batch which clears it; nil if they are too large.
    private func rowsLeft(by batch: WriteBatch, ranges: [WriteBatch.Operation]) throws(StorageError) -> WriteBatch? {
        var rows: [[UInt8]: [UInt8]] = [:]
        var bytes = 0
        // Only the thread that applies changes the rows, so they are of one moment.
        let reserved = state.withLock { $0.reservedKeys }
        var start = ReservedKeys.prefix
        while let key = reserved.keys(from: start, limit: 1).first {
            if let range = ranges.first(where: { $0.covers(key) }) {
                start = range.value
                continue
            }
            let value = try get(key)
            rows[key] = value
            bytes += key.count + (value?.count ?? 0)
            guard bytes <= Self.keptBytesMax else { return nil }
            start = key + [0]
        }
        for operation in batch {
            switch operation.kind {
            case .put: rows[operation.key] = operation.value
            case .delete: rows[operation.key] = nil
            case .deleteRange: rows = rows.filter { !operation.covers($0.key) }
            }
        }
        var puts = WriteBatch()
        for row in rows.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            puts.putRow(key: row.key, value: row.value)
        }
        return puts
    }
}
