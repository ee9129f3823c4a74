// Reads a batch's records one after another, so that a batch of a million small records never lies in memory as a
// million values. Compressed records are decompressed first, within `RecordLimits.decompressedBytesMax`, and all
// records are checked before the first one is handed out: a batch is read whole or not at all.

/// An iterator over the records of one batch. It copies their headers, but not their keys and values.
package struct RecordReader: Sendable {
    /// The records' bytes, decompressed.
    private let content: ArraySlice<UInt8>
    private var position: Int = 0
    private var index = 0
    private let batch: RecordBatchView
    private let buildsHeaders: Bool

    init(_ batch: RecordBatchView, buildsHeaders: Bool) throws(RecordsError) {
        self.batch = batch
        self.buildsHeaders = buildsHeaders
        guard let codec = RecordCodec(rawValue: batch.compression) else { throw batch.unknownCodec }
        content = try codec.records(of: batch.bytes)
        let limits: ElementLimits = buildsHeaders ? .reading : .unlimited
        try content.read { (raw) throws(RecordsError) in
            var check = RecordCheck(raw, within: limits)
            try check.run(count: batch.count, baseTimestamp: batch.baseTimestamp)
        }
    }

    /// The memory that the reader holds besides the batch.
    package var decompressedBytes: Int { batch.compression == 0 ? 0 : content.count }

    /// An upper bound on the number of records.
    var countMax: Int { min(batch.count, content.count / RecordLimits.recordBytesMin) }

    /// Returns the next record, or nil after the last one.
    package mutating func next() throws(RecordsError) -> Record? {
        let (index, start, buildsHeaders) = (index, position, buildsHeaders)
        guard index < batch.count else {
            guard position == content.count else {
                throw RecordsError(.invalidRecord, "bytes follow the last record; encode the batch again")
            }
            return nil
        }
        let (fields, end) = try content.read { (raw) throws(RecordsError) in
            var cursor = RecordCursor(raw, from: start)
            return (try Self.record(&cursor, index, buildsHeaders: buildsHeaders), cursor.position)
        }
        position = end
        self.index += 1
        let first = content.startIndex
        func part(_ range: Range<Int>?) -> ArraySlice<UInt8>? {
            range.map { content[first + $0.lowerBound..<first + $0.upperBound] }
        }
        return Record(
            offset: UInt64(bitPattern: batch.baseOffset) &+ UInt64(index),
            timestamp: batch.usesAppendTime ? batch.maxTimestamp : batch.baseTimestamp &+ fields.timestampDelta,
            key: part(fields.key), value: part(fields.value), headers: fields.headers)
    }

    private typealias Fields = (timestampDelta: Int64, key: Range<Int>?, value: Range<Int>?, headers: [RecordHeader])

    private static func record(
        _ cursor: inout RecordCursor, _ index: Int, buildsHeaders: Bool
    ) throws(RecordsError) -> Fields {
        guard let length = try cursor.length() else { throw wrong("a record has no length") }
        let end = cursor.position + length
        _ = try cursor.byte()
        let timestampDelta = try cursor.varint()
        guard try cursor.varint() == Int64(index) else { throw wrong("record \(index) has the wrong offset delta") }
        let key = try cursor.field()
        let value = try cursor.field()
        let headerCount = try cursor.varint()
        guard headerCount >= 0, headerCount <= Int64(length) else {
            throw wrong("record \(index) claims \(headerCount) headers")
        }
        var headers: [RecordHeader] = []
        for _ in 0..<headerCount {
            guard let name = try cursor.field() else { throw wrong("a header of record \(index) has no name") }
            let value = try cursor.field()
            guard buildsHeaders else { continue }
            headers.append(
                RecordHeader(
                    key: String(decoding: cursor.bytes[name], as: UTF8.self),
                    value: value.map { Array(cursor.bytes[$0]) }))
        }
        guard cursor.position == end else { throw wrong("record \(index) does not end where its length says") }
        return (timestampDelta, key, value, headers)
    }

    private static func wrong(_ what: String) -> RecordsError {
        RecordsError(.invalidRecord, "\(what); encode the batch again")
    }
}

extension RecordBatchView {
    /// Reads the records one after another.
    /// - Throws: when any of them can't be read, or has more than 262,144 headers.
    /// - Complexity: O(bytes), one pass over the records.
    package func reader() throws(RecordsError) -> RecordReader {
        try RecordReader(self, buildsHeaders: true)
    }

    /// Reads the records with their headers left out, however many they have.
    package func readerWithoutHeaders() throws(RecordsError) -> RecordReader {
        try RecordReader(self, buildsHeaders: false)
    }

    /// All records in order. Keys and values share the batch's memory, or that of its decompressed records.
    package func records() throws(RecordsError) -> [Record] {
        var reader = try reader()
        var result: [Record] = []
        // The content's size bounds `countMax`, so a forged count can't force a huge allocation.
        result.reserveCapacity(reader.countMax)
        while let record = try reader.next() { result.append(record) }
        return result
    }
}
