// The log checker must find every anomaly. It must raise no false alarm for unknown outcomes, late consumers, or reads
// that arrive before the acknowledgement.
import Base
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

private typealias Value = LogChecker.Value
private typealias Anomaly = LogVerdict.Anomaly

private func value(_ sequence: UInt32, of producer: UInt32 = 0) -> Value {
    Value(producer: producer, sequence: sequence, checksum: producer * 1000 + sequence + 7)
}

/// Two partitions, two producers; consumers 0 and 1 read while things happen, consumer 2 at the end.
private struct History {
    static let last = 2
    var checker = LogChecker(partitions: 2, producers: 2, consumers: 3)

    /// Sends records 0, 1, 2… of a producer; each is acknowledged at its offset, or of unknown outcome without one.
    init(_ offsets: [UInt64?], producer: UInt32 = 0) {
        send(offsets, producer: producer)
    }

    mutating func send(_ offsets: [UInt64?], producer: UInt32) {
        for (sequence, offset) in offsets.enumerated() {
            checker.send(value(UInt32(sequence), of: producer), to: 0)
            checker.complete(
                producer: Int(producer), sequence: UInt32(sequence), of: 0,
                offset.map { .acknowledged(offset: $0) } ?? .unknown)
        }
    }

    /// A consumer gets these values of partition 0 from an offset on.
    mutating func read(_ values: [Value], from start: UInt64 = 0, by consumer: Int = last) {
        checker.seek(consumer, in: 0, to: start)
        for (place, value) in values.enumerated() {
            checker.read(value, at: start + UInt64(place), in: 0, by: consumer, highWatermark: 100)
        }
    }

    var verdict: LogVerdict { checker.verdict(after: Self.last) }
    var anomalies: [Anomaly: UInt64] { verdict.anomalies }
}

@Suite(.shared) struct LogCheckerTests {
    // MARK: histories of a log

    @Test func unknownOutcomesMayBeThereOnceOrNot() {
        var history = History([0, 1, nil, 2, nil])
        history.read([value(0), value(1)], by: 0)
        history.read([value(1), value(3), value(4)], from: 1, by: 1)
        history.read([value(0), value(1), value(3), value(4)])
        let verdict = history.verdict
        #expect(verdict.isClean && verdict.examples.isEmpty, "\(verdict.examples)")
        #expect(verdict.sends == OperationCounts(ok: 3, unknown: 2))
        #expect(verdict.unknownStored == 1 && verdict.reads == 9)
        #expect(verdict.check.passed && verdict.line.hasSuffix("no anomaly"))
    }

    /// The producer gave up on a record, which then arrives after later records were stored.
    @Test func anUnknownRecordMayLandBehindItsSuccessors() {
        var history = History([0, nil, 1])
        history.read([value(0), value(2), value(1)])
        #expect(history.verdict.isClean)
    }

    @Test func aConsumerMayBeFasterThanTheAnswer() {
        var history = History([])
        history.checker.send(value(0), to: 0)
        history.read([value(0)], by: 0)
        history.read([value(0)])
        #expect(history.verdict.isClean && history.verdict.unknownStored == 1)
        history.checker.complete(producer: 0, sequence: 0, of: 0, .acknowledged(offset: 0))
        #expect(history.verdict.isClean && history.verdict.sends.ok == 1)
    }

    /// Logs that are right by construction, with all that may happen to producers and consumers.
    @Test func whatALogCouldHaveShownIsClean() {
        for seed in 0..<200 as Range<UInt64> {
            var random = SeededRandom(seed: seed)
            var checker = LogChecker(partitions: 1, producers: 2, consumers: 3)
            var log: [Value] = []
            var sent: [UInt32] = [0, 0]
            for _ in 0..<100 {
                let producer = random.below(2)
                let record = value(sent[producer], of: UInt32(producer))
                sent[producer] += 1
                checker.send(record, to: 0)
                let isStored = random.below(4) > 0
                if isStored { log.append(record) }
                var outcome = isStored ? LogChecker.Outcome.acknowledged(offset: UInt64(log.count - 1)) : .refused
                if random.below(8) == 0 { outcome = .unknown }
                let reader = random.below(2)
                let from = checker.position(of: reader, in: 0)
                for offset in from..<from + UInt64(random.below(log.count - Int(from) + 1)) {
                    checker.read(
                        log[Int(offset)], at: offset, in: 0, by: reader, highWatermark: UInt64(log.count))
                }
                checker.complete(producer: producer, sequence: record.sequence, of: 0, outcome)
            }
            #expect(checker.verdict(after: nil).isClean, "seed \(seed): \(checker.verdict(after: nil).examples)")
            for (offset, record) in log.enumerated() {
                checker.read(record, at: UInt64(offset), in: 0, by: 2, highWatermark: UInt64(log.count))
            }
            #expect(checker.verdict(after: 2).isClean, "seed \(seed): \(checker.verdict(after: 2).examples)")
        }
    }

    // MARK: anomalies

    @Test func lostRecordsAreSeen() {
        var tail = History([0, 1, 2])
        tail.read([value(0), value(1)])
        #expect(tail.anomalies == [.lost: 1])
        #expect(tail.checker.verdict(after: nil).isClean, "nobody has read so far yet")
        #expect(tail.verdict.examples == ["lost: 0/2: record 2 of producer 0 was acknowledged there and is gone"])

        var replaced = History([0, 1, nil])
        replaced.read([value(0), value(2)])
        #expect(replaced.anomalies[.lost] == 1)

        var nothing = History([0])
        nothing.read([])
        #expect(nothing.anomalies == [.lost: 1] && !nothing.verdict.check.passed)
    }

    /// The record was never acknowledged, but a consumer read it.
    @Test func aRecordThatWasReadMustStay() {
        var history = History([0, nil])
        history.read([value(0), value(1)], by: 0)
        history.read([value(0)])
        #expect(history.anomalies == [.lost: 1])
    }

    @Test func duplicatesAreSeen() {
        var history = History([0, 1])
        history.read([value(0), value(1), value(0)])
        #expect(history.anomalies == [.duplicate: 1])
        var unknown = History([nil, 1])
        unknown.read([value(0), value(1), value(0)])
        #expect(unknown.anomalies == [.duplicate: 1])
    }

    @Test func twoValuesOfAnOffsetAreSeen() {
        var history = History([0, nil])
        history.send([1], producer: 1)
        history.read([value(0), value(1)], by: 0)
        history.read([value(0), value(0, of: 1)])
        #expect(history.anomalies == [.inconsistentOffset: 1])

        var elsewhere = History([0, 5])
        elsewhere.read([value(0), value(1)])
        #expect(elsewhere.anomalies == [.lost: 1], "acknowledged behind the end")
        var swapped = History([1])
        swapped.send([0], producer: 1)
        swapped.read([value(0), value(0, of: 1)])
        #expect(swapped.anomalies == [.inconsistentOffset: 2])
    }

    @Test func gapsAndStepsBackAreSeen() {
        var history = History([0, 1, 2])
        history.read([value(0), value(1), value(2)])
        history.checker.seek(0, in: 0, to: 0)
        for offset in [0, 2, 1, 2] as [UInt64] {
            history.checker.read(value(UInt32(offset)), at: offset, in: 0, by: 0, highWatermark: 3)
        }
        #expect(history.anomalies == [.gap: 1, .disorder: 1])
    }

    @Test func aBrokenOrderIsSeen() {
        var history = History([1, 0])
        history.read([value(1), value(0)])
        #expect(history.anomalies == [.disorder: 1])
        var unknown = History([1, nil])
        unknown.read([value(1), value(0)])
        #expect(unknown.anomalies == [.disorder: 1], "it was sent when the other one was acknowledged")
    }

    @Test func readsPastTheHighWatermarkAreSeen() {
        var history = History([0, 1])
        history.read([value(0)])
        history.checker.read(value(1), at: 1, in: 0, by: History.last, highWatermark: 1)
        #expect(history.anomalies == [.uncommittedRead: 1])
    }

    @Test func recordsThatNobodySentAreSeen() {
        var changed = value(0)
        changed.checksum += 1
        let foreign = Value(producer: .max, sequence: .max, checksum: 1)
        for wrong in [changed, value(1), value(0, of: 1), foreign] {
            var history = History([nil])
            history.read([wrong])
            #expect(history.anomalies == [.unexplained: 1], "\(wrong)")
        }
        var refused = History([0])
        refused.checker.send(value(1), to: 0)
        refused.checker.complete(producer: 0, sequence: 1, of: 0, .refused)
        refused.read([value(0)])
        #expect(refused.verdict.isClean)
        refused.read([value(0), value(1)])
        #expect(refused.anomalies == [.unexplained: 1])
        var far = History([0])
        far.read([value(0)])
        far.read([value(0)], from: .max, by: 0)
        #expect(far.anomalies[.unexplained] == 1, "an absurd offset takes no memory")
    }

    @Test func examplesAreFew() {
        var history = History(Array(0..<100))
        history.read([])
        #expect(history.anomalies == [.lost: 100] && history.verdict.examples.count == 3)
        #expect(history.verdict.line.contains("lost ×100"))
        #expect(!history.verdict.check.passed && history.verdict.check.isAboutData)
        let empty = LogVerdict().check
        #expect(!empty.passed && !empty.isAboutData)
    }
}
