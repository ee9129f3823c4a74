// The ledgers must find every lost, stale, foreign or duplicate write, without false alarms for unknown outcomes.
import LabKit
import Records
import SuiteTraits
import Testing

@testable import LoadCore

@Suite(.shared) struct LedgerTests {
    @Test func keyValueVerdicts() {
        var ledger = KeyValueLedger(keys: 100..<110)
        let first = ledger.issue(101)
        let second = ledger.issue(101)
        let third = ledger.issue(101)
        let refused = ledger.issue(101)
        #expect([first, second, third, refused] == [1, 2, 3, 4])
        ledger.acknowledge(101, version: first)
        ledger.markUnknown(101, version: second)
        ledger.acknowledge(101, version: third)
        #expect(ledger.judge(101, present: true, version: 3) == .expected)
        #expect(ledger.judge(101, present: true, version: 2) == .unknownApplied)
        #expect(ledger.judge(101, present: true, version: 1) == .lost)
        #expect(ledger.judge(101, present: false, version: nil) == .lost)
        #expect(ledger.judge(101, present: true, version: 4) == .corrupt)
        #expect(ledger.judge(101, present: true, version: 5) == .corrupt)
        #expect(ledger.judge(101, present: true, version: nil) == .corrupt)
        #expect(ledger.judge(105, present: false, version: nil) == .expected)
        #expect(ledger.judge(105, present: true, version: 1) == .corrupt)
        ledger.markUnknown(106, version: ledger.issue(106))
        #expect(ledger.judge(106, present: false, version: nil) == .expected)
        #expect(ledger.judge(106, present: true, version: 1) == .unknownApplied)
        #expect(ledger.touched == [101, 106])
        #expect(ledger.written == [101])
    }

    @Test(arguments: [8, 9, 16, 255, 256])
    func valuesAreRecognisedAndEveryFlippedByteIsSeen(valueBytes: Int) {
        let codec = KeyValueCodec(seed: 7, valueBytes: valueBytes)
        var value = [UInt8](repeating: 0, count: valueBytes)
        value.withUnsafeMutableBytes { codec.writeValue(key: 3, version: 9, into: $0) }
        #expect(value.withUnsafeBytes { codec.version(of: 3, in: $0) } == 9)
        #expect(value.withUnsafeBytes { codec.version(of: 4, in: $0) } == nil)
        #expect(value.dropLast().withUnsafeBytes { codec.version(of: 3, in: $0) } == nil)
        for index in value.indices where !(4..<8).contains(index) {
            var damaged = value
            damaged[index] ^= 0x10
            #expect(damaged.withUnsafeBytes { codec.version(of: 3, in: $0) } == nil, "byte \(index)")
        }
        #expect(codec.keyText(3).utf8.count == 16)
        #expect(codec.keyText(3) != KeyValueCodec(seed: 8, valueBytes: valueBytes).keyText(3))
    }

    @Test func ingestVerdicts() {
        typealias Entry = IngestLedger.Entry
        var ledger = IngestLedger(recordsPerBatch: 10)
        for batch in [0, 2, 3, 1] as [UInt64] { ledger.acknowledge(batch: batch, baseOffset: batch * 10) }
        ledger.markUnknown(batch: 4)
        ledger.countRefusal()
        #expect(ledger.entries == 2)
        func judge(_ found: [Entry], from start: UInt64 = 0) -> IngestLedger.Verdict {
            var readBack = IngestLedger.ReadBack(ledger)
            for entry in found { readBack.read(entry) }
            return readBack.verdict(from: start)
        }
        let all = (0..<4 as Range<UInt64>).map { Entry(baseOffset: $0 * 10, batch: $0) }
        #expect(ledger.acknowledged == all)
        #expect(judge(all) == IngestLedger.Verdict(checked: 4))
        #expect(judge(all + [Entry(baseOffset: 40, batch: 4)]).unknownFound == 1)
        #expect(judge(Array(all.dropLast())).lost.first == [Entry(baseOffset: 30, batch: 3)])
        #expect(judge(all + [Entry(baseOffset: 40, batch: 3)]).duplicated.count == 1)
        #expect(judge(all + [Entry(baseOffset: 40, batch: 5)]).misplaced.count == 1)
        #expect(judge(all + [Entry(baseOffset: 40, batch: 99)]).misplaced.count == 1)
        var moved = all
        moved[2].baseOffset = 21
        #expect(judge(moved).misplaced.first == [moved[2]])
        #expect(judge(Array(all[2...]), from: 20) == IngestLedger.Verdict(checked: 2))
        #expect(judge(Array(all[2...]), from: 10).lost.count == 1)
    }

    @Test func ingestBatchesAreRecognisedAndEveryFlippedByteIsSeen() throws {
        let shape = BatchShape(recordBytes: 20...20, records: 5)
        let codec = IngestCodec(seed: 3, log: 1, shape: shape, timestamp: 1_700_000_000_000)
        var batch = codec.encode(77)
        #expect(codec.number(of: try RecordBatchView(validating: batch)) == 77)
        // The batch number doesn't depend on the offset at which the batch was stored.
        RecordBatchView.stamp(&batch, baseOffset: 12_345, leaderEpoch: 6)
        let view = try RecordBatchView(validating: batch)
        #expect(codec.number(of: view) == 77 && codec.claimedNumber(in: view) == 77)
        #expect(view.count == 5)
        #expect(try view.records().allSatisfy { $0.value?.count == 20 })
        for index in 16..<batch.count {
            var damaged = batch
            damaged[index] ^= 1
            #expect((try? RecordBatchView(validating: damaged)).flatMap(codec.number) != 77, "byte \(index)")
        }
        let other = IngestCodec(seed: 3, log: 2, shape: shape, timestamp: 1_700_000_000_000)
        #expect(other.number(of: view) == nil && other.claimedNumber(in: view) == nil)
        // A sound batch with the right number and mark, but other records.
        let later = IngestCodec(seed: 3, log: 1, shape: shape, timestamp: 1_700_000_000_001)
        #expect(later.claimedNumber(in: view) == 77 && later.number(of: view) == nil)
    }

    @Test(arguments: RecordCodec.allCases) func batchesHaveTheShapeThatWasAskedFor(compression: RecordCodec) throws {
        var shape = BatchShape(recordBytes: 100...400, records: 200)
        (shape.keys, shape.compression) = (10, compression)
        let codec = IngestCodec(seed: 3, log: 5, partitions: 4, shape: shape, timestamp: 1)
        let view = try RecordBatchView(validating: codec.encode(9))
        #expect(codec.number(of: view) == 9)
        let records = try view.records()
        let sizes = records.map { $0.value?.count ?? 0 }
        #expect(sizes.allSatisfy(shape.recordBytes.contains) && Set(sizes).count > 100)
        #expect(Set(records.map { String(decoding: $0.key ?? [], as: UTF8.self) }) == ["key-1", "key-5", "key-9"])
        #expect((view.bytes.count < sizes.reduce(0, +)) == (compression != .none))
    }
}
