// The store as the commands of one entry see it: the entry's batch lies on top of the stored rows. Writers only append
// to the batch. Its index is built when somebody reads, so an entry of blind writes pays nothing for it.
import Storage

/// The rows of the entry that is being applied. It counts the rows and bytes that are read.
final class EntryRows: RowSource {
    /// A put or a delete in the batch's bytes.
    private struct Write {
        let key: Range<Int>
        /// Nil for a delete.
        var value: Range<Int>?
        /// Another write whose key has the same hash.
        let sibling: Int?
    }

    private let store: any StorageEngine
    var batch: WriteBatch = WriteBatch()
    var forecast: ReadForecast = ReadForecast()
    /// Reads throw a refusal once ``work`` is beyond this.
    private(set) var limit: Work?

    /// The last write of each key, for the batch's bytes before `indexedBytes`.
    private var writes: [Write] = []
    /// This table is never iterated, so the process's hash seed can't affect the rows.
    private var placeByHash: [KeyDigest: Int] = [:]
    private var byKey: WritesByKey = WritesByKey()
    private var deletedSpans: [KeyspaceRows.Span] = []
    private var indexedBytes: Int = EntryRows.emptyBytes
    private var rowsRead: Int = 0
    private var bytesRead: Int = 0

    fileprivate static let emptyBytes: Int = WriteBatch().bytes.count
    /// The memory of a larger batch is released after its entry.
    private static let keptBytesMax: Int = 1 << 20
    /// Passing this many writes in memory counts as reading one row.
    private static let writesPerRow: Int = 64

    init(_ store: any StorageEngine) {
        self.store = store
    }

    /// The work that the entry has done so far.
    var work: Work { Work(rowsRead: rowsRead, bytesRead: bytesRead, bytesWritten: batch.bytes.count) }

    /// The store's sequence of the batch's next operation.
    var nextSequence: UInt64 { store.lastSequence + 1 + UInt64(batch.count) }

    /// Limits the further work to `allowance`; nil lifts the limit.
    func allow(_ allowance: Work?) { limit = allowance.map { work + $0 } }

    /// Runs reads that bound themselves, without the limit. Returns their cost instead of counting it.
    func measure(_ body: () throws(KeyspaceError) -> Void) throws(KeyspaceError) -> Work {
        let before = (rows: rowsRead, bytes: bytesRead, limit: limit)
        defer { (rowsRead, bytesRead, limit) = before }
        limit = nil
        try body()
        return Work(rowsRead: rowsRead - before.rows, bytesRead: bytesRead - before.bytes)
    }

    /// A lower bound of the number of users' keys, without a walk. It differs between engines.
    var userKeyCountMin: Int {
        catchUp()
        return deletedSpans.isEmpty ? (StoreRows(store).userKeyCount ?? 0) - batch.count : 0
    }

    /// Prepares for the next entry.
    func removeAll() {
        if batch.bytes.count > Self.keptBytesMax {
            (batch, writes, placeByHash, byKey) = (WriteBatch(), [], [:], WritesByKey())
        } else {
            batch.removeAll()
            writes.removeAll(keepingCapacity: true)
            if !placeByHash.isEmpty {
                placeByHash.removeAll(keepingCapacity: true)
                byKey = WritesByKey()
            }
        }
        forecast.forgetRows()
        (deletedSpans, indexedBytes, rowsRead, bytesRead, limit) = ([], Self.emptyBytes, 0, 0, nil)
    }

    /// Counts a walk over writes in memory, of which `sorted` were put in order.
    func countWalk(over count: Int, sorted: Int) throws(KeyspaceError) {
        try self.count(rows: count / Self.writesPerRow + sorted + 1, bytes: 0)
    }

    func withRow(
        _ key: UnsafeRawBufferPointer, isCopied: Bool, _ body: (UnsafeRawBufferPointer) -> Void
    ) throws(KeyspaceError) {
        var bytes = 0
        try find(key) { value in
            guard let value else { return }
            bytes = value.count
            body(value)
        }
        try count(rows: 1, bytes: bytes)
    }

    /// The bytes are valid until `body` returns.
    private func find(_ key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) -> Void) throws(KeyspaceError) {
        catchUp()
        let stored = forecast.row(of: key)
        if !writes.isEmpty, let place = place(of: key, hash: KeyDigest(key)) {
            batch.bytes.withUnsafeBytes { bytes in body(writes[place].value.map { .init(rebasing: bytes[$0]) }) }
        } else if !deletedSpans.isEmpty, isInDeletedSpan(key) {
            body(nil)
        } else if case .missing = stored {
            body(nil)
        } else if case .value(let range) = stored {
            forecast.values.withUnsafeBytes { body(UnsafeRawBufferPointer(rebasing: $0[range])) }
        } else if !store.withValueInMemory(of: key, body) {
            let value: [UInt8]?
            do throws(StorageError) {
                value = try store.get(key)
            } catch {
                throw .storage(error)
            }
            if let value { value.withUnsafeBytes { body($0) } } else { body(nil) }
        }
    }

    func forEachRow(
        from: [UInt8], to: [UInt8]?,
        _ body: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) throws(KeyspaceError) -> Bool
    ) throws(KeyspaceError) {
        catchUp()
        let bytes = batch.bytes
        let own = byKey.places(from: from, to: to, among: writes.count) { bytes[writes[$0].key] }.map { writes[$0] }
        try countWalk(over: writes.count, sorted: own.count)
        var next = 0
        var continues = true
        /// Visits the next of the entry's own writes.
        func visitOwn() throws(KeyspaceError) {
            let write = own[next]
            next += 1
            guard let value = write.value else { return }
            try count(rows: 0, bytes: value.count)
            // The pointers are only used during the visit.
            continues = try bytes.span.bytes.withUnsafeBytes { (bytes) throws(KeyspaceError) in
                try body(
                    UnsafeRawBufferPointer(rebasing: bytes[write.key]), UnsafeRawBufferPointer(rebasing: bytes[value]))
            }
        }
        if !isDeleted(from: from, to: to) {
            try StoreRows(store).forEachRow(from: from, to: to) { (key, value) throws(KeyspaceError) in
                try count(rows: 1, bytes: value.count)
                while continues, next < own.count, !key.lexicographicallyPrecedes(bytes[own[next].key]) {
                    let isReplaced = key.elementsEqual(bytes[own[next].key])
                    try visitOwn()
                    if isReplaced { return continues }
                }
                if continues, !isInDeletedSpan(key) { continues = try body(key, value) }
                return continues
            }
        }
        while continues, next < own.count { try visitOwn() }
    }

    func count(rows: Int, bytes: Int) throws(KeyspaceError) {
        rowsRead += rows
        bytesRead += bytes
        guard let limit, rowsRead > limit.rowsRead || bytesRead > limit.bytesRead else { return }
        throw .refused(.tooLarge("the request reads too much for one step of the log; split it"))
    }

    private func isInDeletedSpan(_ key: some Sequence<UInt8>) -> Bool {
        deletedSpans.contains { Self.lies(key, from: $0.from, to: $0.to) }
    }

    /// Whether a deleted span hides all stored rows of an interval.
    private func isDeleted(from: [UInt8], to: [UInt8]?) -> Bool {
        deletedSpans.contains { span in
            guard Self.lies(from, from: span.from, to: span.to) else { return false }
            return to.map { !span.to.lexicographicallyPrecedes($0) } ?? (span.to == KeyspaceRows.userSpans.last?.to)
        }
    }

    private static func lies(_ key: some Sequence<UInt8>, from: [UInt8], to: [UInt8]?) -> Bool {
        !key.lexicographicallyPrecedes(from) && to.map { key.lexicographicallyPrecedes($0) } ?? true
    }

    // MARK: the index

    /// Indexes the operations that were added to the batch since the last read.
    private func catchUp() {
        guard indexedBytes < batch.bytes.count else { return }
        let bytes = batch.bytes
        // Only positions are kept.
        bytes.withUnsafeBytes { buffer in
            func range(of part: UnsafeRawBufferPointer) -> Range<Int> {
                guard let start = part.baseAddress, let base = buffer.baseAddress else { return 0..<0 }
                return (start - base)..<(start - base + part.count)
            }
            var cursor = BatchCursor(buffer, from: indexedBytes)
            while let operation = cursor.next() {
                guard operation.kind != .deleteRange else {
                    index(deleting: ([UInt8](operation.key), [UInt8](operation.value)))
                    continue
                }
                let value = operation.kind == .put ? range(of: operation.value) : nil
                let hash = KeyDigest(operation.key)
                if let place = place(of: operation.key, hash: hash) {
                    writes[place].value = value
                } else {
                    let sibling = placeByHash.updateValue(writes.count, forKey: hash)
                    writes.append(Write(key: range(of: operation.key), value: value, sibling: sibling))
                }
            }
        }
        indexedBytes = bytes.count
    }

    private func index(deleting span: KeyspaceRows.Span) {
        if !deletedSpans.contains(where: { $0 == span }) { deletedSpans.append(span) }
        for place in writes.indices where Self.lies(batch.bytes[writes[place].key], from: span.from, to: span.to) {
            writes[place].value = nil
        }
    }

    private func place(of key: UnsafeRawBufferPointer, hash: KeyDigest) -> Int? {
        var candidate = placeByHash[hash]
        // The batch's bytes are only compared.
        while let place = candidate,
            !batch.bytes.withUnsafeBytes({ key.hasSameBytes(as: .init(rebasing: $0[writes[place].key])) })
        {
            candidate = writes[place].sibling
        }
        return candidate
    }
}

extension WriteBatch {
    /// Whether an encoded batch has no other operations than puts, as far as it can be read.
    static func hasOnlyPuts(encoded: ArraySlice<UInt8>) -> Bool {
        // Nothing is kept of the buffer.
        encoded.withUnsafeBytes { buffer in
            guard buffer.count > EntryRows.emptyBytes else { return true }
            var cursor = BatchCursor(buffer, from: EntryRows.emptyBytes)
            while let operation = cursor.next() {
                if operation.kind != .put { return false }
            }
            return true
        }
    }
}
