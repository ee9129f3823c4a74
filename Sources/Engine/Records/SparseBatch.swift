// A stored batch from which compaction may have removed records. It keeps its base offset, so its records'
// offsets can have holes. ``RecordBatchView`` and released clients refuse such a batch, so it can also be cut into
// dense ones. The checksum is not verified here: the log and the base verify what they read.

/// The header of a stored batch.
package struct SparseBatch {
    package let bytes: ArraySlice<UInt8>
    /// From its base offset to its last record.
    package let offsets: Range<UInt64>
    /// The records that are left.
    package let count: Int
    package let maxTimestamp: Int64

    /// Reads the batch at the start of `run`; nil if it is cut off, or its header is impossible.
    package init?(firstOf run: ArraySlice<UInt8>) {
        guard run.count >= BatchField.headerBytes else { return nil }
        // Unsafe: the buffer is used only during the call, and has a whole header.
        let (first, length, lastDelta, count, newest): (UInt64, Int32, Int32, Int32, Int64) = run.withUnsafeBytes {
            (
                $0.bigEndian(BatchField.baseOffset), $0.bigEndian(BatchField.batchLength),
                $0.bigEndian(BatchField.lastOffsetDelta), $0.bigEndian(BatchField.recordCount),
                $0.bigEndian(BatchField.maxTimestamp)
            )
        }
        let byteCount = Int(length) + BatchField.lengthOverhead
        guard byteCount >= BatchField.headerBytes, byteCount <= run.count, first < 1 << 62, lastDelta >= 0, count >= 0
        else { return nil }
        bytes = run.prefix(byteCount)
        offsets = first..<first + UInt64(lastDelta) + 1
        (self.count, maxTimestamp) = (Int(count), newest)
    }

    /// Whether every offset has its record.
    package var isDense: Bool { UInt64(count) == offsets.upperBound - offsets.lowerBound }

    /// A control batch with a commit marker of no producer. Consumers skip it, and their position moves past it.
    package static func marker(at offset: UInt64) -> [UInt8] {
        // Its length; no attributes or deltas; a key of version 0 and type 1; a value of version 0 and epoch 0.
        let record: [UInt8] = [32, 0, 0, 0, 8, 0, 0, 0, 1, 12, 0, 0, 0, 0, 0, 0, 0]
        var bytes = [UInt8](repeating: 0, count: BatchField.headerBytes) + record
        // Unsafe: the buffer is used only during the call, and has a whole header.
        bytes.withUnsafeMutableBytes { raw in
            raw.putBigEndian(offset, at: BatchField.baseOffset)
            raw.putBigEndian(Int32(-1), at: BatchField.leaderEpoch)
            raw.putBigEndian(Int8(2), at: BatchField.version)
            raw.putBigEndian(Int16(0x30), at: BatchField.attributes)
            raw.putBigEndian(Int32(1), at: BatchField.recordCount)
            raw.putBigEndian(Int64(-1), at: BatchField.baseTimestamp)
            raw.putBigEndian(Int64(-1), at: BatchField.maxTimestamp)
            raw.removeProducer()
            raw.sealBatch()
        }
        return bytes
    }
}

/// The decompressed and checked records of a stored batch.
package struct SparseRecords {
    /// One record. Its buffers are valid only during the call that gets it.
    package struct Entry {
        package let offset: UInt64
        package let timestampDelta: Int64
        package let key: UnsafeRawBufferPointer?
        /// Whether the record has a key and no value, which deletes the key.
        package let isTombstone: Bool
        /// The record as it is encoded.
        package let whole: UnsafeRawBufferPointer
        /// Its key, value and headers as they are encoded.
        fileprivate let fields: UnsafeRawBufferPointer
    }

    /// A dense batch ends after this many bytes of records.
    private static let runBytesMax: Int = 1024 * 1024
    /// A smaller dense batch is not compressed.
    private static let compressedRunBytesMin: Int = 64 * 1024

    private let batch: SparseBatch
    private let codec: RecordCodec
    private let usesAppendTime: Bool
    private let baseTimestamp: Int64
    private let content: ArraySlice<UInt8>

    /// Nil if any record can't be read. Only versions that did not check records have stored such batches.
    package init?(_ batch: SparseBatch) {
        // Unsafe: the buffer is used only during the call, and has a whole header.
        let (attributes, base): (Int16, Int64) = batch.bytes.withUnsafeBytes {
            ($0.bigEndian(BatchField.attributes), $0.bigEndian(BatchField.baseTimestamp))
        }
        guard let codec = RecordCodec(rawValue: Int(attributes & 0x7)),
            let content = try? codec.records(of: batch.bytes)
        else { return nil }
        (self.batch, self.codec, self.content) = (batch, codec, content)
        (usesAppendTime, baseTimestamp) = (attributes & 0x8 != 0, base)
        do throws(RecordsError) {
            try content.read { (raw) throws(RecordsError) in
                guard batch.isDense else { return try Self.walk(raw, of: batch) { _ in true } }
                var check = RecordCheck(raw, within: .unlimited)
                try check.run(count: batch.count, baseTimestamp: base)
            }
        } catch {
            return nil
        }
    }

    /// The bytes that the records have gained by decompression.
    package var addedBytes: Int { max(content.count - batch.bytes.count, 0) }

    /// Calls `body` with each record, until it returns false.
    package func visit(_ body: (Entry) -> Bool) {
        // The initializer has checked every record, so the walk does not fail.
        try? content.read { (raw) throws(RecordsError) in try Self.walk(raw, of: batch, body) }
    }

    private static func walk(
        _ raw: UnsafeRawBufferPointer, of batch: SparseBatch, _ body: (Entry) -> Bool
    ) throws(RecordsError) {
        var position = 0
        var next = batch.offsets.lowerBound
        for _ in 0..<batch.count {
            var cursor = RecordCursor(raw, from: position)
            let end = try (cursor.length() ?? 0) + cursor.position
            _ = try cursor.byte()
            let timestampDelta = try cursor.varint()
            let offset = batch.offsets.lowerBound &+ UInt64(bitPattern: try cursor.varint())
            let fields = cursor.position
            let key = try cursor.field()
            let hasValue = try cursor.length() != nil
            guard cursor.position < end, offset >= next, offset < batch.offsets.upperBound else {
                throw RecordsError(.invalidRecord, "a stored record contradicts its batch")
            }
            let entry = Entry(
                offset: offset, timestampDelta: timestampDelta,
                key: key.map { UnsafeRawBufferPointer(rebasing: raw[$0]) }, isTombstone: key != nil && !hasValue,
                whole: UnsafeRawBufferPointer(rebasing: raw[position..<end]),
                fields: UnsafeRawBufferPointer(rebasing: raw[fields..<end]))
            guard body(entry) else { return }
            (position, next) = (end, offset + 1)
        }
    }

    /// The batch with only the records that `isKept` accepts, in the same codec; nil if there are none.
    package func keeping(_ isKept: (Entry) -> Bool) -> SparseBatch? {
        var records: [UInt8] = []
        var (count, newest, last) = (0, Int64.min, batch.offsets.lowerBound)
        visit { entry in
            guard isKept(entry) else { return true }
            records.append(contentsOf: entry.whole)
            (count, newest, last) = (count + 1, max(newest, timestamp(of: entry)), entry.offset)
            return true
        }
        guard count > 0 else { return nil }
        if count == batch.count, newest == batch.maxTimestamp { return batch }
        let bytes = codec.batch(of: records[...], header: batch.bytes) { header in
            // Holes behind the last record would hide the partition's end from a consumer's position.
            header.putBigEndian(Int32(last - batch.offsets.lowerBound), at: BatchField.lastOffsetDelta)
            header.putBigEndian(Int32(count), at: BatchField.recordCount)
            header.putBigEndian(newest, at: BatchField.maxTimestamp)
        }
        return SparseBatch(firstOf: bytes[...])
    }

    /// Appends the records from `offset` on as dense batches, until `output` has `bytesMax`; at least one if it is
    /// empty.
    /// - Returns: the offset to go on from, and the number of records that were appended.
    package func appendDense(
        from offset: UInt64, to output: inout [UInt8], bytesMax: Int
    ) -> (next: UInt64, count: Int) {
        var records: [UInt8] = []
        var (run, newest) = (offset..<offset, Int64.min)
        var (next, count) = (batch.offsets.upperBound, 0)
        visit { entry in
            guard entry.offset >= offset else { return true }
            if entry.offset != run.upperBound || records.count + entry.whole.count > Self.runBytesMax {
                if !run.isEmpty { output += denseBatch(of: records, at: run, newest: newest) }
                records.removeAll(keepingCapacity: true)
                (run, newest) = (entry.offset..<entry.offset, .min)
            }
            guard output.isEmpty && run.isEmpty || output.count + records.count < bytesMax else {
                next = entry.offset
                return false
            }
            let delta = Int64(entry.offset - run.lowerBound)
            let length = 1 + Varint.byteCount(entry.timestampDelta) + Varint.byteCount(delta) + entry.fields.count
            Varint.append(Int64(length), to: &records)
            records.append(0)
            Varint.append(entry.timestampDelta, to: &records)
            Varint.append(delta, to: &records)
            records.append(contentsOf: entry.fields)
            (run, newest, count) = (run.lowerBound..<entry.offset + 1, max(newest, timestamp(of: entry)), count + 1)
            return true
        }
        if !run.isEmpty { output += denseBatch(of: records, at: run, newest: newest) }
        return (next, count)
    }

    private func denseBatch(of records: [UInt8], at run: Range<UInt64>, newest: Int64) -> [UInt8] {
        (records.count < Self.compressedRunBytesMin ? .none : codec).batch(of: records[...], header: batch.bytes) {
            $0.putBigEndian(run.lowerBound, at: BatchField.baseOffset)
            $0.putBigEndian(Int32(run.count - 1), at: BatchField.lastOffsetDelta)
            $0.putBigEndian(Int32(run.count), at: BatchField.recordCount)
            $0.putBigEndian(newest, at: BatchField.maxTimestamp)
            $0.removeProducer()
        }
    }

    /// A record's time, in milliseconds since 1970.
    package func timestamp(of entry: Entry) -> Int64 {
        usesAppendTime ? batch.maxTimestamp : baseTimestamp &+ entry.timestampDelta
    }
}
