// A finished record batch: its framing, its header, and stamping by the leader. Checking its records is in
// RecordCheck.swift, reading them in RecordReader.swift. It must never read beyond the bytes that the batch has.
import CEngine

/// One record. Its key and value share the memory of the batch, or of its decompressed records.
package struct Record: Sendable {
    /// The record's offset in its partition.
    package var offset: UInt64
    /// The record's time in milliseconds since 1970.
    package var timestamp: Int64
    /// The key; nil is distinct from empty.
    package var key: ArraySlice<UInt8>?
    /// The value; nil is distinct from empty.
    package var value: ArraySlice<UInt8>?
    /// The headers, in their encoded order.
    package var headers: [RecordHeader]
}

/// A record batch whose framing and checksum have been verified.
package struct RecordBatchView: Sendable {
    /// The whole batch.
    package let bytes: ArraySlice<UInt8>

    /// The offset of the first record, which the leader assigns.
    package let baseOffset: Int64
    /// The partition leader epoch, which the leader assigns.
    package let leaderEpoch: Int32
    /// Kafka's attribute bits, including codec, timestamp type, and the transactional and control flags.
    package let attributes: Int16
    /// The base of the records' timestamp deltas, in milliseconds since 1970.
    package let baseTimestamp: Int64
    /// The newest timestamp according to the header, in milliseconds since 1970.
    package let maxTimestamp: Int64
    /// The producer's ID, epoch and base sequence.
    package let producer: RecordBatch.Producer
    /// The number of records, at least 1.
    package let count: Int

    /// Encoded size of the fixed header.
    package static let headerBytes = BatchField.headerBytes

    /// The codec's number: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd. See ``RecordCodec``.
    package var compression: Int { Int(attributes & 0x7) }

    /// Returns whether the attributes of an unvalidated batch declare compression.
    package static func isCompressed(_ batch: [UInt8]) -> Bool {
        batch.count > BatchField.attributes + 1 && batch[BatchField.attributes + 1] & 0x7 != 0
    }
    /// Whether the records are compressed.
    package var isCompressed: Bool { compression != 0 }
    /// Whether every record's timestamp is the broker's append time (Kafka's LogAppendTime).
    package var usesAppendTime: Bool { attributes & 0x8 != 0 }
    /// Whether the batch belongs to a Kafka transaction.
    package var isTransactional: Bool { attributes & 0x10 != 0 }
    /// Whether this is a Kafka control batch, such as a transaction marker.
    package var isControl: Bool { attributes & 0x20 != 0 }
    /// Offset of the record after this batch.
    package var endOffset: UInt64 { UInt64(bitPattern: baseOffset) &+ UInt64(count) }

    /// Checks exactly one batch: version 2, length, CRC-32C, count = last offset delta + 1.
    /// - Complexity: O(bytes), one pass of CRC-32C; records are not checked.
    package init(validating bytes: [UInt8]) throws(RecordsError) {
        try self.init(validating: bytes[...])
    }

    /// Checks exactly one batch in place. See ``init(validating:)-([UInt8])``.
    package init(validating bytes: ArraySlice<UInt8>) throws(RecordsError) {
        let header = try Self.header(of: bytes)
        guard header.byteCount == bytes.count else {
            throw RecordsError(
                .invalidRecord,
                "\(bytes.count - header.byteCount) bytes follow the batch of \(header.byteCount); send one batch alone")
        }
        self.init(bytes: bytes, header: header)
    }

    /// Splits a run of batches, as a fetch returns them, and checks each.
    package static func batches(in bytes: [UInt8]) throws(RecordsError) -> [RecordBatchView] {
        let run = split(bytes)
        if let error = run.error { throw error }
        return run.batches
    }

    /// Splits and validates a run of batches, stopping at the first invalid one.
    /// - Returns: the valid batches before it, and its error; the error is nil if all are valid.
    package static func split(_ bytes: [UInt8]) -> (batches: [RecordBatchView], error: RecordsError?) {
        var result: [RecordBatchView] = []
        var rest = bytes[...]
        while !rest.isEmpty {
            do throws(RecordsError) {
                let header = try header(of: rest)
                result.append(RecordBatchView(bytes: rest.prefix(header.byteCount), header: header))
                rest = rest.dropFirst(header.byteCount)
            } catch {
                return (result, error)
            }
        }
        return (result, nil)
    }

    /// The checked fields of the fixed header.
    private struct Header {
        var byteCount: Int
        var baseOffset: Int64
        var leaderEpoch: Int32
        var attributes: Int16
        var baseTimestamp: Int64
        var maxTimestamp: Int64
        var producer: RecordBatch.Producer
        var count: Int
    }

    private init(bytes: ArraySlice<UInt8>, header: Header) {
        self.bytes = bytes
        baseOffset = header.baseOffset
        leaderEpoch = header.leaderEpoch
        attributes = header.attributes
        baseTimestamp = header.baseTimestamp
        maxTimestamp = header.maxTimestamp
        producer = header.producer
        count = header.count
    }

    /// Validates the batch at the start of `bytes`.
    private static func header(of bytes: ArraySlice<UInt8>) throws(RecordsError) -> Header {
        try bytes.read { (raw) throws(RecordsError) in try check(raw) }
    }

    private static func check(_ raw: UnsafeRawBufferPointer) throws(RecordsError) -> Header {
        guard raw.count >= BatchField.headerBytes else {
            throw RecordsError(.malformed, "\(raw.count) bytes are too few for a record batch; send it whole")
        }
        let version = raw.bigEndian(BatchField.version, as: Int8.self)
        guard version == 2 else {
            throw RecordsError(
                .unsupportedVersion,
                "record batch version \(version) is not supported; use a client that writes version 2")
        }
        let length = raw.bigEndian(BatchField.batchLength, as: Int32.self)
        let byteCount = Int(length) + BatchField.lengthOverhead
        guard byteCount >= BatchField.headerBytes, byteCount <= raw.count else {
            throw RecordsError(
                .malformed, "the batch says it has \(byteCount) bytes, but \(raw.count) came; send it whole")
        }
        let batch = UnsafeRawBufferPointer(rebasing: raw[..<byteCount])
        guard batch.bigEndian(BatchField.checksum, as: UInt32.self) == batch.batchChecksum() else {
            throw RecordsError(.checksum, "the batch's CRC-32C does not match; send it again")
        }
        let count = batch.bigEndian(BatchField.recordCount, as: Int32.self)
        let lastOffsetDelta = batch.bigEndian(BatchField.lastOffsetDelta, as: Int32.self)
        guard count >= 1, count - 1 == lastOffsetDelta else {
            throw RecordsError(
                .invalidRecord,
                "the batch claims \(count) records and last offset delta \(lastOffsetDelta); encode the batch again")
        }
        return Header(
            byteCount: byteCount, baseOffset: batch.bigEndian(BatchField.baseOffset),
            leaderEpoch: batch.bigEndian(BatchField.leaderEpoch), attributes: batch.bigEndian(BatchField.attributes),
            baseTimestamp: batch.bigEndian(BatchField.baseTimestamp),
            maxTimestamp: batch.bigEndian(BatchField.maxTimestamp),
            producer: RecordBatch.Producer(
                id: batch.bigEndian(BatchField.producerID), epoch: batch.bigEndian(BatchField.producerEpoch),
                baseSequence: batch.bigEndian(BatchField.baseSequence)),
            count: Int(count))
    }

    // MARK: stamping

    /// Writes the fields that the leader decides, which the checksum does not cover, into a batch that was checked.
    package static func stamp(_ bytes: inout [UInt8], baseOffset: Int64, leaderEpoch: Int32) {
        bytes.withUnsafeMutableBytes { stamp($0, baseOffset: baseOffset, leaderEpoch: leaderEpoch) }
    }

    /// Writes the base offset and the leader epoch into a checked batch that lies in a larger buffer.
    package static func stamp(_ raw: UnsafeMutableRawBufferPointer, baseOffset: Int64, leaderEpoch: Int32) {
        precondition(raw.count >= BatchField.headerBytes, "only a checked batch may be stamped")
        raw.putBigEndian(baseOffset, at: BatchField.baseOffset)
        raw.putBigEndian(leaderEpoch, at: BatchField.leaderEpoch)
    }

    /// Reads the producer fields of a validated batch. All are -1 if `head` is too short.
    /// - Parameter head: at least the batch's first ``headerBytes``.
    package static func producer(ofHead head: UnsafeRawBufferPointer) -> RecordBatch.Producer {
        guard head.count >= BatchField.headerBytes else { return RecordBatch.Producer() }
        return RecordBatch.Producer(
            id: head.bigEndian(BatchField.producerID), epoch: head.bigEndian(BatchField.producerEpoch),
            baseSequence: head.bigEndian(BatchField.baseSequence))
    }

    /// The newest time in a batch that was checked, in milliseconds since 1970; -1 if `head` is too short.
    /// - Parameter head: at least the batch's first ``headerBytes``.
    package static func maxTimestamp(ofHead head: UnsafeRawBufferPointer) -> Int64 {
        head.count >= BatchField.headerBytes ? head.bigEndian(BatchField.maxTimestamp) : -1
    }

    /// The time that the producer gave the first record, also in a topic with `LogAppendTime`.
    /// - Parameter head: at least the batch's first ``headerBytes``.
    package static func baseTimestamp(ofHead head: UnsafeRawBufferPointer) -> Int64 {
        head.count >= BatchField.headerBytes ? head.bigEndian(BatchField.baseTimestamp) : -1
    }

    /// Returns the number of records in a validated batch.
    package static func recordCount(of bytes: [UInt8]) -> UInt32 {
        precondition(bytes.count >= BatchField.headerBytes, "only a checked batch has a record count")
        return bytes.withUnsafeBytes { $0.bigEndian(BatchField.recordCount, as: UInt32.self) }
    }
}
