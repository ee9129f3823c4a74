// The pure parts of compaction: the map of keys, the manifest, and the planning of rounds.
import Base
import Cluster
import Records
import SuiteTraits
import Testing

@testable import Broker

@Suite(.shared) struct KeyMapTests {
    private func records(_ batch: RecordBatch, at offset: UInt64) throws -> SparseRecords {
        var bytes = batch.encoded()
        RecordBatchView.stamp(&bytes, baseOffset: Int64(offset), leaderEpoch: 1)
        return try #require(SparseBatch(firstOf: bytes[...]).flatMap(SparseRecords.init))
    }

    @Test(arguments: [0, 1 << 40] as [UInt64])
    func theNewestOffsetsAreThoseOfADictionary(start: UInt64) throws {
        var random = SeededRandom(seed: 56)
        let offsets = start..<start + 20_000
        var map = KeyMap(for: offsets)
        var (model, keyless): ([[UInt8]: UInt64], Set<UInt64>) = ([:], [])
        var batch = RecordBatch()
        for offset in offsets {
            let number = Int.random(in: 0..<5000, using: &random)
            // A key that is another one with a byte more must differ from it, and so must the empty key.
            let key =
                number < 10 ? nil : number < 20 ? [UInt8](repeating: 1, count: number - 10) : Array("\(number)".utf8)
            batch.append(key: key, value: [], timestamp: 0)
            if let key { model[key] = offset } else { keyless.insert(offset) }
            guard number % 50 == 0 || offset == offsets.last else { continue }
            map.insert(try records(batch, at: offset + 1 - UInt64(batch.count)), from: start)
            batch = RecordBatch()
        }
        let expected = keyless.union(model.values).sorted()
        #expect(map.count == model.count && offsets.filter(map.isNewest) == expected)
        var found: [UInt64] = []
        while let next = map.firstNewest(in: (found.last.map { $0 + 1 } ?? start)..<offsets.upperBound) {
            found.append(next)
        }
        #expect(found == expected)
        for key in model.keys {
            batch.append(key: key, value: [], timestamp: 0)
            batch.append(key: key + [200], value: [], timestamp: 0)
        }
        #expect(try map.replaced(in: records(batch, at: 0)) == model.keys.enumerated().map { UInt64(2 * $0.offset) })
    }
}

@Suite(.shared) struct BaseManifestTests {
    private let group = GroupID(rawValue: 21)

    private func file(_ number: UInt64, _ offsets: Range<UInt64>) -> BaseFile {
        BaseFile(number: number, offsets: offsets, byteCount: 100, checksum: 7, recordCount: 1, firstTombstone: .max)
    }

    @Test func anyChangedByteIsDamage() {
        var manifest = BaseManifest()
        let round = CleaningRound(.init(end: 50, tombstonesEnd: 5), time: 1000, lateTime: 2000)
        manifest.replace(0..<50, by: file(1, 3..<40), terms: [.init(term: 2, offset: 0), .init(term: 3, offset: 60)])
        manifest.note(start: 2, round: round)
        manifest.finish(round, time: 1500)
        let bytes = manifest.encoded(for: group)
        #expect(BaseManifest(encoded: bytes, for: group) == manifest && manifest.terms.count == 1)
        #expect(BaseManifest(encoded: bytes, for: GroupID(rawValue: 22)) == nil)
        for position in bytes.indices {
            var changed = bytes
            changed[position] ^= 1
            #expect(BaseManifest(encoded: changed, for: group) == nil)
            #expect(BaseManifest(encoded: Array(bytes[..<position]), for: group) == nil)
        }
    }

    /// With a round every few seconds for a week, no tombstone may wait for a mark that is always the newest.
    @Test func marksStayFewAndSpread() {
        var manifest = BaseManifest()
        for number in 1...2000 as ClosedRange<Int64> {
            manifest.finish(CleaningRound(.init(end: UInt64(number)), time: number, lateTime: 0), time: number)
        }
        let times = manifest.marks.map(\.roundTime)
        #expect(times.count == BaseManifest.marksMax && times.first == 1 && times.last == 2000)
        #expect(zip(times, times.dropFirst()).allSatisfy { $1 - $0 <= 2000 / 16 })
    }
}

@Suite(.shared) struct RoundPlannerTests {
    private static let now: Int64 = 1_800_000_000_000
    private var planner = RoundPlanner()
    private var manifest = BaseManifest()

    /// Each offset is a batch of 1 MiB.
    private mutating func plan(
        end: UInt64, after: Int64 = 0, _ given: [String: String] = [:], times: (UInt64) -> Int64 = { _ in now }
    ) throws -> CleaningRound.Goal? {
        let settings = TopicSettings().applying(try given.map { try .init(name: $0.key, value: $0.value) })
        let first = manifest.end
        let input = RoundPlanner.Input(
            manifest: manifest, dirty: first..<end, leftoverBytes: 0, isDiskTight: false, time: Self.now + after)
        return planner.plan(input, settings, bytes: { ($0 - first) << 20 }) { offsets, body in
            for offset in offsets where !body(times(offset), offset + 1) { return }
        }?.goal
    }

    private mutating func finish(end: UInt64, mebibytes: UInt64, tombstone: UInt64 = .max, took: Int64 = 0) {
        let file = BaseFile(
            number: 1, offsets: 0..<end, byteCount: mebibytes << 20, checksum: 0, recordCount: 1,
            firstTombstone: tombstone)
        manifest.replace(0..<end, by: file, terms: [])
        manifest.finish(CleaningRound(.init(end: end), time: Self.now, lateTime: 0), time: Self.now + took)
    }

    @Test mutating func recordsStayUntilTheNextCheck() throws {
        #expect(try plan(end: 10) == nil)
        #expect(try plan(end: 20) == .init(end: 10))
    }

    @Test(arguments: [(0, false, nil), (4, false, 4), (0, true, 10)] as [(UInt64, Bool, UInt64?)])
    mutating func theNewestSegmentStaysUnlessTheDiskIsTight(spared: UInt64, isTight: Bool, end: UInt64?) {
        let input = RoundPlanner.Input(
            manifest: manifest, dirty: 0..<10, leftoverBytes: 0, isDiskTight: isTight, time: Self.now, spared: spared)
        planner.skip(end: 10)
        let round = planner.plan(input, TopicSettings(), bytes: { $0 << 20 }, visit: { _, _ in })
        #expect(round?.goal.end == end)
    }

    @Test func aSegmentIsSparedUntilItIsOld() {
        let (now, day) = (Self.now, Int64(86_400_000))
        let fresh = ActiveSegment(firstOffset: 0, seen: now, firstTime: now)
        let copied = ActiveSegment(firstOffset: 0, seen: now, firstTime: now - 30 * day)
        #expect([7, 8].map { fresh.isSpared(by: TopicSettings(), at: now + $0 * day) } == [true, false])
        #expect([day - 1, day].map { copied.isSpared(by: TopicSettings(), at: now + $0) } == [true, false])
        for key in [TopicSettings.Key.segmentMilliseconds, .maxCompactionLagMilliseconds] {
            let settings = TopicSettings().applying([.init(key, 1000)])
            #expect([1000, 1001].map { fresh.isSpared(by: settings, at: now + $0) } == [true, false])
        }
    }

    @Test mutating func theRatioOrTheLagMakesARoundDue() throws {
        finish(end: 10, mebibytes: 10)
        #expect(try plan(end: 15) == nil)
        #expect(try plan(end: 16) == nil)
        #expect(try plan(end: 17, after: 999, ["max.compaction.lag.ms": "1000"]) == nil)
        #expect(try plan(end: 18, after: 1000, ["max.compaction.lag.ms": "1000"]) == .init(end: 17))
        #expect(try plan(end: 19, ["min.cleanable.dirty.ratio": "0.4"]) == .init(end: 18))
    }

    @Test mutating func aTimeInTheFutureDelaysOnlyForTheLag() throws {
        let lag = ["min.compaction.lag.ms": "1000"]
        let times: (UInt64) -> Int64 = { $0 == 4 ? .max : Self.now - 5000 }
        #expect(try plan(end: 10, lag, times: times) == nil)
        #expect(try plan(end: 10, after: 999, lag, times: times) == .init(end: 4))
        #expect(try plan(end: 10, after: 1000, lag, times: times) == .init(end: 10))
    }

    @Test(arguments: [[:], ["delete.retention.ms": "0"]])
    mutating func theLastRecordStaysUntilAnotherFollows(settings: [String: String]) throws {
        let week: Int64 = 7 * 24 * 3_600_000
        finish(end: 10, mebibytes: 10, tombstone: 9)
        #expect(try plan(end: 10, after: week, settings) == nil)
        #expect(try plan(end: 11, after: week, settings) == .init(end: 10, tombstonesEnd: 10))
    }

    @Test(arguments: [(0, 2000), (5000, 6000)] as [(Int64, Int64)])
    mutating func aTombstoneOutlivesItsValues(took: Int64, due: Int64) throws {
        finish(end: 10, mebibytes: 10, tombstone: 3, took: took)
        #expect(try plan(end: 10, after: due - 1, ["delete.retention.ms": "1000"]) == nil)
        #expect(try plan(end: 10, after: due, ["delete.retention.ms": "1000"]) == .init(end: 10, tombstonesEnd: 9))
        #expect(try plan(end: 10, after: due, ["delete.retention.ms": "\(Int64.max)"]) == nil)
        let restored = ["delete.retention.ms": "1000", "restore.time.ms": "\(Self.now + due)"]
        #expect(try plan(end: 10, after: due + 999, restored) == nil)
        #expect(try plan(end: 10, after: due + 1000, restored) == .init(end: 10, tombstonesEnd: 9))
    }
}
