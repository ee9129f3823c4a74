// A few compressed bytes can hold millions of records or headers. New batches have limits for them; stored batches are
// still checked and searched, and a reader builds a bounded number of headers.
import Records
import SuiteTraits
import Testing

@Suite(.shared) struct ElementLimitTests {
    /// A gzip batch whose records have `headers` empty headers each.
    private func batch(records: Int = 1, headers: Int) -> [UInt8] {
        let tail = [UInt8](repeating: 0, count: 2 * headers)
        var body: [UInt8] = []
        for index in 0..<records {
            body += ForgedBatch.record(offsetDelta: Int64(index), headers: Int64(headers), tail: tail)
        }
        return ForgedBatch(attributes: 1, count: Int32(records), body: Compressed.gzip(body)).bytes
    }

    private func expectRefusal(of bytes: [UInt8], limit: Int) {
        let error = #expect(throws: RecordsError.self) { _ = try RecordBatchView.admitting(bytes) }
        #expect(error?.code == .notAllowed)
        #expect(error?.message.contains("at most \(limit) are allowed") == true)
    }

    @Test func theHeadersOfARecordAreLimited() throws {
        let most = RecordLimits.headersPerRecordMax
        let records = try RecordBatchView.admitting(batch(headers: most)).records()
        #expect(records.map { $0.headers.count } == [most])
        expectRefusal(of: batch(headers: most + 1), limit: most)
    }

    @Test func theHeadersOfABatchAreLimited() throws {
        let each = RecordLimits.headersPerRecordMax
        let records = RecordLimits.headersPerBatchMax / each
        #expect(try RecordBatchView.admitting(batch(records: records, headers: each)).count == records)
        expectRefusal(of: batch(records: records + 1, headers: each), limit: RecordLimits.headersPerBatchMax)
    }

    @Test func tooManyRecordsAreRefusedBeforeAnyIsRead() {
        let most = RecordLimits.recordsPerBatchMax
        let forged = ForgedBatch(attributes: 1, count: Int32(most + 1), body: Compressed.gzip(ForgedBatch.record()))
        expectRefusal(of: forged.bytes, limit: most)
    }

    @Test func aStoredRecordBeyondTheLimitOfNewOnesIsRead() throws {
        let most = RecordLimits.readableHeadersMax
        let records = try RecordBatchView(validating: batch(headers: most)).records()
        #expect(records.map { $0.headers.count } == [most])
    }

    @Test func aStoredRecordWithTooManyHeadersIsReadOnlyWithoutThem() throws {
        let view = try RecordBatchView(validating: batch(headers: RecordLimits.readableHeadersMax + 1))
        let error = #expect(throws: RecordsError.self) { _ = try view.reader() }
        #expect(error?.code == .notAllowed)
        try view.checkRecords()
        var reader = try view.readerWithoutHeaders()
        let record = try reader.next()
        #expect(record?.timestamp == view.baseTimestamp)
        #expect(record?.headers.count == 0)
        let end = try reader.next()
        #expect(end == nil)
    }
}
