// The revisions, lease and deadline in front of a stored value. A header begins with the store's marker, a random
// number that was chosen after all values without a header were written. See Docs/Formats/key-value-rows.md.
import Storage

/// The fields of a record besides its key and its value. Nothing here allocates.
package struct ValueHeader: Hashable, Sendable {
    var modRevision: UInt64
    /// 0 if it is unknown, and then so is `version`.
    var createRevision: UInt64 = 0
    var version: UInt64 = 0
    /// 0 for none.
    var lease: Int64 = 0
    /// In Unix milliseconds.
    package var deadline: Int64?

    /// The marker, the flags and five varints.
    static let bytesMax: Int = 8 + 1 + 5 * 10

    private static let hasVersion: UInt8 = 1
    private static let hasLease: UInt8 = 2
    private static let hasDeadline: UInt8 = 4

    /// Splits a stored value. Returns nil if it has no header, or if `marker` is 0.
    package static func parse(_ stored: UnsafeRawBufferPointer, marker: UInt64) -> (
        header: ValueHeader, valueStart: Int
    )? {
        // Every GET passes here, and the reader's generic `read` is not specialised across modules.
        guard marker != 0, stored.count > 8, UInt64(littleEndian: stored.loadUnaligned(as: UInt64.self)) == marker
        else { return nil }
        let flags = stored[8]
        var reader = BufferReader(stored, from: 9)
        guard flags <= hasVersion | hasLease | hasDeadline, let revision = reader.readVarint() else { return nil }
        var header = ValueHeader(modRevision: revision)
        if flags & hasVersion != 0 {
            guard let age = reader.readVarint(), let version = reader.readVarint() else { return nil }
            header.createRevision = revision &- age
            header.version = version
        }
        if flags & hasLease != 0 {
            guard let lease = reader.readVarint() else { return nil }
            header.lease = Int64(bitPattern: lease)
        }
        if flags & hasDeadline != 0 {
            guard let deadline = reader.readVarint() else { return nil }
            header.deadline = Int64(bitPattern: deadline)
        }
        return (header, reader.position)
    }

    /// Passes the encoded header to `body`. The bytes are valid until it returns.
    func withBytes(marker: UInt64, _ body: (UnsafeRawBufferPointer) -> Void) {
        FieldWriter.withBytes(atMost: Self.bytesMax) { writer in
            writer.write(fixed: marker)
            writer.write(
                byte: (createRevision != 0 ? Self.hasVersion : 0) | (lease != 0 ? Self.hasLease : 0)
                    | (deadline != nil ? Self.hasDeadline : 0))
            writer.write(varint: modRevision)
            if createRevision != 0 {
                writer.write(varint: modRevision &- createRevision)
                writer.write(varint: version)
            }
            if lease != 0 { writer.write(varint: UInt64(bitPattern: lease)) }
            if let deadline { writer.write(varint: UInt64(bitPattern: deadline)) }
        } use: {
            body($0)
        }
    }

    /// The header and `value`, as they are stored.
    func stored(_ value: [UInt8], marker: UInt64) -> [UInt8] {
        var bytes: [UInt8] = []
        withBytes(marker: marker) { header in
            bytes.reserveCapacity(header.count + value.count)
            bytes.append(contentsOf: header)
        }
        bytes.append(contentsOf: value)
        return bytes
    }
}

extension ValueHeader {
    init(_ record: KeyRecord) {
        self.init(
            modRevision: record.modRevision, createRevision: record.createRevision, version: record.version,
            lease: record.lease, deadline: record.deadline)
    }

    /// The record with this header.
    func record(key: [UInt8], value: [UInt8]) -> KeyRecord {
        KeyRecord(
            key: key, value: value, modRevision: modRevision, createRevision: createRevision, version: version,
            lease: lease, deadline: deadline)
    }
}

extension WriteBatch {
    /// Adds a user's record. The key and the value must be within ``KeyValueLimits``.
    mutating func putRecord(
        key: UnsafeRawBufferPointer, header: ValueHeader, marker: UInt64, value: UnsafeRawBufferPointer
    ) {
        header.withBytes(marker: marker) { putRow(key: key, head: $0, value: value) }
    }
}

/// Encodes a few numbers on the stack, for rows that are written too often to allocate.
struct FieldWriter {
    // Unsafe: the memory belongs to `withBytes`, whose caller gives the largest size that it can write.
    private let memory: UnsafeMutableRawBufferPointer
    private var count: Int = 0

    /// Lets `fill` write at most `bytes` bytes, and passes them to `use`.
    @inline(__always)  // so that the memory has a constant size, and lies on the stack
    static func withBytes(atMost bytes: Int, fill: (inout FieldWriter) -> Void, use: (UnsafeRawBufferPointer) -> Void) {
        withUnsafeTemporaryAllocation(byteCount: bytes, alignment: 8) { memory in
            var writer = FieldWriter(memory)
            fill(&writer)
            use(UnsafeRawBufferPointer(rebasing: memory[..<writer.count]))
        }
    }

    private init(_ memory: UnsafeMutableRawBufferPointer) {
        self.memory = memory
    }

    mutating func write(byte: UInt8) {
        memory[count] = byte
        count += 1
    }

    mutating func write(fixed value: UInt64) {
        memory.storeBytes(of: value.littleEndian, toByteOffset: count, as: UInt64.self)
        count += 8
    }

    mutating func write(varint value: UInt64) {
        var rest = value
        while rest >= 0x80 {
            write(byte: UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        write(byte: UInt8(truncatingIfNeeded: rest))
    }
}
