// A view of the LSM engine is a super version and a sequence. Neither changes what it shows, so the view needs no
// snapshot, and compaction keeps no old versions for it.

struct LSMView: StoreView {
    /// Keeps the block cache alive when the store is replaced.
    private let store: LSMStore
    private let files: SuperVersion
    private let sequence: UInt64

    init(_ store: LSMStore) {
        self.store = store
        files = store.tree.current
        sequence = store.lastSequence
    }

    var unreservedKeyCount: Int? { nil }

    func get(_ key: [UInt8]) throws(StorageError) -> [UInt8]? {
        try key.withRawBytes { (key) throws(StorageError) in try files.find(key, sequence: sequence) }
    }

    func forEach(
        from: [UInt8], to: [UInt8]?, _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
    ) throws(StorageError) {
        let start = store.tree.walkStart(from: from, at: sequence)
        var rows = StoreIterator(files, sequence: sequence, options: IteratorOptions(lower: start, upper: to))
        try rows.seekToFirst()
        if rows.passedDeletes >= KeyGaps.deletesMin {
            store.tree.noteGap(from: from, end: rows.lastPassedKey + [0], at: sequence)
        }
        while rows.isValid, body(rows.key, rows.value) { try rows.next() }
    }

    func start(ofLast count: Int, from: [UInt8], to: [UInt8]?) throws(StorageError) -> [UInt8] {
        var rows = StoreIterator(files, sequence: sequence, options: IteratorOptions(lower: from, upper: to))
        try rows.seekToLast()
        for _ in 1..<max(1, count) where rows.isValid { try rows.previous() }
        return rows.isValid ? Array(rows.key) : from
    }
}
