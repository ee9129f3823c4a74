// Batches that lose records or change their codec keep the offsets, times, keys, values and headers of the others.
import Records
import SuiteTraits
import Testing

@Suite(.shared) struct SparseBatchTests {
    private static let first: UInt64 = 1 << 40

    private func batch(_ codec: RecordCodec) -> [UInt8] {
        var batch = RecordBatch()
        for number in 0..<300 {
            batch.append(
                key: Array("key \(number)".utf8), value: number % 7 == 0 ? nil : Array(repeating: 9, count: number * 5),
                headers: number % 3 == 0 ? [RecordHeader(key: "h", value: [1])] : [], timestamp: Int64(1000 - number))
        }
        var bytes = batch.encoded(producer: RecordBatch.Producer(id: 5, epoch: 1, baseSequence: 9), codec: codec)
        RecordBatchView.stamp(&bytes, baseOffset: Int64(Self.first), leaderEpoch: 4)
        return bytes
    }

    private func text(_ bytes: [UInt8], where isWanted: (UInt64) -> Bool = { _ in true }) throws -> [String] {
        try RecordBatchView.batches(in: bytes).flatMap { try $0.records() }.filter { isWanted($0.offset) }.map {
            "\($0.offset) \($0.timestamp) \(Array($0.key ?? [])) \($0.value?.count ?? -1) \($0.headers)"
        }
    }

    @Test(arguments: RecordCodec.allCases, [1, 500, Int.max])
    func whatIsLeftReadsAsDenseBatches(codec: RecordCodec, bytesMax: Int) throws {
        let whole = batch(codec)
        let isKept: (UInt64) -> Bool = { (100..<280).contains($0 - Self.first) || ($0 - Self.first) % 29 == 5 }
        let records = try #require(SparseBatch(firstOf: whole[...]).flatMap(SparseRecords.init))
        let thinned = try #require(records.keeping { isKept($0.offset) })
        #expect(thinned.offsets == Self.first..<Self.first + 296 && !thinned.isDense)
        #expect(Array(thinned.bytes)[22] & 7 == UInt8(codec.rawValue))
        let left = try #require(SparseRecords(thinned))
        var (next, read): (UInt64, [UInt8]) = (Self.first, [])
        while next < thinned.offsets.upperBound {
            var output: [UInt8] = []
            next = left.appendDense(from: next, to: &output, bytesMax: bytesMax).next
            read += output
        }
        #expect(try text(read) == text(whole, where: isKept))
        let batches = try RecordBatchView.batches(in: read)
        #expect(batches.allSatisfy { $0.leaderEpoch == 4 && $0.maxTimestamp == $0.newestTimestamp })
        #expect(thinned.maxTimestamp == batches.map(\.maxTimestamp).max())
    }

    @Test func aBatchThatLosesNothingKeepsItsBytes() throws {
        let whole = batch(.gzip)
        let records = try #require(SparseBatch(firstOf: whole[...]).flatMap(SparseRecords.init))
        #expect(records.keeping { _ in true }.map { Array($0.bytes) } == whole)
        #expect(records.keeping { _ in false } == nil)
        #expect(records.keeping(\.isTombstone)?.count == 43)
    }

    @Test func aMarkerIsAValidControlBatch() throws {
        let marker = try RecordBatchView(validating: SparseBatch.marker(at: Self.first))
        #expect(marker.isControl && marker.endOffset == Self.first + 1)
        #expect(try marker.records().map(\.key) == [[0, 0, 0, 1]])
    }

    @Test func aBatchThatCannotBeReadHasNoRecords() throws {
        var whole = batch(.none)
        whole[RecordBatchView.headerBytes] = 0xFF
        #expect(SparseRecords(try #require(SparseBatch(firstOf: whole[...]))) == nil)
        #expect(SparseBatch(firstOf: whole.dropLast()) == nil)
    }

    @Test(arguments: RecordCodec.allCases, RecordCodec.allCases)
    func aTopicMayChooseCodecAndTime(from: RecordCodec, to: RecordCodec) throws {
        let view = try RecordBatchView(validating: batch(from))
        #expect(try text(view.rewritten(codec: to, appendTime: nil)) == text(batch(from)))
        let timed = try RecordBatchView(validating: view.rewritten(codec: to, appendTime: 77))
        #expect(timed.compression == to.rawValue && timed.producer == view.producer)
        #expect(try timed.records().map(\.timestamp) == Array(repeating: 77, count: 300))
    }

    @Test(arguments: [[], [RecordHeader(key: "h", value: nil)]])
    func aCompactedTopicNeedsKeys(headers: [RecordHeader]) throws {
        var batch = RecordBatch()
        batch.append(key: [], value: [1, 2, 3], headers: headers, timestamp: 1)
        #expect(try RecordBatchView.admitting(batch.encoded(), needsKeys: true).count == 1)
        batch.append(key: nil, value: [1, 2, 3], headers: headers, timestamp: 1)
        let bytes = batch.encoded()
        let error = #expect(throws: RecordsError.self) { try RecordBatchView.admitting(bytes, needsKeys: true) }
        #expect(error?.message.contains("record 1 has no key") == true)
        #expect(try RecordBatchView.admitting(bytes).count == 2)
    }
}
