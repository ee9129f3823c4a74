// The workload `compact`: its options, its batches, and a read-back that accepts cleaning and finds planted faults.
import ArgumentParser
import LabKit
import Records
import SuiteTraits
import Testing

@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

/// A partition of 20 batches of 10 records over 40 keys.
private struct Partition {
    let codec: IngestCodec
    var ledger: IngestLedger = IngestLedger(recordsPerBatch: 10)
    /// All that was stored.
    var records: [Record] = []

    /// - Parameter unknown: batches that are stored without an acknowledgement.
    init(compression: RecordCodec = .none, unknown: Set<UInt64> = []) throws {
        var shape = BatchShape(recordBytes: 20...60, records: 10)
        (shape.keys, shape.tombstonePercent, shape.compression) = (40, 30, compression)
        codec = IngestCodec(seed: 3, log: 0, shape: shape, timestamp: 1_700_000_000_000)
        // The order of the log is not that of the batches' numbers.
        for batch in (0..<20 as Range<UInt64>).reversed() {
            let offset = UInt64(records.count)
            var bytes = codec.encode(batch)
            RecordBatchView.stamp(&bytes, baseOffset: Int64(offset), leaderEpoch: 1)
            records += try RecordBatchView(validating: bytes).records()
            if unknown.contains(batch) {
                ledger.markUnknown(batch: batch)
            } else {
                ledger.acknowledge(batch: batch, baseOffset: offset)
            }
        }
    }

    /// The newest record of each key.
    var cleaned: [Record] {
        records.filter { record in records.last { $0.key == record.key }?.offset == record.offset }
    }
    var live: [Record] { cleaned.filter { $0.value != nil } }

    /// Reads these records, each in a batch of its own. Tombstones are kept for a second.
    func judge(_ left: [Record], nanoseconds: UInt64 = 0) throws -> CompactedReadBack.Verdict {
        var readBack = CompactedReadBack(ledger, codec: codec, deleteRetentionMilliseconds: 1000, time: 5)
        for record in left.sorted(by: { $0.offset < $1.offset }) {
            var batch = RecordBatch()
            batch.append(
                key: record.key.map { Array($0) }, value: record.value.map { Array($0) }, timestamp: record.timestamp)
            var bytes = batch.encoded()
            RecordBatchView.stamp(&bytes, baseOffset: Int64(record.offset), leaderEpoch: 1)
            try readBack.read(try RecordBatchView(validating: bytes))
        }
        return readBack.verdict(time: 5 + nanoseconds)
    }
}

@Suite(.shared) struct CompactWorkloadTests {
    private func plan(_ words: [String]) throws -> SuitePlan {
        let command = try #require(try LoadGenCommand.parseSubcommand(words) as? any LabCommand)
        var plan = try command.options.plan(command.kind, command: words)
        try command.adjust(&plan)
        return plan
    }

    // MARK: options

    @Test func theWorkloadHasKeysTombstonesAndItsPolicy() throws {
        let usual = try #require(try plan(["run", "compact"]).workload)
        #expect(usual.shape.keys == 100_000 && usual.shape.tombstonePercent == 5)
        #expect(usual.settings == ["cleanup.policy": "compact", "segment.ms": "1"])
        let suite = try plan([
            "run", "compact", "--record-keys", "1k", "--tombstones", "20%", "--topic-setting",
            "cleanup.policy=delete,compact",
        ])
        let text = try #require(suite.workload).text(in: suite)
        for line in ["workload: compact", "record-keys: 1000", "tombstones: 20", "cleanup.policy=delete,compact"] {
            #expect(text.contains(line), "\(text)")
        }
    }

    @Test(arguments: [
        ["compact", "--tombstones", "101"], ["compact", "--tombstones=-1"], ["produce", "--tombstones", "5"],
        ["compact", "--keys", "100"], ["compact", "--record-keys", "10000001"], ["compact", "--acks", "leader"],
        ["compact", "--topic-setting", "cleanup.policy=delete"], ["compact", "--endpoints", "kafka://a:1"],
    ])
    func wrongOptionsAreRefused(arguments: [String]) {
        #expect(throws: LoadGenError.self) { try plan(["run"] + arguments) }
    }

    @Test func chaosKeepsTombstonesLongerThanItsClocksAreApart() throws {
        #expect(try plan(["chaos"]).recordLogDeleteRetentionMilliseconds == nil)
        #expect(try plan(["chaos", "--compacted"]).recordLogDeleteRetentionMilliseconds == 10_800_000)
        #expect(try plan(["chaos", "--compacted", "--faults", "kill"]).recordLogDeleteRetentionMilliseconds == 60_000)
    }

    // MARK: reading back

    @Test(arguments: RecordCodec.allCases) func everyStageOfCleaningIsAccepted(compression: RecordCodec) throws {
        let partition = try Partition(compression: compression)
        #expect((30...90).contains(partition.records.count { $0.value == nil }))
        let whole = try partition.judge(partition.records)
        #expect(whole.isClean && whole.awaitsCleaning && whole.acknowledged == 200 && whole.read == 200)
        for left in [partition.cleaned, partition.live] {
            let verdict = try partition.judge(left)
            #expect(verdict.isClean && !verdict.awaitsCleaning && verdict.removed == UInt64(200 - left.count))
            #expect(verdict.keys == UInt64(partition.cleaned.count))
        }
    }

    @Test func unknownBatchesMayBeThereOrNot() throws {
        // Batch 0 is the last one in the log.
        let partition = try Partition(unknown: [0])
        let there = try partition.judge(partition.records)
        #expect(there.isClean && there.unknownFound == 10)
        #expect(try partition.judge(partition.live).isClean)
        #expect(try partition.judge(partition.records.dropLast(10)).isClean)
    }

    @Test func aMissingLastValueIsSeen() throws {
        let partition = try Partition()
        for missing in partition.live {
            let findings = try partition.judge(partition.records.filter { $0.offset != missing.offset }).findings
            #expect(findings.count == 1 && findings.first?.offset == missing.offset)
            #expect(findings.first?.deletedValue == nil)
        }
    }

    @Test func aDeletedKeyThatReturnsIsSeen() throws {
        let partition = try Partition()
        let live = partition.live
        let deleted = try #require(
            partition.records.first { record in record.value != nil && !live.contains { $0.key == record.key } })
        #expect(try partition.judge(live + [deleted]).findings.map(\.deletedValue) == [deleted.offset])
        #expect(try partition.judge(live + [deleted], nanoseconds: 1_000_000_000).isClean, "the read was too slow")
    }

    @Test func recordsThatMovedOrChangedAreSeen() throws {
        let partition = try Partition()
        let live = partition.live
        let faults: [(inout Record) -> Void] = [
            { $0.offset = 500 }, { $0.timestamp += 1 }, { $0.value = nil }, { $0.value?.append(0) },
            { $0.key?.append(48) },
            { record in record.value = record.value.map { $0.dropLast() + [~($0.last ?? 0)] } },
        ]
        for (number, fault) in faults.enumerated() {
            var left = live
            fault(&left[0])
            let verdict = try partition.judge(left)
            #expect(verdict.corrupt == 1 && verdict.firstCorrupt == left[0].offset, "fault \(number)")
        }
    }

    @Test func twoBatchesAtOneOffsetAreSeen() throws {
        var partition = try Partition()
        partition.ledger.acknowledge(batch: 20, baseOffset: 195)
        #expect(try partition.judge([]).firstCorrupt == 195)
    }

    @Test func theRecordLogTellsATombstoneFromAValue() {
        let bytes: [UInt8] = [1, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0]
        let updates: [CompactedKeys.Update?] = [
            nil, .init(key: 1, isTombstone: false), .init(key: 1, isTombstone: true), .init(key: 2, isTombstone: true),
        ]
        let values = updates.map { RecordLogValue.decode(RecordLogValue.record(bytes, $0)) }
        #expect(values.allSatisfy { $0.producer == 1 && $0.sequence == 2 } && Set(values).count == 4)
    }
}
