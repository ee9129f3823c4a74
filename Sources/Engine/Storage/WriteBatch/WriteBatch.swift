// A group of writes that becomes visible as one. Its bytes are the payload of a Raft entry as they stand: encoded once,
// the same bytes go to disk, to followers and into the store. The layout is in Docs/Formats/sstable.md.
import Base

/// What an operation does to its key.
public enum OperationKind: UInt8, Sendable, Hashable {
    /// Removes the key.
    case delete = 0
    /// Sets the key's value.
    case put = 1
    /// Deletes every key from `key` to `value` (excluded).
    case deleteRange = 2
}

/// An ordered list of writes that is applied atomically. A later write to the same key wins.
///
/// ```swift
/// var batch = WriteBatch()
/// try batch.put(key: key, value: value)
/// try store.apply(batch, at: position)
/// ```
public struct WriteBatch: Sendable, Hashable {
    /// The encoded batch.
    ///
    /// `u64 sequence (0: not assigned) | u32 count | {u8 kind, varint, key, [varint, value]}*`, little endian. A range
    /// delete has its end in place of the value.
    public private(set) var bytes: [UInt8]
    /// Number of operations.
    public private(set) var count: Int

    static let headerBytes = 12

    /// Creates an empty batch.
    public init() {
        bytes = [UInt8](repeating: 0, count: Self.headerBytes)
        count = 0
    }

    /// Creates an empty batch with memory for `bytes` bytes of operations.
    package init(reserving bytes: Int) {
        self.bytes = []
        self.bytes.reserveCapacity(Self.headerBytes + bytes)
        self.bytes.append(contentsOf: repeatElement(0, count: Self.headerBytes))
        count = 0
    }

    /// Validates and adopts an encoded batch from a log or the network.
    /// - Throws: ``StorageError/invalidBatch(_:)`` for malformed bytes; ``StorageError/keyTooLong(bytes:)`` or
    ///   ``StorageError/valueTooLong(bytes:)`` for an oversized field.
    /// - Complexity: O(bytes).
    public init(validating bytes: [UInt8]) throws(StorageError) {
        count = try bytes.withRawBytes { (buffer) throws(StorageError) in try Self.validate(buffer) }
        self.bytes = bytes
    }

    /// Whether the batch has no operations.
    public var isEmpty: Bool { count == 0 }

    /// Adds an operation that sets `key` to `value`.
    /// - Throws: ``StorageError/keyTooLong(bytes:)``, ``StorageError/valueTooLong(bytes:)``; the batch is then
    ///   unchanged.
    public mutating func put(key: [UInt8], value: [UInt8]) throws(StorageError) {
        try key.withRawBytes { (key) throws(StorageError) in
            try value.withRawBytes { (value) throws(StorageError) in try put(key: key, value: value) }
        }
    }

    /// Adds an operation that sets `key` to `value`, copying both buffers.
    /// - Throws: ``StorageError`` if the key or value is too long; the batch is then unchanged.
    public mutating func put(
        key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer
    ) throws(StorageError) {
        try Self.check(key: key.count, value: value.count)
        bytes.append(OperationKind.put.rawValue)
        bytes.append(lengthPrefixed: key)
        bytes.append(lengthPrefixed: value)
        raiseCount(by: 1)
    }

    /// Adds an operation that deletes `key`.
    /// - Throws: ``StorageError/keyTooLong(bytes:)``; the batch is then unchanged.
    public mutating func delete(key: [UInt8]) throws(StorageError) {
        try key.withRawBytes { (key) throws(StorageError) in try delete(key: key) }
    }

    /// Adds an operation that deletes `key`, copying the buffer.
    /// - Throws: ``StorageError/keyTooLong(bytes:)``; the batch is then unchanged.
    public mutating func delete(key: UnsafeRawBufferPointer) throws(StorageError) {
        try Self.check(key: key.count, value: 0)
        bytes.append(OperationKind.delete.rawValue)
        bytes.append(lengthPrefixed: key)
        raiseCount(by: 1)
    }

    /// Deletes all keys from `from` to `to` (excluded). An empty range deletes nothing. In the LSM engine its time and
    /// space don't depend on how many keys there are; the hash log reads every key that it has.
    /// - Throws: ``StorageError/keyTooLong(bytes:)``; the batch is then unchanged.
    public mutating func deleteRange(from: [UInt8], to: [UInt8]) throws(StorageError) {
        try Self.check(key: Swift.max(from.count, to.count), value: 0)
        bytes.append(OperationKind.deleteRange.rawValue)
        bytes.append(lengthPrefixed: from)
        bytes.append(lengthPrefixed: to)
        raiseCount(by: 1)
    }

    /// Adds another batch's operations behind these.
    public mutating func append(contentsOf other: WriteBatch) {
        other.bytes.withUnsafeBytes { buffer in
            bytes.append(contentsOf: UnsafeRawBufferPointer(rebasing: buffer[Self.headerBytes...]))
        }
        raiseCount(by: other.count)
    }

    /// Empties the batch, keeping its memory.
    public mutating func removeAll() {
        bytes.removeSubrange(Self.headerBytes...)
        count = 0
        bytes.store(littleEndian: UInt32(0), at: 8)
    }

    private mutating func raiseCount(by added: Int) {
        count += added
        precondition(count < StorageLimits.batchOperationsMax, "a batch of this many operations can't be encoded")
        bytes.store(littleEndian: UInt32(count), at: 8)
    }

    private static func check(key: Int, value: Int) throws(StorageError) {
        guard key <= StorageLimits.keyBytesMax else { throw .keyTooLong(bytes: key) }
        guard value <= StorageLimits.valueBytesMax else { throw .valueTooLong(bytes: value) }
    }

    static func validate(_ buffer: UnsafeRawBufferPointer) throws(StorageError) -> Int {
        guard buffer.count >= headerBytes else { throw .invalidBatch("\(buffer.count) bytes are less than a header") }
        var cursor = BatchCursor(buffer)
        while let operation = cursor.next() {
            let isRange = operation.kind == .deleteRange
            try check(
                key: isRange ? Swift.max(operation.key.count, operation.value.count) : operation.key.count,
                value: operation.value.count)
        }
        guard cursor.isAtEnd else { throw .invalidBatch("broken operation at byte \(cursor.position)") }
        guard cursor.seen == cursor.count, cursor.count < StorageLimits.batchOperationsMax else {
            throw .invalidBatch("the header counts \(cursor.count) operations, there are \(cursor.seen)")
        }
        return cursor.count
    }
}

// The store's owner writes rows whose sizes it has checked. Their keys may have ``StorageLimits/rowKeyBytesMax`` bytes,
// so such a batch is only applied, and never sent or logged.
extension WriteBatch {
    /// Adds a put whose value is `head` followed by `value`.
    package mutating func putRow(
        key: UnsafeRawBufferPointer, head: UnsafeRawBufferPointer = UnsafeRawBufferPointer(start: nil, count: 0),
        value: UnsafeRawBufferPointer
    ) {
        precondition(head.count + value.count <= StorageLimits.valueBytesMax, "the owner bounds its rows' values")
        begin(.put, row: key)
        bytes.append(varint: UInt64(head.count + value.count))
        bytes.append(contentsOf: head)
        bytes.append(contentsOf: value)
    }

    package mutating func putRow(key: [UInt8], value: [UInt8]) {
        key.withUnsafeBytes { key in value.withUnsafeBytes { putRow(key: key, value: $0) } }
    }

    package mutating func deleteRow(key: UnsafeRawBufferPointer) {
        begin(.delete, row: key)
    }

    package mutating func deleteRow(key: [UInt8]) {
        key.withUnsafeBytes { deleteRow(key: $0) }
    }

    /// As ``deleteRange(from:to:)``.
    package mutating func deleteRows(from: [UInt8], to: [UInt8]) {
        precondition(to.count <= StorageLimits.rowKeyBytesMax, "the owner bounds its rows' keys")
        from.withUnsafeBytes { begin(.deleteRange, row: $0) }
        bytes.append(lengthPrefixed: to)
    }

    private mutating func begin(_ kind: OperationKind, row key: UnsafeRawBufferPointer) {
        precondition(key.count <= StorageLimits.rowKeyBytesMax, "the owner bounds its rows' keys")
        bytes.append(kind.rawValue)
        bytes.append(lengthPrefixed: key)
        raiseCount(by: 1)
    }
}

extension WriteBatch: Sequence {
    /// One write. `value` is empty for a delete and the end of the range for a range delete.
    public struct Operation: Hashable, Sendable {
        /// Whether this is a put, a delete or a range delete.
        public var kind: OperationKind
        /// The key, or the inclusive start of a range delete.
        public var key: [UInt8]
        /// The value of a put, or the exclusive end of a range delete.
        public var value: [UInt8]
    }

    /// Walks copies of the operations in order.
    public struct Iterator: IteratorProtocol {
        private let bytes: [UInt8]
        private var position = WriteBatch.headerBytes

        init(_ bytes: [UInt8]) {
            self.bytes = bytes
        }

        /// Returns a copy of the next operation, or nil at the end.
        public mutating func next() -> Operation? {
            bytes.withUnsafeBytes { buffer in
                var cursor = BatchCursor(buffer, from: position)
                guard let found = cursor.next() else { return nil }
                position = cursor.position
                return Operation(kind: found.kind, key: [UInt8](found.key), value: [UInt8](found.value))
            }
        }
    }

    /// Returns an iterator over the operations in order.
    public func makeIterator() -> Iterator { Iterator(bytes) }
    /// The exact number of operations.
    public var underestimatedCount: Int { count }
}
