// Computes the ingest workload's record batches from their numbers, so that reads can be checked byte for byte without
// storing the batches.
import Base
import LabKit
import Records

/// Makes and recognises the batches of one partition.
package struct IngestCodec: Sendable {
    package let recordBytes: Int
    package let recordsPerBatch: Int
    /// The timestamp of every record, in milliseconds since 1970.
    package let timestamp: Int64
    private let filler: [UInt8]
    private let mark: UInt64
    /// Where the first record's value begins in an encoded batch.
    private let firstValue: Int

    /// A record's value begins with the batch's number and a tag for the run and partition, 8 bytes each.
    package static let recordBytesMin = 16
    /// Comparison starts at this byte. Earlier fields are set by the broker or follow from the batch's size.
    private static let comparedFrom = 16

    package init(seed: UInt64, partition: UInt32, recordBytes: Int, recordsPerBatch: Int, timestamp: Int64) {
        precondition(recordBytes >= IngestCodec.recordBytesMin, "a record holds at least its batch's number and mark")
        self.recordBytes = recordBytes
        self.recordsPerBatch = recordsPerBatch
        self.timestamp = timestamp
        var random = SeededRandom(seed: seed, stream: UInt64(partition))
        mark = random.next()
        filler = (0..<recordBytes * recordsPerBatch).map { _ in UInt8(truncatingIfNeeded: random.next()) }
        firstValue = IngestCodec.firstValueOffset(recordBytes: recordBytes)
    }

    /// Returns the encoded batch with this number.
    package func encode(_ batch: UInt64) -> [UInt8] {
        var values = filler
        values.withUnsafeMutableBytes { values in
            for record in 0..<recordsPerBatch {
                values.storeBytes(of: batch.littleEndian, toByteOffset: record * recordBytes, as: UInt64.self)
                values.storeBytes(of: mark.littleEndian, toByteOffset: record * recordBytes + 8, as: UInt64.self)
            }
        }
        return values.withUnsafeBytes {
            RecordBatch.encoded(values: $0, valueBytes: recordBytes, timestamp: timestamp)
        }
    }

    /// Reads the batch number from the first record only; nil if its tag is not that of this run and partition.
    package func claimedNumber(in bytes: ArraySlice<UInt8>) -> UInt64? {
        let start = bytes.startIndex + firstValue
        guard start + IngestCodec.recordBytesMin <= bytes.endIndex else { return nil }
        let (number, mark) = bytes[start..<start + IngestCodec.recordBytesMin].withUnsafeBytes {
            ($0.loadUnaligned(as: UInt64.self), $0.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
        }
        return UInt64(littleEndian: mark) == self.mark ? UInt64(littleEndian: number) : nil
    }

    /// Returns the batch number if `bytes` matches that batch of this run and partition from `comparedFrom` on.
    package func batch(in bytes: ArraySlice<UInt8>) -> UInt64? {
        guard let number = claimedNumber(in: bytes) else { return nil }
        let expected = encode(number)
        let skipped = IngestCodec.comparedFrom
        guard bytes.count == expected.count, bytes.dropFirst(skipped).elementsEqual(expected[skipped...]) else {
            return nil
        }
        return number
    }

    private static func firstValueOffset(recordBytes: Int) -> Int {
        let value = [UInt8](repeating: 0xA5, count: recordBytes)
        let encoded = value.withUnsafeBytes {
            RecordBatch.encoded(values: $0, valueBytes: recordBytes, timestamp: 0)
        }
        guard let found = encoded.firstRange(of: value) else {
            preconditionFailure("a record batch without compression holds its values as they are")
        }
        return found.lowerBound
    }
}
