// Validates the lengths, varints, offset deltas and headers of a batch's records in one pass, without keeping them.
// Decompressed bytes arrive in chunks. It must never accept records that `RecordReader` can't read. Every produced
// batch passes through it, so it may cost only a few nanoseconds per record.

/// How many records and headers a batch may have. A header that is encoded in two bytes takes dozens of bytes in
/// memory.
struct ElementLimits {
    var records: Int = .max
    var headers: Int = .max
    var headersPerRecord: Int = .max
    /// 0 if every record needs a key. Otherwise -1, which is the encoded length of a missing key.
    var keyLengthMin: Int = -1

    /// No limits, for a check that keeps no records in memory.
    static var unlimited: ElementLimits { ElementLimits() }
    /// The limits for a reader, which holds the headers of one record at a time.
    static var reading: ElementLimits { ElementLimits(headersPerRecord: RecordLimits.readableHeadersMax) }
    /// The limits for a newly produced batch.
    static var admission: ElementLimits {
        ElementLimits(
            records: RecordLimits.recordsPerBatchMax, headers: RecordLimits.headersPerBatchMax,
            headersPerRecord: RecordLimits.headersPerRecordMax)
    }
}

/// Walks the fields of records across chunk boundaries.
struct RecordCheck {
    private var window: UnsafeRawBufferPointer
    private var position = 0
    /// Bytes in front of the window.
    private var before = 0
    private let chunks: RecordChunks?
    private let limits: ElementLimits
    /// The headers of the records so far.
    private var headerCount: Int = 0

    /// Checks uncompressed records in place.
    init(_ records: UnsafeRawBufferPointer, within limits: ElementLimits) {
        self.limits = limits
        window = records
        chunks = nil
    }

    /// Records that are decompressed while they are checked.
    init(_ chunks: RecordChunks, within limits: ElementLimits) {
        self.limits = limits
        window = UnsafeRawBufferPointer(start: nil, count: 0)
        self.chunks = chunks
    }

    /// Checks that `count` records, and nothing else, are there.
    /// - Returns: the newest of their timestamps.
    @discardableResult
    mutating func run(count: Int, baseTimestamp: Int64) throws(RecordsError) -> Int64 {
        guard count <= limits.records else { throw Self.tooMany("the batch has \(count) records", limits.records) }
        var deltaMax = Int64.min
        // No short delta can overflow such a timestamp.
        let plainCount = baseTimestamp.magnitude < 1 << 62 ? count : 0
        for index in 0..<plainCount where !plainRecord(index, &deltaMax) {
            deltaMax = max(deltaMax, try record(index, baseTimestamp))
        }
        for index in plainCount..<count { deltaMax = max(deltaMax, try record(index, baseTimestamp)) }
        guard try isAtEnd() else { throw Self.wrong("bytes follow the last of its \(count) records") }
        return baseTimestamp &+ deltaMax
    }

    /// The fast path, for a record with short varints and no headers that lies entirely in the window. Raises
    /// `deltaMax` to its timestamp delta.
    /// - Returns: false, without advancing, for any other record. `record(_:_:)` then validates it.
    private mutating func plainRecord(_ index: Int, _ deltaMax: inout Int64) -> Bool {
        var place = position
        guard let length = Self.short(window, &place), length >= RecordLimits.recordBytesMin - 1,
            length <= window.count - place
        else { return false }
        let end = place + length
        place += 1
        guard let timestampDelta = Self.short(window, &place), Self.short(window, &place) == index,
            let key = Self.short(window, &place), key >= limits.keyLengthMin, key <= end - place
        else { return false }
        place += max(key, 0)
        guard let value = Self.short(window, &place), value >= -1, value <= end - place else { return false }
        place += max(value, 0)
        guard place == end - 1, window[place] == 0 else { return false }
        position = end
        deltaMax = max(deltaMax, Int64(timestampDelta))
        return true
    }

    /// A varint of at most three bytes; nil when it is longer, or fewer than three bytes are left.
    @inline(__always)
    private static func short(_ window: UnsafeRawBufferPointer, _ place: inout Int) -> Int? {
        guard place <= window.count - 3 else { return nil }
        let first = Int(window[place])
        if first < 0x80 {
            place += 1
            return (first >> 1) ^ -(first & 1)
        }
        var value = first & 0x7F | (Int(window[place + 1]) & 0x7F) << 7
        if window[place + 1] < 0x80 {
            place += 2
        } else {
            guard window[place + 2] < 0x80 else { return nil }
            value |= Int(window[place + 2]) << 14
            place += 3
        }
        return (value >> 1) ^ -(value & 1)
    }

    /// Validates any record, and returns its timestamp delta.
    private mutating func record(_ index: Int, _ baseTimestamp: Int64) throws(RecordsError) -> Int64 {
        if position == window.count, try isAtEnd() {
            throw Self.wrong("it ends before record \(index)")
        }
        let length = try varint()
        guard length >= RecordLimits.recordBytesMin - 1, length <= Int64(Int32.max) else {
            throw Self.wrong("record \(index) claims \(length) bytes")
        }
        let end = before + position + Int(length)
        try skip(1, before: end, index)
        let timestampDelta = try varint()
        guard !baseTimestamp.addingReportingOverflow(timestampDelta).overflow else {
            throw Self.wrong("the timestamp of record \(index) is out of range")
        }
        let offsetDelta = try varint()
        guard offsetDelta == Int64(index) else {
            throw Self.wrong("record \(index) has the offset delta \(offsetDelta)")
        }
        guard try field(before: end, index) || limits.keyLengthMin < 0 else {
            throw RecordsError(
                .notAllowed, "record \(index) has no key, and the topic is compacted; give every record a key")
        }
        try field(before: end, index)
        let headers = try varint()
        guard headers >= 0, headers <= Int64(max(end - before - position, 0) / 2) else {
            throw Self.wrong("record \(index) claims \(headers) headers")
        }
        // The record's length bounds `headers`, and the batch's bytes bound the sum.
        headerCount += Int(headers)
        guard Int(headers) <= limits.headersPerRecord else {
            throw Self.tooMany("record \(index) has \(headers) headers", limits.headersPerRecord)
        }
        guard headerCount <= limits.headers else {
            throw Self.tooMany("the first \(index + 1) records have \(headerCount) headers", limits.headers)
        }
        for _ in 0..<headers {
            guard try field(before: end, index) else { throw Self.wrong("a header of record \(index) has no name") }
            try field(before: end, index)
        }
        guard before + position == end else {
            throw Self.wrong("record \(index) does not end where its length says")
        }
        return timestampDelta
    }

    /// A field with its length in front; false when it is null.
    @discardableResult
    private mutating func field(before end: Int, _ index: Int) throws(RecordsError) -> Bool {
        let length = try varint()
        if length == -1 { return false }
        guard length >= 0, length <= Int64(Int32.max) else {
            throw Self.wrong("a field of record \(index) claims \(length) bytes")
        }
        try skip(Int(length), before: end, index)
        return true
    }

    private mutating func skip(_ count: Int, before end: Int, _ index: Int) throws(RecordsError) {
        guard count <= end - before - position else { throw Self.wrong("a field of record \(index) reaches beyond it") }
        var left = count
        while left > window.count - position {
            left -= window.count - position
            position = window.count
            guard try !isAtEnd() else { throw Self.wrong("record \(index) is cut off") }
        }
        position += left
    }

    private mutating func varint() throws(RecordsError) -> Int64 {
        if position < window.count, window[position] < 0x80 {
            let byte = UInt64(window[position])
            position += 1
            return Int64(bitPattern: byte >> 1) ^ -Int64(bitPattern: byte & 1)
        }
        return try longVarint()
    }

    private mutating func longVarint() throws(RecordsError) -> Int64 {
        var value: UInt64 = 0
        var shift: UInt64 = 0
        while true {
            if position == window.count, try isAtEnd() { throw Self.wrong("a number is cut off") }
            let next = window[position]
            position += 1
            guard shift < 63 || next <= 1 else { throw Self.wrong("a number is longer than 64 bits") }
            value |= UInt64(next & 0x7F) << shift
            if next < 0x80 { return Int64(bitPattern: value >> 1) ^ -Int64(bitPattern: value & 1) }
            shift += 7
        }
    }

    /// True when no byte is left. Loads the next chunk when the window is used up.
    private mutating func isAtEnd() throws(RecordsError) -> Bool {
        guard position == window.count else { return false }
        guard let chunks, let next = try chunks.next() else { return true }
        before += window.count
        window = next
        position = 0
        return false
    }

    private static func tooMany(_ what: String, _ limit: Int) -> RecordsError {
        RecordsError(.notAllowed, "\(what); at most \(limit) are allowed")
    }

    private static func wrong(_ what: String) -> RecordsError {
        RecordsError(.invalidRecord, "the record batch contradicts itself: \(what); encode the batch again")
    }
}

extension RecordBatchView {
    /// The newest timestamp of a stored batch's records. Earlier versions stored whatever the header claimed, so the
    /// header counts only if the records can't be read.
    /// - Complexity: O(bytes).
    package var newestTimestamp: Int64 {
        usesAppendTime ? maxTimestamp : (try? newestOfCheckedRecords(within: .unlimited)) ?? maxTimestamp
    }

    /// Checks that the records fill the batch exactly and match its header. It allocates only to decompress.
    func newestOfCheckedRecords(within limits: ElementLimits) throws(RecordsError) -> Int64 {
        guard let codec = RecordCodec(rawValue: compression) else { throw unknownCodec }
        return try bytes.read { (raw) throws(RecordsError) in
            let records = UnsafeRawBufferPointer(rebasing: raw[BatchField.headerBytes...])
            let bytesMax = codec == .none ? records.count : RecordLimits.decompressedBytesMax
            guard count <= bytesMax / RecordLimits.recordBytesMin else {
                throw RecordsError(
                    .invalidRecord,
                    "the record batch claims \(count) records in \(raw.count) bytes; encode the batch again")
            }
            var check =
                codec == .none
                ? RecordCheck(records, within: limits) : RecordCheck(try RecordChunks(codec, records), within: limits)
            return try check.run(count: count, baseTimestamp: baseTimestamp)
        }
    }

    /// Validates a produced batch before it is stored: framing, checksum, attributes, records, and the number of
    /// records and headers.
    /// - Parameter needsKeys: also rejects a record without a key.
    /// - Returns: the batch to store. If the header's max timestamp is not that of the records, it is a corrected copy.
    /// - Throws: ``RecordsError/Code/malformed`` or ``RecordsError/Code/checksum`` if bytes were lost or changed in
    ///   transit; another code if the content is invalid or not allowed.
    /// - Complexity: O(bytes), one pass of CRC-32C and one over the records.
    package static func admitting(_ bytes: [UInt8], needsKeys: Bool = false) throws(RecordsError) -> RecordBatchView {
        let view = try RecordBatchView(validating: bytes)
        try view.checkAttributes()
        var limits = ElementLimits.admission
        if needsKeys { limits.keyLengthMin = 0 }
        let newest = try view.newestOfCheckedRecords(within: limits)
        guard newest != view.maxTimestamp else { return view }
        var corrected = bytes
        corrected.withUnsafeMutableBytes { raw in
            raw.putBigEndian(newest, at: BatchField.maxTimestamp)
            raw.putBigEndian(UnsafeRawBufferPointer(raw).batchChecksum(), at: BatchField.checksum)
        }
        return try RecordBatchView(validating: corrected)
    }

    /// Rejects broker-only and unsupported attributes. Accepting them would imply guarantees that the broker lacks.
    private func checkAttributes() throws(RecordsError) {
        func refuse(_ what: String) -> RecordsError {
            RecordsError(.notAllowed, "\(what); send the batch without it")
        }
        guard RecordCodec(rawValue: compression) != nil else { throw unknownCodec }
        if usesAppendTime { throw refuse("the batch has the timestamp type LogAppendTime, which only a broker sets") }
        if isControl { throw refuse("the batch is a control batch, which only a broker writes") }
        if isTransactional, !producer.isIdempotent {
            throw refuse("the batch claims a transaction, but has no producer id, epoch and sequence")
        }
        if attributes & 0x40 != 0 { throw refuse("the batch has a delete horizon, which only a broker sets") }
        if attributes & ~0x7F != 0 {
            let bits = String(UInt16(bitPattern: attributes), radix: 16)
            throw refuse("the batch has attributes that are not known (0x\(bits))")
        }
        guard producer.isIdempotent || producer.id == -1 else {
            throw RecordsError(
                .notAllowed,
                "the batch carries the producer's id \(producer.id), epoch \(producer.epoch) and sequence "
                    + "\(producer.baseSequence): the id must be -1, or none of the three may be negative")
        }
    }

    /// Why records with this codec can't be read.
    var unknownCodec: RecordsError {
        RecordsError(
            .compressed,
            "the batch is compressed with codec \(compression), which is not known; use none, gzip, snappy, lz4 or zstd"
        )
    }
}

extension ArraySlice<UInt8> {
    /// `withUnsafeBytes` for bodies that throw this module's error.
    func read<Value>(
        _ body: (UnsafeRawBufferPointer) throws(RecordsError) -> Value
    ) throws(RecordsError) -> Value {
        var outcome: Result<Value, RecordsError>?
        withUnsafeBytes { raw in
            do throws(RecordsError) {
                outcome = .success(try body(raw))
            } catch {
                outcome = .failure(error)
            }
        }
        guard let outcome else { preconditionFailure("the body above always leaves an outcome") }
        return try outcome.get()
    }
}
