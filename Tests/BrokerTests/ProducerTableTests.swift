// Tests the table of idempotent producers: each verdict, the encoding, and random histories against a simple model.
import Base
import Cluster
import Records
import SuiteTraits
import Testing

@testable import Broker

@Suite(.shared) struct ProducerTableTests {
    private static func batch(_ id: Int64, _ epoch: Int16, _ sequence: Int32) -> RecordBatch.Producer {
        RecordBatch.Producer(id: id, epoch: epoch, baseSequence: sequence)
    }

    private static func batch(_ id: Int64, _ sequence: Int32) -> RecordBatch.Producer { batch(id, 0, sequence) }

    private static func kind(_ verdict: ProducerVerdict) -> RequestError.Invalid? {
        guard case .refuse(.invalid(let kind, _)) = verdict else { return nil }
        return kind
    }

    @Test func theLastFiveBatchesAreAnsweredWithTheirOffsets() {
        var table = ProducerTable()
        #expect(table.verdict(for: Self.batch(7, 1000), count: 10) == .write, "a new producer begins anywhere")
        for number in 0..<6 as Range<Int32> {
            let next = Self.batch(7, 1000 + 10 * number)
            #expect(table.verdict(for: next, count: 10) == .write)
            table.note(next, count: 10, at: 100 * UInt64(number))
        }
        for number in 1..<6 as Range<Int32> {
            let again = Self.batch(7, 1000 + 10 * number)
            #expect(table.verdict(for: again, count: 10) == .duplicate(baseOffset: 100 * UInt64(number)))
        }
        #expect(Self.kind(table.verdict(for: Self.batch(7, 1000), count: 10)) == .duplicateSequence)
        #expect(Self.kind(table.verdict(for: Self.batch(7, 1050), count: 9)) == .duplicateSequence, "cut otherwise")
        #expect(Self.kind(table.verdict(for: Self.batch(7, 1061), count: 10)) == .outOfOrderSequence)
        #expect(table.verdict(for: Self.batch(8, 5), count: 1) == .write, "each producer has its own numbers")
    }

    @Test func aNewEpochBeginsWithZeroAndEndsTheOldOne() {
        var table = ProducerTable()
        table.note(Self.batch(1, 3, 40), count: 2, at: 0)
        #expect(Self.kind(table.verdict(for: Self.batch(1, 2, 42), count: 1)) == .staleProducerEpoch)
        #expect(Self.kind(table.verdict(for: Self.batch(1, 4, 42), count: 1)) == .outOfOrderSequence)
        #expect(table.verdict(for: Self.batch(1, 4, 0), count: 1) == .write)
        table.note(Self.batch(1, 4, 0), count: 1, at: 2)
        #expect(Self.kind(table.verdict(for: Self.batch(1, 3, 42), count: 1)) == .staleProducerEpoch)
        #expect(table.verdict(for: Self.batch(1, 4, 1), count: 1) == .write)
    }

    @Test func sequencesGoOnWithZeroBehindTheLargest() {
        var table = ProducerTable()
        table.note(Self.batch(1, .max - 3), count: 10, at: 0)
        #expect(table.verdict(for: Self.batch(1, 6), count: 1) == .write)
        #expect(Self.kind(table.verdict(for: Self.batch(1, 7), count: 1)) == .outOfOrderSequence)
        #expect(Self.kind(table.verdict(for: Self.batch(1, .max - 4), count: 1)) == .outOfOrderSequence)
        #expect(Self.kind(table.verdict(for: Self.batch(1, .max), count: 3)) == .duplicateSequence)
        #expect(table.verdict(for: Self.batch(1, .max - 3), count: 10) == .duplicate(baseOffset: 0))
    }

    @Test(arguments: [1, 5, 20] as [Int32]) func anOvertakenBatchIsNotCalledWritten(overtakers: Int32) throws {
        var table = ProducerTable()
        for sequence in 1...overtakers { table.note(Self.batch(7, sequence), count: 1, at: UInt64(sequence)) }
        let decoded = try #require(ProducerTable(encoded: table.encoded(for: Self.group), for: Self.group))
        for table in [table, decoded] {
            #expect(Self.kind(table.verdict(for: Self.batch(7, 0), count: 1)) == .outOfOrderSequence)
            #expect(Self.kind(table.verdict(for: Self.batch(7, 0), count: 2)) == .outOfOrderSequence)
        }
    }

    @Test func onlySequencesThatTheLogHoldsAreCalledWritten() {
        var table = ProducerTable()
        table.note(Self.batch(1, 0), count: 10, at: 0)
        #expect(Self.kind(table.verdict(for: Self.batch(1, 5), count: 5)) == .duplicateSequence)
        #expect(Self.kind(table.verdict(for: Self.batch(1, 5), count: 6)) == .outOfOrderSequence, "partly new")
        #expect(Self.kind(table.verdict(for: Self.batch(1, .max - 9), count: 1)) == .outOfOrderSequence, "far ahead")
        table.note(Self.batch(1, 1, 0), count: 2, at: 10)
        #expect(Self.kind(table.verdict(for: Self.batch(1, 1, .max), count: 1)) == .outOfOrderSequence, "new epoch")
    }

    @Test func aForgottenProducersOvertakenBatchIsNotCalledWritten() {
        var table = ProducerTable()
        for id in 0...ProducerTable.producersMax { table.note(Self.batch(Int64(id), 0), count: 1, at: UInt64(id)) }
        table.note(Self.batch(0, 2), count: 1, at: table.endOffset)
        #expect(Self.kind(table.verdict(for: Self.batch(0, 1), count: 1)) == .outOfOrderSequence)
    }

    @Test func aReplayThatBeginsTooEarlyChangesNothing() {
        var table = ProducerTable()
        let log = (0..<20_000).map { (Self.batch(Int64($0 % 9001), Int32($0 / 9001)), UInt64($0)) }
        for (producer, offset) in log { table.note(producer, count: 1, at: offset) }
        let before = table
        for (producer, offset) in log[9000...] { table.note(producer, count: 1, at: offset) }
        #expect(table == before)
        #expect(table.count == ProducerTable.producersMax && table.endOffset == 20_000)
    }

    @Test func theIndexMissesNoEvictedProducer() throws {
        var random = SeededRandom(seed: 1)
        var table = ProducerTable()
        var last: [Int64: UInt64] = [:]
        for offset in 0..<UInt64(30_000) {
            let id = Int64(offset / 2) + Int64(random.below(20_000))
            table.note(Self.batch(id, 0), count: 1, at: offset)
            last[id] = offset
        }
        let evicted = last.filter { table.history(of: $0.key) == nil }
        try #require(evicted.count > EvictedProducers.runsMax, "runs were joined")
        #expect(evicted.allSatisfy { table.evicted.trace(of: $0.key)?.offsets.contains($0.value) == true })
        #expect(table.evicted.trace(of: 40_000) == nil)
        for (id, offset) in evicted {
            let trace = try #require(table.evicted.trace(of: id))
            let retry = Self.batch(id, 0)
            let expected: ProducerVerdict = trace.isExact ? .duplicate(baseOffset: offset) : .forgotten(retry)
            #expect(trace.verdict(for: retry, count: 1, time: Int64(offset)) == expected)
            #expect(trace.verdict(for: Self.batch(id, 1), count: 1, time: 0) == .write)
        }
        #expect(ProducerTable(encoded: table.encoded(for: Self.group, withEvicted: true), for: Self.group) == table)
    }

    /// Keeps every written batch and searches all of them for each verdict.
    private struct Model {
        var written: [(id: Int64, epoch: Int16, first: Int64, count: Int64, offset: UInt64)] = []

        func verdict(_ id: Int64, _ epoch: Int16, _ first: Int64, _ count: Int64) -> ProducerVerdict? {
            let own = written.filter { $0.id == id }
            guard let last = own.last else { return .write }
            if epoch != last.epoch { return epoch > last.epoch && first == 0 ? .write : nil }
            let known = own.reversed().prefix { $0.epoch == epoch }.prefix(5)
            if let same = known.first(where: { $0.first == first && $0.count == count }) {
                return .duplicate(baseOffset: same.offset)
            }
            return first == last.first + last.count ? .write : nil
        }
    }

    @Test(arguments: 1...20 as ClosedRange<UInt64>) func randomProducersAreJudgedAsByAPlainModel(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        var (table, model) = (ProducerTable(), Model())
        var offset: UInt64 = 0
        for _ in 0..<3000 {
            let id = Int64(random.below(12))
            let last = model.written.last { $0.id == id }
            var (epoch, first, count) = (
                last?.epoch ?? 0, last.map { $0.first + $0.count } ?? 0, Int64(1 + random.below(4))
            )
            switch random.below(10) {
            case 0: (epoch, first) = (epoch + 1, random.chance(1, in: 4) ? first : 0)
            case 1: epoch = max(epoch - 1, 0)
            case 2: first += Int64(1 + random.below(5))
            case 3...5:
                // Sent again: one of the last eight.
                let own = model.written.filter { $0.id == id }.suffix(8)
                if let old = own.randomElement(using: &random) {
                    (epoch, first, count) = (old.epoch, old.first, old.count)
                }
            default: break
            }
            let producer = Self.batch(id, epoch, Int32(first))
            let verdict = table.verdict(for: producer, count: UInt32(count))
            if let expected = model.verdict(id, epoch, first, count) {
                #expect(verdict == expected)
            } else {
                #expect(Self.kind(verdict) != nil)
            }
            offset += UInt64(random.below(3))
            guard verdict == .write else { continue }
            table.note(producer, count: UInt32(count), at: offset)
            model.written.append((id, epoch, first, count, offset))
            offset += UInt64(count)
        }
        let bytes = table.encoded(for: .firstPartition, withEvicted: true)
        #expect(ProducerTable(encoded: bytes, for: .firstPartition) == table)
    }

    // MARK: bytes

    private static let group = GroupID(rawValue: 21)

    /// As in Docs/Formats/producers.md.
    private static let golden: [UInt8] = [
        0x53, 0x54, 0x52, 0x41, 0x54, 0x41, 0x50, 0x52, 1, 0, 0, 0, 21, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 1,
        0, 0, 0,
        7, 0, 0, 0, 0, 0, 0, 0, 2, 0, 2,
        0, 0, 0, 0, 3, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 1, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0,
        0xcf, 0x3c, 0xe7, 0x04,
    ]

    @Test func theBytesAreThoseOfTheDocument() {
        var table = ProducerTable()
        table.note(Self.batch(7, 2, 0), count: 3, at: 4)
        table.note(Self.batch(7, 2, 3), count: 1, at: 7)
        table.note(RecordBatch.Producer(), count: 1, at: 8)
        #expect(table.encoded(for: Self.group) == Self.golden)
        let decoded = ProducerTable(encoded: Self.golden, for: Self.group)
        #expect(decoded?.history(of: 7) == table.history(of: 7) && decoded?.encoded(for: Self.group) == Self.golden)
        #expect(decoded?.histories.map { $0.startTime } == [.max], "version 1 does not say when a producer began")
    }

    @Test func evictedProducersHaveTheBytesOfTheDocument() {
        var evicted = EvictedProducers()
        let history = ProducerHistory(epoch: 2, batches: [.init(firstSequence: 5, count: 2, baseOffset: 4)])
        evicted.insert(7, history, startTime: 3)
        let table = ProducerTable(endOffset: 9, transactions: TransactionTable(), evicted: evicted)
        let bytes = table.encoded(for: Self.group)
        let run: [UInt8] = [7, 7, 4, 6].flatMap { (first: UInt8) -> [UInt8] in [first, 0, 0, 0, 0, 0, 0, 0] }
        #expect(bytes[8] == 3 && Array(bytes[28..<32]) == [1, 0, 0, 0] && Array(bytes[32..<64]) == run)
        #expect(Array(bytes[64..<79]) == [2, 0, 5, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 1])
        #expect(Array(bytes[79..<87]) == [0x80, 0, 0, 0, 0, 0, 0, 0])
        #expect(ProducerTable(encoded: bytes, for: Self.group) == table)
    }

    @Test func damagedBytesAreNoTable() {
        #expect(ProducerTable(encoded: Self.golden, for: .firstPartition) == nil, "another partition's")
        for place in Self.golden.indices {
            var bytes = Self.golden
            bytes[place] ^= 0x10
            #expect(ProducerTable(encoded: bytes, for: Self.group) == nil)
            #expect(ProducerTable(encoded: Array(Self.golden[..<place]), for: Self.group) == nil)
        }
    }
}

extension ProducerTable {
    /// Adds a batch that belongs to no transaction.
    fileprivate mutating func note(_ producer: RecordBatch.Producer, count: UInt32, at baseOffset: UInt64) {
        note(producer, as: .plain, count: count, at: baseOffset, time: Int64(baseOffset))
    }
}
