// Iterates in both directions over the newest visible version of each live key. The iterator pins its sequence, files
// and memtables, so it does not see later writes.

/// A cursor over the store. For one thread; ``key`` and ``value`` are valid until it moves.
///
/// ```swift
/// var entries = try store.makeIterator(IteratorOptions(prefix: Array("user:".utf8)))
/// try entries.seekToFirst()
/// while entries.isValid { use(entries.key, entries.value); try entries.next() }
/// ```
public struct StoreIterator: ~Copyable {
    /// Whether the iterator is positioned at an entry. After a move that throws, it is not until the next seek.
    public private(set) var isValid = false
    private var merge: RunMerge
    private let sequence: UInt64
    private let lower: [UInt8]
    private let upper: [UInt8]?
    /// Keeps memory, files and old versions alive.
    private let view: SuperVersion
    private let snapshot: Snapshot?
    private let rangeDeletes: [RangeTombstones]
    private var backward = false
    /// The last returned key, or the deleted key being skipped. Going backward, `backValue` holds its value.
    private var lastKey = KeyMemory()
    private var hasLast = false
    private var backValue = KeyMemory()
    /// The deleted keys that moves forward have passed.
    private(set) var passedDeletes: Int = 0

    /// A hot key has many versions in a memtable. After this many, a seek passes the rest.
    private static let versionsSkippedMax: Int = 32

    init(_ view: SuperVersion, sequence: UInt64, options: IteratorOptions) {
        self.view = view
        self.sequence = sequence
        snapshot = options.snapshot
        lower = options.lower
        upper = options.upper
        rangeDeletes = view.rangeDeletes
        merge = RunMerge(
            memtables: [view.active] + view.sealed.reversed().map { $0.table }, tables: view.version.runs,
            keepsBlocks: true)
    }

    /// The current key. Only while ``isValid``.
    public var key: UnsafeRawBufferPointer {
        backward ? lastKey.bytes : merge.key
    }

    /// The current value. Only while ``isValid``.
    public var value: UnsafeRawBufferPointer {
        backward ? backValue.bytes : merge.value
    }

    /// After a seek that has passed deleted keys, the last of them.
    var lastPassedKey: [UInt8] { [UInt8](lastKey.bytes) }

    /// Moves to the first live key within the bounds.
    public mutating func seekToFirst() throws(StorageError) {
        try lower.withRawBytes { (lower) throws(StorageError) in try seek(lower) }
    }

    /// Moves to the first live key that is `key` or greater, within the bounds.
    public mutating func seek(_ key: UnsafeRawBufferPointer) throws(StorageError) {
        (isValid, backward, hasLast) = (false, false, false)
        if lower.withUnsafeBytes({ compare(key, $0) }) < 0 {
            try lower.withRawBytes { (lower) throws(StorageError) in try merge.seek(lower) }
        } else {
            try merge.seek(key)
        }
        try settle()
    }

    /// Moves to the first live key that is `key` or greater, within the bounds.
    public mutating func seek(_ key: [UInt8]) throws(StorageError) {
        try key.withRawBytes { (key) throws(StorageError) in try seek(key) }
    }

    /// Moves to the last live key within the bounds.
    public mutating func seekToLast() throws(StorageError) {
        isValid = false
        if let upper {
            try upper.withRawBytes { (upper) throws(StorageError) in try merge.seekBefore(upper) }
        } else {
            try merge.seekToLast()
        }
        backward = true
        try settleBackward()
    }

    /// Moves to the last live key that is less than `key`, within the bounds.
    public mutating func seekBefore(_ key: [UInt8]) throws(StorageError) {
        if let upper, !key.lexicographicallyPrecedes(upper) { return try seekToLast() }
        isValid = false
        try key.withRawBytes { (key) throws(StorageError) in try merge.seekBefore(key) }
        backward = true
        try settleBackward()
    }

    /// Moves to the next live key. Does nothing unless `isValid` is true.
    public mutating func next() throws(StorageError) {
        guard isValid else { return }
        isValid = false
        if backward {
            backward = false
            try merge.seek(lastKey.bytes)
        } else {
            lastKey.set(merge.key)
            try merge.advance()
        }
        hasLast = true
        try settle()
    }

    /// Moves to the previous live key. Does nothing unless `isValid` is true.
    public mutating func previous() throws(StorageError) {
        guard isValid else { return }
        isValid = false
        if !backward {
            lastKey.set(merge.key)
            try merge.seekBefore(lastKey.bytes)
            backward = true
        }
        try settleBackward()
    }

    /// Advances the merge to the next visible, live version. Skips versions of `lastKey` if `hasLast` is set.
    private mutating func settle() throws(StorageError) {
        var skipped = 0
        while merge.isValid {
            let key = merge.key
            let trailer = merge.trailer
            if hasLast, compare(lastKey.bytes, key) == 0 {
                skipped += 1
                if skipped < Self.versionsSkippedMax { try merge.advance() } else { try seekPastLastKey() }
                continue
            }
            skipped = 0
            if trailer >> 8 > sequence {
                try merge.advance()
                continue
            }
            if let upper, upper.withUnsafeBytes({ compare(key, $0) }) >= 0 { return }
            if isLive(key, trailer) {
                isValid = true
                return
            }
            lastKey.set(key)
            hasLast = true
            passedDeletes &+= 1
            try merge.advance()
        }
    }

    private mutating func seekPastLastKey() throws(StorageError) {
        let next = [UInt8](lastKey.bytes) + [0]
        try next.withRawBytes { (next) throws(StorageError) in try merge.seek(next) }
    }

    /// Backward a key's versions come oldest first: the last visible one of them decides.
    private mutating func settleBackward() throws(StorageError) {
        while merge.isValid {
            lastKey.set(merge.key)
            if lower.withUnsafeBytes({ compare(lastKey.bytes, $0) }) < 0 { return }
            var newest: UInt64?
            while merge.isValid, compare(lastKey.bytes, merge.key) == 0 {
                if merge.trailer >> 8 <= sequence {
                    newest = merge.trailer
                    backValue.set(merge.value)
                }
                try merge.advance()
            }
            guard let newest, isLive(lastKey.bytes, newest) else { continue }
            isValid = true
            return
        }
    }

    private func isLive(_ key: UnsafeRawBufferPointer, _ trailer: UInt64) -> Bool {
        if trailer & 0xff == UInt64(OperationKind.delete.rawValue) { return false }
        for deletes in rangeDeletes where deletes.newest(over: key, upTo: sequence) > trailer >> 8 { return false }
        return true
    }
}

/// The bounds and the snapshot of an iterator.
public struct IteratorOptions: Sendable {
    /// The inclusive lower bound.
    public var lower: [UInt8] = []
    /// The exclusive upper bound, or nil for none.
    public var upper: [UInt8]?
    /// The snapshot to read, or nil for the current state.
    public var snapshot: Snapshot?

    /// Creates options for the keys from `lower` (included) to `upper` (excluded).
    public init(lower: [UInt8] = [], upper: [UInt8]? = nil, snapshot: Snapshot? = nil) {
        self.lower = lower
        self.upper = upper
        self.snapshot = snapshot
    }

    /// Creates options for the keys that begin with `prefix`.
    public init(prefix: [UInt8], snapshot: Snapshot? = nil) {
        lower = prefix
        self.snapshot = snapshot
        // The upper bound: drop trailing 0xff bytes, then increment the last byte.
        var end = prefix
        while end.last == .max { end.removeLast() }
        if let last = end.popLast() {
            end.append(last + 1)
            upper = end
        }
    }
}
