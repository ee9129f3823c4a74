// Computes record batches from their numbers, so that reads can be checked byte for byte without storing the batches.
import Base
import LabKit
package import Records

/// The sizes, keys and compression of a load's batches.
package struct BatchShape: Hashable, Sendable {
    /// The sizes of values are spread evenly over this range.
    package var recordBytes: ClosedRange<Int>
    package var records: Int
    /// The number of different keys in a topic; 0 for records without keys.
    package var keys: Int = 0
    /// The share of the records with keys that have no value.
    package var tombstonePercent: Int = 0
    package var compression: RecordCodec = .none
    /// Nil for the same random bytes in every batch of a partition. With compression, half of them are zeros.
    package var payload: Payload?

    package init(recordBytes: ClosedRange<Int> = 100...100, records: Int) {
        self.recordBytes = recordBytes
        self.records = records
    }

    package var meanRecordBytes: Int { (recordBytes.lowerBound + recordBytes.upperBound) / 2 }
    var isPlain: Bool { recordBytes.count == 1 && keys == 0 && compression == .none }
}

/// Makes and recognises the batches of one partition.
package struct IngestCodec: Sendable {
    /// The random choices for one record of a batch.
    struct Draw: Sendable {
        /// The update's key is 0 if the shape has no keys.
        var update: CompactedKeys.Update
        /// Where the value's bytes are among those of its batch.
        var value: Range<Int>
    }

    package let shape: BatchShape
    /// The timestamp of every record, in milliseconds since 1970.
    let timestamp: Int64
    /// Bytes for `records` values of the largest size; empty if the shape has a payload.
    private let filler: [UInt8]
    private let mark: UInt64
    /// The keys of this partition: those whose number modulo the number of partitions is the partition's number.
    private let ownKeys: (first: Int, step: Int, count: Int)

    /// A record's value begins with the batch's number and a tag for the run and partition, 8 bytes each.
    package static let recordBytesMin: Int = 16
    /// Comparison starts at this byte. Earlier fields are set by the broker or follow from the batch's size.
    private static let comparedFrom: Int = 16
    private static let keyPrefix: String = "key-"

    /// - Parameter log: the partition's number, counted across all topics. Each topic has `partitions` partitions.
    package init(seed: UInt64, log: Int, partitions: Int = 1, shape: BatchShape, timestamp: Int64) {
        precondition(shape.recordBytes.lowerBound >= Self.recordBytesMin, "a record holds its batch's number and mark")
        self.shape = shape
        self.timestamp = timestamp
        var random = SeededRandom(seed: seed, stream: UInt64(log))
        mark = random.next()
        let size = shape.recordBytes.upperBound
        filler = (0..<(shape.payload == nil ? size * shape.records : 0)).map { place in
            shape.compression != .none && place % size % 64 >= 32 ? 0 : UInt8(truncatingIfNeeded: random.next())
        }
        let first = log % partitions
        ownKeys = (first, partitions, max(1, (shape.keys - first + partitions - 1) / partitions))
    }

    /// Returns the encoded batch with this number.
    package func encode(_ batch: UInt64) -> [UInt8] {
        let size = shape.recordBytes.upperBound
        var values = shape.payload.map { self.values(of: batch, from: $0) } ?? filler
        // Unsafe: each value is large enough for both numbers.
        values.withUnsafeMutableBytes { values in
            for record in 0..<shape.records {
                values.storeBytes(of: batch.littleEndian, toByteOffset: record * size, as: UInt64.self)
                values.storeBytes(of: mark.littleEndian, toByteOffset: record * size + 8, as: UInt64.self)
            }
        }
        guard !shape.isPlain else {
            return values.withUnsafeBytes { RecordBatch.encoded(values: $0, valueBytes: size, timestamp: timestamp) }
        }
        var records = RecordBatch(reservingBytes: values.count + 32 * shape.records)
        for draw in draws(batch) {
            records.append(
                key: shape.keys == 0 ? nil : Array(Self.name(of: draw.update.key).utf8),
                value: draw.update.isTombstone ? nil : Array(values[draw.value]), timestamp: timestamp)
        }
        return records.encoded(producer: RecordBatch.Producer(), codec: shape.compression)
    }

    /// Returns the values of a batch without their numbers. Each value starts at a multiple of the largest size.
    private func values(of batch: UInt64, from payload: Payload) -> [UInt8] {
        var values = [UInt8](repeating: 0, count: shape.recordBytes.upperBound * shape.records)
        // Unsafe: each value's range lies within the array.
        values.withUnsafeMutableBytes { values in
            for draw in draws(batch) {
                let value = UnsafeMutableRawBufferPointer(rebasing: values[draw.value])
                payload.fill(value, from: Self.recordBytesMin, seed: random(for: draw, of: batch))
            }
        }
        return values
    }

    private func random(for draw: Draw, of batch: UInt64) -> SeededRandom {
        SeededRandom(seed: SeededRandom.mix(mark &+ batch), stream: UInt64(draw.value.lowerBound))
    }

    /// Returns the key and the size of each record of a batch.
    func draws(_ batch: UInt64) -> [Draw] {
        var random = SeededRandom(seed: mark, stream: batch)
        return (0..<shape.records).map { index in
            let start = index * shape.recordBytes.upperBound
            let count = shape.recordBytes.lowerBound + random.below(shape.recordBytes.count)
            let key = shape.keys == 0 ? 0 : ownKeys.first + ownKeys.step * random.below(ownKeys.count)
            let isTombstone = shape.tombstonePercent > 0 && random.below(100) < shape.tombstonePercent
            let update = CompactedKeys.Update(key: UInt32(truncatingIfNeeded: key), isTombstone: isTombstone)
            return Draw(update: update, value: start..<start + count)
        }
    }

    /// Whether a record with a key is exactly this record of this batch.
    func matches(_ record: Record, _ draw: Draw, of batch: UInt64) -> Bool {
        guard record.key?.elementsEqual(Self.name(of: draw.update.key).utf8) == true, record.timestamp == timestamp,
            record.headers.isEmpty
        else { return false }
        guard let value = record.value else { return draw.update.isTombstone }
        guard !draw.update.isTombstone, value.count == draw.value.count, claimedNumber(inValue: value) == batch else {
            return false
        }
        guard let payload = shape.payload else {
            return value.dropFirst(Self.recordBytesMin) == filler[draw.value].dropFirst(Self.recordBytesMin)
        }
        // Unsafe: the bytes are only read.
        return value.withUnsafeBytes {
            payload.matches($0, from: Self.recordBytesMin, seed: random(for: draw, of: batch))
        }
    }

    /// Returns the number of a record's key; nil if no batch has such a key.
    static func key(of record: Record) -> UInt32? {
        let text = String(decoding: record.key ?? [], as: UTF8.self)
        return UInt32(text.dropFirst(keyPrefix.count)).flatMap { name(of: $0) == text ? $0 : nil }
    }

    private static func name(of key: UInt32) -> String { keyPrefix + String(key) }

    /// Reads the batch number from the first record only; nil if its tag is not that of this run and partition.
    package func claimedNumber(in batch: RecordBatchView) -> UInt64? {
        guard var reader = try? batch.readerWithoutHeaders(), let value = try? reader.next()?.value else {
            return nil
        }
        return claimedNumber(inValue: value)
    }

    /// The same for the value of any record.
    func claimedNumber(inValue value: ArraySlice<UInt8>) -> UInt64? {
        guard value.count >= Self.recordBytesMin else { return nil }
        // Unsafe: the value has both numbers.
        let (number, mark) = value.withUnsafeBytes {
            ($0.loadUnaligned(as: UInt64.self), $0.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
        }
        return UInt64(littleEndian: mark) == self.mark ? UInt64(littleEndian: number) : nil
    }

    /// Returns the batch number if `batch` matches that batch of this run and partition from `comparedFrom` on.
    package func number(of batch: RecordBatchView) -> UInt64? {
        guard let number = claimedNumber(in: batch) else { return nil }
        return batch.bytes.dropFirst(Self.comparedFrom) == encode(number)[Self.comparedFrom...] ? number : nil
    }
}
