// Tells before an entry is applied whether its commands will find all that they read in memory. The host's thread then
// applies it, which saves two wake-ups (decision 12). It must answer no for a command that may walk rows or compute
// for long. Keys that are looked up together share their cache misses, so it keeps the small values for the commands.
import Storage

/// The keys that one entry reads. It is reused, so that it allocates nothing.
struct ReadForecast {
    /// The most keys that are looked up. More would push the first ones out of the processor's caches.
    private static let keysMax: Int = 4096
    /// The most bytes that the commands of one turn may copy from the values that they read.
    private static let bytesMax: Int = 256 << 10
    /// A larger value is looked up again, which costs less than a further copy.
    private static let keptValueBytesMax: Int = 1024
    /// How many keys a read may be ahead of the last one. Commands don't read all that they might.
    private static let skippedKeysMax: Int = 8

    /// What the store has for a key.
    enum Row {
        case missing
        /// The place in ``values``.
        case value(Range<Int>)
        case unknown
    }

    /// The keys, back to back.
    private var keys: [UInt8] = []
    private var ends: [Int] = []
    /// The rows of the first keys, while the store has `sequence`.
    private var rows: [Row] = []
    private(set) var values: [UInt8] = []
    private var sequence: UInt64 = 0
    /// The place of the key that is expected next.
    private var next: Int = 0
    /// The entry's own writes can make a value as large as the largest put, plus all edits.
    private var putBytesMax: Int = 0
    private var editBytes: Int = 0
    private var turnBytesLeft: Int = ReadForecast.bytesMax

    mutating func beginTurn() { turnBytesLeft = Self.bytesMax }

    /// The store must keep no history. Another thread may evict a cached block before the entry is applied; the host
    /// then reads that one block.
    mutating func isInMemory(_ commands: [KeyValueCommand], of store: any StorageEngine) -> Bool {
        keys.removeAll(keepingCapacity: keys.count <= Self.bytesMax)
        ends.removeAll(keepingCapacity: true)
        (putBytesMax, editBytes) = (0, 0)
        forgetRows()
        for place in commands.indices where !note(commands[place]) { return false }
        var bytesLeft = turnBytesLeft - ends.count * (putBytesMax + editBytes)
        var (rows, values) = (exchange(&rows, with: []), exchange(&values, with: []))
        defer { (self.rows, self.values, sequence) = (rows, values, store.lastSequence) }
        // Unsafe: the pointers are used only during the lookup, and each is written before it is read.
        let found = keys.withUnsafeBytes { [ends] keys in
            withUnsafeTemporaryAllocation(of: UnsafeRawBufferPointer.self, capacity: ends.count) { pointers in
                for place in ends.indices {
                    let key = UnsafeRawBufferPointer(rebasing: keys[(place == 0 ? 0 : ends[place - 1])..<ends[place]])
                    pointers.initializeElement(at: place, to: key)
                }
                return store.withValuesInMemory(of: UnsafeBufferPointer(pointers)) { value in
                    bytesLeft -= value?.count ?? 0
                    rows.append(value.map { Self.keep($0, in: &values) } ?? .missing)
                    return true
                }
            }
        }
        turnBytesLeft = max(0, bytesLeft)
        return found == ends.count && bytesLeft >= 0
    }

    private static func keep(_ value: UnsafeRawBufferPointer, in values: inout [UInt8]) -> Row {
        guard value.count <= keptValueBytesMax, values.count < bytesMax else { return .unknown }
        values.append(contentsOf: value)
        return .value(values.count - value.count..<values.count)
    }

    /// The row of a key that the entry reads now, from before the entry's own writes.
    mutating func row(of key: UnsafeRawBufferPointer) -> Row {
        for place in next..<min(rows.count, next + Self.skippedKeysMax) {
            let own = (place == 0 ? 0 : ends[place - 1])..<ends[place]
            // The bytes are only compared.
            guard keys.withUnsafeBytes({ key.hasSameBytes(as: .init(rebasing: $0[own])) }) else { continue }
            next = place + 1
            return rows[place]
        }
        return .unknown
    }

    /// Forgets the rows if the store has changed since they were looked up.
    mutating func checkRows(of store: any StorageEngine) {
        if !rows.isEmpty, store.lastSequence != sequence { forgetRows() }
    }

    mutating func forgetRows() {
        guard !rows.isEmpty else { return }
        rows.removeAll(keepingCapacity: true)
        values.removeAll(keepingCapacity: true)
        next = 0
    }

    // Each of these returns false if it can't tell what will be read.

    private mutating func note(_ command: KeyValueCommand) -> Bool {
        switch command.action {
        case .increment(let key, _): key.withUnsafeBytes { note(key: $0) }
        case .deleteCounting(let keys): keys.allSatisfy { note(key: $0) }
        case .write(let batch), .expiringWrite(let batch, _): note(batch)
        // The answer to a repeated request is in a row.
        case .steps(let steps): command.session == nil && steps.lend { $0.allSatisfy { note($0) } }
        case .request(.transaction(let transaction)): command.session == nil && note(transaction)
        case .openSession, .openOwnedSession, .closeSession: true
        case .request, .maintenance: false
        }
    }

    private mutating func note(_ batch: WriteBatch) -> Bool {
        var isKnown = true
        batch.lend { batch in
            batch.forEachOperation { kind, key, value in
                isKnown = isKnown && (kind == .put ? note(putOf: value.count) : note(key: key))
            }
        }
        return isKnown
    }

    private mutating func note(_ transaction: KeyTransaction) -> Bool {
        for comparison in transaction.comparisons {
            guard case .key(let key) = comparison.range, comparison.database == .zero, note(key: key) else {
                return false
            }
            if case .lastChange = comparison.target { return false }
        }
        return transaction.success.allSatisfy { note($0) } && transaction.failure.allSatisfy { note($0) }
    }

    private mutating func note(_ step: TransactionStep) -> Bool {
        if let isKnown = step.withKeyStep({ note($0) }) { return isKnown }
        switch step {
        case .range(let query): if case .key(let key) = query.range { return note(key: key) } else { return false }
        case .transaction(let nested): return note(nested)
        default: return false
        }
    }

    private mutating func note(_ step: KeyStep) -> Bool {
        switch step.action {
        case .put(let put):
            return put.lease ?? 0 == 0 && note(putOf: step.operand.count) && (step.isBlind || note(key: step.key))
        case .read, .delete, .increment, .expire: return note(key: step.key)
        case .append:
            editBytes += step.operand.count
            return note(key: step.key)
        case .overwrite(let offset):
            return offset <= Self.bytesMax && note(putOf: offset + step.operand.count) && note(key: step.key)
        case .incrementDecimal, .copy: return false
        }
    }

    private mutating func note(putOf bytes: Int) -> Bool {
        putBytesMax = max(putBytesMax, bytes)
        return true
    }

    private mutating func note(key: some Collection<UInt8>) -> Bool {
        keys.append(contentsOf: key)
        ends.append(keys.count)
        return ends.count <= Self.keysMax
    }
}
