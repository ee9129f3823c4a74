// A restore makes the revisions jump, so that running clients never see one twice. Leases and deadlines stay.
import FileIO
import SegmentedLog
import SimulatedIO
import Storage
import SuiteTraits
import Testing

@testable import KeyValue
@testable import StrataNode

@Suite(.shared) struct RestoredKeysTests {
    private static let now: Int64 = 1_800_000_000_000

    /// A million writes follow each restore, and the next one comes a second later.
    @Test func aLaterRestoreIsAheadWhicheverBackupItTakes() {
        // The second is the most that a hundred restores by release 3aae4aa2 reached.
        var backups: [UInt64] = [20, 100 << 32]
        for second in 0..<50 as Range<Int64> {
            let gaps = NumberGaps(unixMilliseconds: Self.now + 1000 * second)
            let numbers = Set(backups.map(gaps.number))
            #expect(numbers.count == 1 && numbers.allSatisfy { $0 > backups[backups.count - 1] })
            backups += numbers.map { $0 + 1_000_000 }
        }
    }

    /// Lua's cjson writes 14 digits.
    @Test func revisionsStayExactInLuaForDecadesAndNeverGoBack() {
        let (today, in2055) = (NumberGaps(unixMilliseconds: Self.now), NumberGaps(unixMilliseconds: 2_700_000_000_000))
        let first = today.revision(after: 100 << 32)
        #expect((first + 1..<100_000_000_000_000).contains(in2055.revision(after: 20)) && first > 100 << 32)
        // Release a0428014 restored with the faster clock, and a backup from after that stays ahead of it.
        let later = NumberGaps(unixMilliseconds: Self.now + 1000)
        #expect(later.revision(after: today.number(after: 20)) > today.number(after: 20) + 1_000_000)
    }

    @Test(arguments: [.min, -1, 0, 1_750_000_000_000, 3_753_993_599_999, 3_753_993_600_000, .max] as [Int64])
    func aWrongClockStillMovesForwardAndStaysExactAsADouble(time: Int64) {
        let last = NumberGaps(unixMilliseconds: Self.now).number(after: 0)
        let gaps = NumberGaps(unixMilliseconds: time)
        #expect((last + 1 << 32..<1 << 53).contains(gaps.number(after: last)))
        #expect(gaps.epoch >= 0 && gaps.number(after: .max) == .max)
    }

    @Test(arguments: StorageEngineKind.allCases) func revisionsJumpAndTheRestStays(engine: StorageEngineKind) throws {
        let disk = SimulatedFileSystem(seed: 1)
        let folder = "kv/\(engine.rawValue)"
        let key: [UInt8] = [1]
        let header = ValueHeader(modRevision: 20, createRevision: 15, version: 2, lease: 3, deadline: 900)
        let lease = LeaseRow(id: 3, grantedSeconds: 60, deadline: 61_000, renewal: 1)
        var state = KeyspaceState(marker: 77, base: 10)
        state.revision = 20
        state.hasHistory = true
        state.clusterTime = 1000
        state.leaseCount = 1
        state.noteDue(DuePosition(key, deadline: 900))
        var batch = WriteBatch()
        batch.putRow(key: key, value: header.stored([2], marker: 77))
        batch.putRow(key: KeyspaceRows.lease(3), value: lease.encoded)
        batch.putRow(key: KeyspaceRows.due(key, deadline: 900), value: [])
        state.put(into: &batch)
        let original = try openStore(kind: engine, directory: folder, fileSystem: disk)
        _ = try original.apply(batch, at: LogPosition(index: 4, term: 1))
        try original.flush()
        original.close()
        var options = SegmentedLog.Options()
        options.naming = .index
        let log = try SegmentedLog.open(directory: "kv/log", fileSystem: disk, options: options, floor: nil)
        try log.reset(to: 4, term: 1, nextOffset: 0)

        let gaps = NumberGaps(unixMilliseconds: Self.now)
        let next = gaps.revision(after: 20)
        try StoppedStore(in: "kv", log: log, fileSystem: disk)?.skipRevisions(gaps)

        let store = try openStore(kind: engine, directory: folder, fileSystem: disk)
        let keys = try #require(try StoredKeyspace(rows: StoreRows(store)))
        #expect(keys.revision == next && keys.oldestRevision == next && store.lastSequence > next)
        #expect(try keys.lastDeletion(of: [9]) == next)
        #expect(try keys.record(of: key, at: next) == header.record(key: key, value: [2]))
        #expect(try keys.leases() == [lease] && keys.state.clusterTime == 1000)
        #expect(try keys.dueKeys(before: 901, limit: 9).map(\.key) == [key])
        #expect(throws: KeyspaceError.self) { try keys.events(in: .all, from: 25, withPrevious: false, bytesMax: 99) }
    }
}
