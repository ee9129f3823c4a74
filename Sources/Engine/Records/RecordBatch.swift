// Builds record batches: many records become one run of bytes that goes to disk, to followers and to consumers as it
// is. The base offset and the leader epoch are left open; the leader stamps them.
import CEngine

/// A record's header: a name and an optional value.
package struct RecordHeader: Hashable, Sendable {
    /// The header's name, encoded as UTF-8.
    package var key: String
    /// The header's value; nil is distinct from empty.
    package var value: [UInt8]?

    /// Creates a header from a name and an optional value.
    package init(key: String, value: [UInt8]?) {
        self.key = key
        self.value = value
    }
}

/// A record batch under construction. At least one record makes a batch.
///
///     var batch = RecordBatch()
///     batch.append(key: nil, value: Array("Hello".utf8), timestamp: 1_700_000_000_000)
///     let bytes = batch.encoded()
package struct RecordBatch: Sendable {
    /// Space for the header, then the encoded records.
    private var bytes: [UInt8]
    private var baseTimestamp: Int64 = 0
    private var maxTimestamp: Int64 = .min
    private let producer: Producer

    /// The number of records appended so far.
    package private(set) var count = 0

    /// The producer identity and sequence used to detect duplicates. All fields are -1 without idempotence.
    package struct Producer: Hashable, Sendable {
        /// The producer's ID, or -1.
        package var id: Int64
        /// The producer's epoch, or -1.
        package var epoch: Int16
        /// The sequence number of the batch's first record, or -1.
        package var baseSequence: Int32

        /// Creates a producer identity. The defaults describe a producer without idempotence.
        package init(id: Int64 = -1, epoch: Int16 = -1, baseSequence: Int32 = -1) {
            self.id = id
            self.epoch = epoch
            self.baseSequence = baseSequence
        }

        /// Whether all fields are set, so that the broker can recognize a retried batch.
        package var isIdempotent: Bool { id >= 0 && epoch >= 0 && baseSequence >= 0 }
    }

    /// Creates an empty batch with capacity for at least `reservingBytes` encoded bytes.
    package init(producer: Producer = Producer(), reservingBytes: Int = 0) {
        self.producer = producer
        bytes = []
        bytes.reserveCapacity(max(reservingBytes, 256))
        bytes.append(contentsOf: repeatElement(0, count: BatchField.headerBytes))
    }

    /// Whether the batch has no records.
    package var isEmpty: Bool { count == 0 }
    /// Encoded size so far.
    package var byteCount: Int { bytes.count }

    /// Adds a record. `timestamp` is in milliseconds since 1970.
    package mutating func append(
        key: [UInt8]?, value: [UInt8]?, headers: [RecordHeader] = [], timestamp: Int64
    ) {
        if count == 0 { baseTimestamp = timestamp }
        let timestampDelta = timestamp - baseTimestamp
        maxTimestamp = max(maxTimestamp, timestamp)
        var length = 1 + Varint.byteCount(timestampDelta) + Varint.byteCount(Int64(count))
        length += Self.fieldBytes(key?.count) + Self.fieldBytes(value?.count) + Varint.byteCount(Int64(headers.count))
        for header in headers {
            length += Self.fieldBytes(header.key.utf8.count) + Self.fieldBytes(header.value?.count)
        }
        precondition(
            bytes.count + length <= Int(Int32.max) - 16, "a record batch must stay below 2 GiB: send smaller ones")

        Varint.append(Int64(length), to: &bytes)
        bytes.append(0)
        Varint.append(timestampDelta, to: &bytes)
        Varint.append(Int64(count), to: &bytes)
        Self.appendField(key, to: &bytes)
        Self.appendField(value, to: &bytes)
        Varint.append(Int64(headers.count), to: &bytes)
        for header in headers {
            Self.appendField(Array(header.key.utf8), to: &bytes)
            Self.appendField(header.value, to: &bytes)
        }
        count += 1
    }

    /// The finished batch, base offset 0, leader epoch -1. The builder can go on afterwards.
    /// - Complexity: O(bytes), one pass of CRC-32C.
    package consuming func encoded() -> [UInt8] {
        precondition(count > 0, "a record batch needs at least one record")
        var result = bytes
        Self.finish(
            &result, count: count, baseTimestamp: baseTimestamp, maxTimestamp: maxTimestamp, producer: producer)
        return result
    }

    /// Encodes the batch with the given producer fields, compressing the records if that makes them smaller.
    ///
    /// The builder stays usable, so the same records can be encoded again with another sequence.
    /// - Complexity: O(bytes), one pass of CRC-32C and one of the codec.
    package func encoded(producer: Producer, codec: RecordCodec, isTransactional: Bool = false) -> [UInt8] {
        precondition(count > 0, "a record batch needs at least one record")
        let compressed = bytes.withUnsafeBytes { raw in
            codec.compressed(
                UnsafeRawBufferPointer(rebasing: raw[BatchField.headerBytes...]), behind: BatchField.headerBytes)
        }
        var result = compressed ?? bytes
        Self.finish(
            &result, count: count, baseTimestamp: baseTimestamp, maxTimestamp: maxTimestamp, producer: producer,
            codec: compressed == nil ? .none : codec, isTransactional: isTransactional)
        return result
    }

    private static func fieldBytes(_ count: Int?) -> Int {
        guard let count else { return 1 }
        return Varint.byteCount(Int64(count)) + count
    }

    private static func appendField(_ field: [UInt8]?, to bytes: inout [UInt8]) {
        guard let field else { return Varint.append(-1, to: &bytes) }
        Varint.append(Int64(field.count), to: &bytes)
        bytes.append(contentsOf: field)
    }

    private static func finish(
        _ bytes: inout [UInt8], count: Int, baseTimestamp: Int64, maxTimestamp: Int64, producer: Producer,
        codec: RecordCodec = .none, isTransactional: Bool = false
    ) {
        bytes.withUnsafeMutableBytes { raw in
            raw.putBigEndian(Int64(0), at: BatchField.baseOffset)
            raw.putBigEndian(Int32(raw.count - BatchField.lengthOverhead), at: BatchField.batchLength)
            raw.putBigEndian(Int32(-1), at: BatchField.leaderEpoch)
            raw.putBigEndian(Int8(2), at: BatchField.version)
            raw.putBigEndian(Int16(codec.rawValue) | (isTransactional ? 0x10 : 0), at: BatchField.attributes)
            raw.putBigEndian(Int32(count - 1), at: BatchField.lastOffsetDelta)
            raw.putBigEndian(baseTimestamp, at: BatchField.baseTimestamp)
            raw.putBigEndian(maxTimestamp, at: BatchField.maxTimestamp)
            raw.putBigEndian(producer.id, at: BatchField.producerID)
            raw.putBigEndian(producer.epoch, at: BatchField.producerEpoch)
            raw.putBigEndian(producer.baseSequence, at: BatchField.baseSequence)
            raw.putBigEndian(Int32(count), at: BatchField.recordCount)
            raw.putBigEndian(UnsafeRawBufferPointer(raw).batchChecksum(), at: BatchField.checksum)
        }
    }
}

extension RecordBatch {
    /// Encodes equally sized values as records without keys or headers: the fast path for load generators.
    ///
    /// `values` holds them back to back. All get `timestamp`, in milliseconds since 1970. The result is the same as
    /// appending them one by one.
    /// - Complexity: O(bytes), one allocation.
    package static func encoded(
        values: UnsafeRawBufferPointer, valueBytes: Int, timestamp: Int64, producer: Producer = Producer()
    ) -> [UInt8] {
        precondition(
            valueBytes > 0 && values.count >= valueBytes && values.count % valueBytes == 0,
            "values must be a whole number of records of the given size, at least one")
        let count = values.count / valueBytes
        let valueLengthBytes = Varint.byteCount(Int64(valueBytes))
        // Per record: its length, attributes, timestamp delta 0, offset delta, key -1, value with length, no headers.
        let fixed = 1 + 1 + 1 + valueLengthBytes + valueBytes + 1
        let perRecordMax = 5 + 5 + fixed
        precondition(
            count <= (Int(Int32.max) - 128) / perRecordMax, "a record batch must stay below 2 GiB: send smaller ones")
        let capacity = BatchField.headerBytes + count * perRecordMax
        var bytes = [UInt8](unsafeUninitializedCapacity: capacity) { buffer, initialized in
            // The capacity covers the longest encoding of every record, as computed above.
            let base = UnsafeMutableRawPointer(buffer.baseAddress!)
            base.initializeMemory(as: UInt8.self, repeating: 0, count: BatchField.headerBytes)
            var next = base + BatchField.headerBytes
            for index in 0..<count {
                let length = fixed + Varint.byteCount(Int64(index))
                next = put(Int64(length), at: next)
                next = putByte(0, at: next)
                next = putByte(0, at: next)
                next = put(Int64(index), at: next)
                next = putByte(1, at: next)  // zig-zag of -1: no key
                next = put(Int64(valueBytes), at: next)
                next.copyMemory(from: values.baseAddress! + index * valueBytes, byteCount: valueBytes)
                next = putByte(0, at: next + valueBytes)
            }
            initialized = next - base
        }
        finish(&bytes, count: count, baseTimestamp: timestamp, maxTimestamp: timestamp, producer: producer)
        return bytes
    }

    private static func putByte(_ value: UInt8, at target: UnsafeMutableRawPointer) -> UnsafeMutableRawPointer {
        target.storeBytes(of: value, as: UInt8.self)
        return target + 1
    }

    private static func put(_ value: Int64, at target: UnsafeMutableRawPointer) -> UnsafeMutableRawPointer {
        var rest = Varint.zigZag(value)
        var next = target
        while rest >= 0x80 {
            next = putByte(UInt8(truncatingIfNeeded: rest) | 0x80, at: next)
            rest >>= 7
        }
        return putByte(UInt8(rest), at: next)
    }
}
