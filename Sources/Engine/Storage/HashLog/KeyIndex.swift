// The key directory of the hash log maps each key to the disk location of its newest version. It uses open addressing
// with linear probing in raw memory. It rehashes incrementally, a bounded step per operation. It stores hashes, not
// keys: the caller compares the key on disk.
internal import Memory

/// Where a record is. 32 bytes, two to a cache line.
struct KeySlot {
    var hash: UInt64
    var sequence: UInt64
    /// The data file's number, or one of the markers `empty` and `removed`.
    var file: UInt32
    var offset: UInt32
    var keyBytes: UInt32
    /// `Record.tombstone` for a delete. The index holds deletes only during recovery.
    var valueBytes: UInt32

    static let empty: UInt32 = 0
    static let removed = UInt32.max
    static let bytes = 32

    var isLive: Bool { file != Self.empty && file != Self.removed }
    var isTombstone: Bool { valueBytes == Record.tombstone }
    /// Bytes of the record on disk.
    var recordBytes: Int { Record.bytes(key: Int(keyBytes), value: valueBytes) }
    /// File and offset in one word, never 0.
    var place: UInt64 { UInt64(file) << 32 | UInt64(offset) }
}

/// One power-of-two array of slots. Its owner releases it; it is no `~Copyable` type because it moves between
/// the states of a rehash.
private struct SlotTable {
    let slots: UnsafeMutablePointer<KeySlot>
    let capacity: Int
    private let source: PageSource
    /// Slots that ever held something since the table was cleared.
    var used = 0
    /// Slots in front of this one are cleared.
    private(set) var cleared = 0

    init(capacity: Int, source: PageSource) throws(StorageError) {
        let memory = try allocating { () throws(MemoryError) in try source.allocate(bytes: capacity * KeySlot.bytes) }
        slots = memory.bindMemory(to: KeySlot.self, capacity: capacity)
        self.capacity = capacity
        self.source = source
    }

    func release() {
        source.release(UnsafeMutableRawPointer(slots), bytes: capacity * KeySlot.bytes)
    }

    var isCleared: Bool { cleared == capacity }

    mutating func clear(_ count: Int) {
        let upTo = min(capacity, cleared + count)
        let none = KeySlot(hash: 0, sequence: 0, file: KeySlot.empty, offset: 0, keyBytes: 0, valueBytes: 0)
        (slots + cleared).initialize(repeating: none, count: upTo - cleared)
        cleared = upTo
    }

    func slot(_ position: Int) -> UnsafeMutablePointer<KeySlot> { slots + (position & (capacity - 1)) }

    mutating func insert(_ slot: KeySlot) {
        assert(isCleared && slot.isLive, "a live slot goes into a cleared table")
        var position = Int(truncatingIfNeeded: slot.hash)
        while self.slot(position).pointee.isLive { position &+= 1 }
        if self.slot(position).pointee.file == KeySlot.empty { used += 1 }
        self.slot(position).pointee = slot
    }
}

/// A walk over the slots of one hash.
struct KeyProbe {
    fileprivate var hash: UInt64
    fileprivate var position: Int
    fileprivate var isInOld: Bool
    fileprivate var steps = 0
}

/// One thread at a time. Pointers to slots hold until the next ``insert(_:)`` or ``reserve(_:)``.
struct KeyIndex: ~Copyable, @unchecked Sendable {
    // @unchecked: it owns its memory, and the store's lock guards it.
    private var table: SlotTable
    private var rehash: Rehash = .idle
    let source: PageSource
    /// Live keys.
    private(set) var count = 0
    /// The bytes of all keys.
    private(set) var keyBytes: Int = 0

    private enum Rehash {
        case idle
        /// A new table is being cleared, to take the place of `table`.
        case clearing(SlotTable)
        /// The former table is being emptied into `table`. Its first `moved` slots are done.
        case moving(SlotTable, moved: Int)

        var table: SlotTable? {
            switch self {
            case .idle: nil
            case .clearing(let table), .moving(let table, _): table
            }
        }
    }

    /// The former table, while it may still hold keys.
    private var old: SlotTable? { if case .moving(let old, _) = rehash { old } else { nil } }

    /// Slots moved per step.
    static let moveSlots = 64
    /// Slots cleared per step: clearing a table of twice the size takes no longer than moving the old one.
    static let clearSlots = 256
    static let capacityMin = 1024
    /// Steps in one call of ``shrink()``.
    static let shrinkSteps: Int = 256

    init(source: PageSource) throws(StorageError) {
        table = try SlotTable(capacity: Self.capacityMin, source: source)
        table.clear(Self.capacityMin)
        self.source = source
    }

    deinit {
        table.release()
        rehash.table?.release()
    }

    /// Bytes of memory held.
    var memoryBytes: Int { (table.capacity + (rehash.table?.capacity ?? 0)) * KeySlot.bytes }

    /// Reserves capacity for `added` more keys, with one bounded rehash step per key, and more if they would not fit.
    mutating func reserve(_ added: Int) throws(StorageError) {
        for _ in 0..<added { try advance() }
        // This loop runs only for a batch that is large relative to the table.
        while (max(table.used, count) + added) * 4 > table.capacity * 3 { try advance(force: true) }
    }

    /// Does one bounded step toward a smaller table, if at most 1/16 of the slots are live.
    /// - Returns: false if there is nothing to do.
    mutating func shrink() throws(StorageError) -> Bool {
        let isSparse = count * 16 <= table.capacity && table.capacity / 4 >= Self.capacityMin
        guard isSparse || (old?.capacity ?? 0) > table.capacity else { return false }
        // A quarter of the size has capacity for the keys that writers can add before all are moved.
        if case .idle = rehash { rehash = .clearing(try SlotTable(capacity: table.capacity / 4, source: source)) }
        for _ in 0..<Self.shrinkSteps where rehash.table != nil { try advance() }
        return true
    }

    private mutating func advance(force: Bool = false) throws(StorageError) {
        switch rehash {
        case .idle:
            guard force || table.used * 2 > table.capacity else { return }
            // If most used slots are removed ones, a rehash at the same size frees enough.
            let capacity = force || count * 4 > table.capacity ? table.capacity * 2 : table.capacity
            rehash = .clearing(try SlotTable(capacity: capacity, source: source))
        case .clearing(var next):
            next.clear(Self.clearSlots)
            rehash = next.isCleared ? .moving(exchange(&table, with: next), moved: 0) : .clearing(next)
        case .moving(let old, let moved):
            let end = min(old.capacity, moved + Self.moveSlots)
            for position in moved..<end where old.slots[position].isLive {
                table.insert(old.slots[position])
                old.slots[position].file = KeySlot.removed
            }
            rehash = .moving(old, moved: end)
            guard end == old.capacity else { return }
            old.release()
            rehash = .idle
            assert(liveSlots().count == count, "a rehash loses no key")
        }
    }

    /// Adds a key that is not there.
    mutating func insert(_ slot: KeySlot) {
        precondition(table.used < table.capacity, "growing keeps ahead of inserting")
        table.insert(slot)
        count += 1
        keyBytes += Int(slot.keyBytes)
    }

    mutating func remove(_ slot: UnsafeMutablePointer<KeySlot>) {
        assert(slot.pointee.isLive, "a key is removed once")
        slot.pointee.file = KeySlot.removed
        count -= 1
        keyBytes -= Int(slot.pointee.keyBytes)
    }

    func probe(_ hash: UInt64) -> KeyProbe {
        KeyProbe(hash: hash, position: Int(truncatingIfNeeded: hash), isInOld: false)
    }

    /// The next live slot with the probe's hash, or nil.
    func next(_ probe: inout KeyProbe) -> UnsafeMutablePointer<KeySlot>? {
        if !probe.isInOld {
            if let found = Self.find(table, &probe) { return found }
            probe = KeyProbe(hash: probe.hash, position: Int(truncatingIfNeeded: probe.hash), isInOld: true)
        }
        return old.flatMap { Self.find($0, &probe) }
    }

    /// The slot that points to a record; nil if the record is dead.
    func slot(_ hash: UInt64, at offset: UInt32, in file: UInt32) -> UnsafeMutablePointer<KeySlot>? {
        var probe = probe(hash)
        while let slot = next(&probe) {
            if slot.pointee.file == file, slot.pointee.offset == offset { return slot }
        }
        return nil
    }

    private static func find(
        _ table: SlotTable, _ probe: inout KeyProbe
    ) -> UnsafeMutablePointer<KeySlot>? {
        while probe.steps < table.capacity {
            let slot = table.slot(probe.position)
            if slot.pointee.file == KeySlot.empty { return nil }
            probe.position &+= 1
            probe.steps += 1
            if slot.pointee.hash == probe.hash, slot.pointee.isLive { return slot }
        }
        return nil
    }

    /// All live slots, in no useful order. O(capacity).
    func liveSlots() -> [KeySlot] {
        var found: [KeySlot] = []
        found.reserveCapacity(count)
        forEach { found.append($0.pointee) }
        return found
    }

    func forEach(_ body: (UnsafeMutablePointer<KeySlot>) -> Void) {
        for position in 0..<table.capacity where table.slots[position].isLive { body(table.slots + position) }
        guard let old else { return }
        for position in 0..<old.capacity where old.slots[position].isLive { body(old.slots + position) }
    }
}
