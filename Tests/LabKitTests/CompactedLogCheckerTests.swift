// In a compacted topic the log checker must accept every hole that cleaning can make. It must find a missing last
// value, a deleted key that returns, and records that moved or changed.
import Base
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

private typealias Update = CompactedKeys.Update

private func put(_ key: UInt32) -> Update { Update(key: key, isTombstone: false) }
private func delete(_ key: UInt32) -> Update { Update(key: key, isTombstone: true) }

/// One partition and one producer. Consumer 0 reads while things happen, consumer 1 at the end.
private struct History {
    static let last: Int = 1
    static let retentionNanoseconds: UInt64 = 60_000_000_000
    var checker: LogChecker = LogChecker(
        partitions: 1, producers: 1, consumers: 2, deleteRetentionMilliseconds: 60_000)
    private var sent: UInt32 = 0

    /// Each update is acknowledged at the offset that equals its sequence.
    init(_ updates: [Update]) {
        for update in updates { send(update) }
    }

    static func value(_ sequence: UInt32) -> LogChecker.Value {
        LogChecker.Value(producer: 0, sequence: sequence, checksum: sequence + 7)
    }

    mutating func send(_ update: Update, _ outcome: LogChecker.Outcome? = nil) {
        checker.send(Self.value(sent), update, to: 0)
        checker.complete(producer: 0, sequence: sent, of: 0, outcome ?? .acknowledged(offset: UInt64(sent)))
        sent += 1
    }

    /// A consumer goes on reading, and gets the records with these sequences at their offsets.
    mutating func read(_ sequences: [UInt32], by consumer: Int = last) {
        for sequence in sequences {
            checker.read(Self.value(sequence), at: UInt64(sequence), in: 0, by: consumer, highWatermark: 1000)
        }
    }

    var verdict: LogVerdict { checker.verdict(after: Self.last) }
    var anomalies: [LogVerdict.Anomaly: UInt64] { verdict.anomalies }
}

@Suite(.shared) struct CompactedLogCheckerTests {
    // MARK: what cleaning may do

    @Test(arguments: [[0, 1, 2, 3, 4], [2, 3, 4], [1, 2, 4], [2, 4], [2]] as [[UInt32]])
    func replacedRecordsAndTombstonesMayBeMissing(left: [UInt32]) {
        var history = History([put(1), put(2), put(1), put(2), delete(2)])
        history.read(left)
        #expect(history.verdict.isClean && history.verdict.check.passed, "\(history.verdict.examples)")
    }

    @Test func aTombstoneThatWasReplacedMayBeMissing() {
        var history = History([put(1), delete(1), put(1)])
        history.read([0, 2])
        #expect(history.verdict.isClean)
    }

    @Test func anUnknownValueExplainsAHoleOnlyUntilTheLastRead() {
        var history = History([put(1), put(2)])
        history.send(put(1), .unknown)
        history.read([1], by: 0)
        #expect(history.checker.verdict(after: nil).isClean)
        history.read([1])
        #expect(history.anomalies == [.lost: 1], "neither of the two values is there")
        history.read([2])
        #expect(history.verdict.isClean && history.verdict.unknownStored == 1)
    }

    @Test func anUnknownTombstoneMayHaveDeletedItsKey() {
        for left in [[1], [0, 1], [1, 2]] as [[UInt32]] {
            var history = History([put(1), put(2)])
            history.send(delete(1), .unknown)
            history.read(left)
            #expect(history.verdict.isClean, "\(left)")
        }
    }

    @Test func aSlowReadMayMissATombstone() {
        var history = History([put(1), delete(1), put(2)])
        history.read([0])
        history.checker.advanceClock(to: History.retentionNanoseconds)
        history.read([2])
        #expect(history.verdict.isClean)
    }

    @Test func aNewReadKnowsNothingOfEarlierValues() {
        var history = History([put(1), delete(1), put(2)])
        history.read([0], by: 0)
        history.checker.seek(0, in: 0, to: 0)
        history.read([2], by: 0)
        #expect(history.checker.verdict(after: nil).isClean)
    }

    /// A model of the cleaner removes replaced records at any time, and tombstones before the last read.
    @Test func whatCleaningCouldHaveLeftIsClean() {
        for seed in 0..<100 as Range<UInt64> {
            var random = SeededRandom(seed: seed)
            var history = History([])
            var log: [(sequence: UInt32, update: Update)] = []
            for sequence in 0..<100 as Range<UInt32> {
                let update = Update(key: UInt32(random.below(12)), isTombstone: random.chance(1, in: 4))
                let isStored = random.chance(7, in: 8)
                let known: LogChecker.Outcome? = isStored ? nil : .refused
                history.send(update, random.chance(1, in: 8) ? .unknown : known)
                if isStored { log.append((sequence, update)) }
                if random.chance(1, in: 10) { log = Self.newest(of: log) }
                let position = history.checker.position(of: 0, in: 0)
                let unread = log.map(\.sequence).filter { UInt64($0) >= position }
                history.read(Array(unread.prefix(random.below(2))), by: 0)
            }
            history.read(Self.newest(of: log).filter { !$0.update.isTombstone }.map(\.sequence))
            #expect(history.verdict.isClean, "seed \(seed): \(history.verdict.examples)")
        }
    }

    private static func newest(of log: [(sequence: UInt32, update: Update)]) -> [(sequence: UInt32, update: Update)] {
        log.filter { record in log.last { $0.update.key == record.update.key }?.sequence == record.sequence }
    }

    // MARK: planted faults

    @Test func aMissingLastValueIsSeen() {
        var tail = History([put(1), put(2), put(1)])
        tail.read([0, 1])
        #expect(tail.verdict.examples == ["lost: 0/2: the last value of key 1 is missing"])
        #expect(tail.checker.verdict(after: nil).isClean, "nobody has read so far yet")

        var hole = History([put(1), put(2)])
        hole.read([1])
        #expect(hole.anomalies == [.gap: 1, .lost: 1] && !hole.verdict.check.passed)
    }

    @Test func aHoleBeforeTheReplacementWasSentIsSeen() {
        var history = History([put(1), put(2)])
        history.read([1], by: 0)
        history.send(put(1))
        history.read([1, 2])
        #expect(history.anomalies == [.gap: 1])
    }

    @Test func aRefusedRecordExplainsNoHole() {
        var history = History([put(1), put(2)])
        history.send(delete(1), .refused)
        history.read([1])
        #expect(history.anomalies == [.gap: 1, .lost: 1])
    }

    @Test func anUnknownValueThatWasReadMustStay() {
        var history = History([put(1)])
        history.send(put(1), .unknown)
        history.read([0, 1], by: 0)
        history.read([0])
        #expect(history.anomalies == [.lost: 1])
    }

    @Test func aDeletedKeyThatReturnsIsSeen() {
        var inside = History([put(1), delete(1), put(2)])
        inside.checker.advanceClock(to: 5 * History.retentionNanoseconds)
        inside.checker.seek(History.last, in: 0, to: 0)
        inside.checker.advanceClock(to: 6 * History.retentionNanoseconds - 1)
        inside.read([0, 2])
        #expect(inside.anomalies == [.resurrected: 1])

        var tail = History([put(1), delete(1)])
        tail.read([0])
        #expect(tail.anomalies == [.resurrected: 1] && tail.verdict.line.hasSuffix("deleted key returned ×1"))

        var meanwhile = History([put(1), delete(1), put(2)])
        meanwhile.read([0, 2], by: 0)
        meanwhile.read([2])
        #expect(meanwhile.anomalies == [.resurrected: 1])
    }

    @Test func recordsThatMovedOrChangedAreSeen() {
        var moved = History([put(1), put(1)])
        moved.checker.read(History.value(1), at: 0, in: 0, by: History.last, highWatermark: 2)
        #expect(moved.anomalies[.inconsistentOffset] == 1)

        var changed = History([put(1)])
        var value = History.value(0)
        value.checksum += 1
        changed.checker.read(value, at: 0, in: 0, by: History.last, highWatermark: 1)
        #expect(changed.anomalies[.unexplained] == 1)
    }

    @Test func absurdNumbersTakeNoTimeAndNoMemory() {
        var history = History([put(1)])
        history.send(put(2), .acknowledged(offset: .max))
        history.read([0])
        history.checker.read(History.value(1), at: .max, in: 0, by: History.last, highWatermark: .max)
        #expect(history.anomalies[.unexplained] == 1)
        #expect(CompactedKeys(readers: 1, deleteRetentionMilliseconds: .max).findings(after: 0, time: .max).isEmpty)
    }
}
