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
    @Test(arguments: StorageEngineKind.allCases) func revisionsJumpAndTheRestStays(engine: StorageEngineKind) throws {
        let disk = SimulatedFileSystem(seed: 1)
        let folder = "kv/\(engine.rawValue)"
        let key: [UInt8] = [1]
        let header = RecordHeader(modRevision: 20, createRevision: 15, version: 2, lease: 3, deadline: 900)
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

        try StoppedStore(in: "kv", log: log, fileSystem: disk)?.skipRevisions(1000)

        let store = try openStore(kind: engine, directory: folder, fileSystem: disk)
        let keys = try #require(try StoredKeyspace(rows: StoreRows(store)))
        #expect(keys.revision == 1020 && keys.floor == 1020 && store.lastSequence > 1000)
        #expect(try keys.lastDeletion(of: [9]) == 1020)
        #expect(try keys.record(of: key, at: 1020) == header.record(key: key, value: [2]))
        #expect(try keys.leases() == [lease] && keys.state.clusterTime == 1000)
        #expect(try keys.dueKeys(before: 901, limit: 9).map(\.key) == [key])
        #expect(throws: KeyspaceError.self) { try keys.events(in: .all, from: 25, withPrevious: false, bytesMax: 99) }
    }
}
