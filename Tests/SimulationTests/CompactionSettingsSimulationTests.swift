// A compacted topic keeps what its settings promise, and still answers for the terms and times of cleaned records.
import Broker
import Cluster
import Records
import StrataNode
import SuiteTraits
import Testing

@testable import NodeSimulation

@Suite(.shared) struct CompactionSettingsSimulationTests {
    private static let hour: Int64 = 3_600_000

    @Test func noRecordYoungerThanTheLeastLagIsCleaned() throws {
        let run = try CompactionRun(seed: 60, size: 1, ["min.compaction.lag.ms": "\(Self.hour)"])
        for _ in 0..<2 { try run.write([run.update("old")]) }
        run.skip(Self.hour - 60_000)
        for _ in 0..<2 { try run.write([run.update("young")]) }
        #expect(try run.read().count == 4)
        try run.cutPower(of: run.nodes)
        run.skip(60_000)
        try run.awaitCleaning(before: 2)
        run.skip(Self.hour - 300_000)
        #expect(try run.check().map(\.offset) == [1, 2, 3])
        run.skip(300_000)
        #expect(try run.cleanAndCheck().map(\.offset) == [1, 3])
    }

    @Test func theNewestSegmentIsSparedForAWeek() throws {
        let run = try CompactionRun(seed: 68, size: 1, ["segment.ms": ""])
        for _ in 0..<3 { try run.write([run.update("key")]) }
        for _ in 0..<2 { run.skip(3 * 24 * Self.hour) }
        #expect(try run.read().count == 3)
        run.skip(2 * 24 * Self.hour)
        #expect(try run.cleanAndCheck().map(\.offset) == [2])
    }

    @Test func aFewNewRecordsWaitForTheGreatestLag() throws {
        let settings = ["min.cleanable.dirty.ratio": "0.9", "max.compaction.lag.ms": "\(Self.hour)"]
        let run = try CompactionRun(seed: 61, size: 1, settings)
        try run.write((0..<40).map { run.update("k\($0)") })
        try run.awaitCleaning()
        run.skip(60_000)
        // One record may follow in a round of its own, which frees the log of the first.
        try run.write([run.update("k1")])
        run.skip(60_000)
        try run.write([run.update("k0")])
        try run.cutPower(of: run.nodes)
        run.skip(Self.hour - 300_000)
        #expect(try run.read().first?.offset == 0)
        run.skip(300_000)
        #expect(try run.cleanAndCheck().first?.offset == 2)
    }

    @Test func withCompactAloneNothingExpires() throws {
        let run = try CompactionRun(seed: 62, size: 1, ["retention.ms": "1000", "retention.bytes": "1"])
        try run.churn(batches: 20)
        try run.awaitCleaning()
        run.skip(30 * 24 * Self.hour)
        let answer = try run.atLeader {
            $0.deleteRecords(topic: CompactionRun.topic, partition: 0, before: 1, completion: $1)
        }
        #expect(answer.invalidity == .compactedTopic)
        #expect(try run.cleanAndCheck().count > 10)
    }

    @Test(arguments: ["compact,delete", "delete,compact"]) func withBothPoliciesOldKeysExpire(policy: String) throws {
        let run = try CompactionRun(seed: 63, ["cleanup.policy": policy, "retention.ms": "\(Self.hour)"])
        for _ in 0..<2 { try run.write([run.update("old")]) }
        run.skip(Self.hour / 2)
        for _ in 0..<2 { try run.write([run.update("young")]) }
        #expect(try run.cleanAndCheck().map(\.offset) == [1, 3])
        run.skip(Self.hour / 2)
        try run.wait("the old key's end") { run.nodes.allSatisfy { run.partition(on: $0)?.logStartOffset ?? 0 > 1 } }
        run.oracle.start = try #require(run.partition(on: run.leader())).logStartOffset
        #expect(try run.cleanAndCheck().map(\.offset) == [3])
        run.skip(Self.hour)
        try run.wait("empty folders") { try run.nodes.allSatisfy { try run.baseFiles(on: $0).isEmpty } }
        try run.cutPower(of: run.nodes)
        try run.wait("no records") { run.nodes.allSatisfy { run.partition(on: $0)?.logStartOffset == 4 } }
    }

    @Test(arguments: [false, true]) func afterARestoreRecordsAgeOnceMore(isReleased: Bool) throws {
        let run = try CompactionRun(seed: 69, size: 1, ["cleanup.policy": "delete", "retention.ms": "\(Self.hour)"])
        try run.write([run.update("old")])
        try run.restore(SimulatedBackup(of: run.cluster, isInOldOrder: false, meanwhile: {}), seed: 70)
        _ = try run.leader()
        run.skip(SimulatedBackup.restoreTime + Self.hour / 2 - run.cluster.date)
        #expect(run.partition(on: run.nodes[0])?.logStartOffset == 0)
        if isReleased { try run.change(["restore.time.ms": ""]) } else { run.skip(Self.hour / 2) }
        try run.wait("the record's end") { run.partition(on: run.nodes[0])?.logStartOffset == 1 }
    }

    @Test func cleanedRecordsWithoutATimeExpireToo() throws {
        let run = try CompactionRun(seed: 67, size: 1, ["retention.ms": "\(Self.hour)"])
        for value in ["1", "2"] { try run.write([KeyedRecord(key: "timeless", value: value, time: -1)]) }
        try run.cleanAndCheck()
        try run.change(["cleanup.policy": "delete"])
        run.skip(Self.hour / 2)
        #expect(run.partition(on: run.nodes[0])?.logStartOffset == 0)
        run.skip(Self.hour)
        try run.wait("the records' end") { run.partition(on: run.nodes[0])?.logStartOffset == 2 }
    }

    @Test func aRecordWithoutAKeyIsRefusedAndOlderOnesStay() throws {
        let run = try CompactionRun(seed: 64, size: 1, ["cleanup.policy": "delete"])
        try run.write([run.update(nil), run.update(""), run.update(nil), KeyedRecord(time: run.cluster.date)])
        try run.change(["cleanup.policy": "compact"])
        for codec in RecordCodec.allCases {
            let batch = CompactionRun.batch([run.update("a"), run.update(nil)], codec: codec)
            #expect(try run.send(batch).invalidity == .invalidRecord)
        }
        try run.write([run.update(""), run.tombstone("a")])
        try run.outliveTombstones()
        #expect(try run.cleanAndCheck().map(\.offset) == [0, 2, 3, 4, 5])
    }

    @Test func termsAndTimesAreFoundInTheBase() throws {
        let run = try CompactionRun(seed: 65, size: 1)
        var ends: [(term: UInt64, offset: UInt64)] = []
        func skip(to time: Int64) throws -> UInt64 {
            try run.atLeader {
                $0.skipRecords(olderThan: time, topic: CompactionRun.topic, partition: 0, from: 0, completion: $1)
            }.get()
        }
        for term in 0..<3 {
            for number in 0..<10 {
                run.cluster.skippedMilliseconds += 1
                // No record of the second term survives.
                try run.write([run.update(term == 1 ? "k0" : "k\(term + number % 7)", bytes: 10_000)])
            }
            if term == 2 { try run.write([run.update("k0")]) }
            ends.append((try #require(run.term(of: run.leader())), run.oracle.end))
            try run.cutPower(of: run.nodes)
            _ = try skip(to: .max)
        }
        try run.awaitCleaning()
        try run.wait("a trimmed log") { run.logStart(on: run.nodes[0]) == run.oracle.end }
        for _ in 0..<2 {
            for (term, offset) in ends {
                let end = try run.atLeader {
                    $0.end(ofTerm: term, topic: CompactionRun.topic, partition: 0, completion: $1)
                }.get()
                #expect(end?.term == term && end?.offset == offset, "term \(term) ends at \(offset)")
            }
            for record in try run.check() { #expect(try skip(to: record.time) <= record.offset) }
            #expect(try skip(to: run.cluster.date) == run.oracle.end)
            try run.cutPower(of: run.nodes)
        }
    }
}
