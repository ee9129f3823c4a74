// A batch that deletes all users' keys drops the hash log's files. Reserved rows, views and merges must survive that.
import FileIO
import SimulatedIO
import SuiteTraits
import Synchronization
import Testing

@testable import Storage

@Suite(.shared) struct HashLogClearTests {
    private let system: SimulatedFileSystem = SimulatedFileSystem(seed: 1)
    private let reserved: [[UInt8]] = (UInt8(0)..<4).map { ReservedKeys.prefix + [$0] }

    private func filledStore() throws -> HashLogStore {
        let store = try HashLogStoreTests.open(system)
        let keys = NumberedKeys(store: store)
        try keys.write { batch in for key in reserved { batch.putRow(key: key, value: [1]) } }
        try keys.put(0..<400)
        try keys.delete(20..<150)
        try store.flush()
        return store
    }

    private func clear(_ store: HashLogStore) throws {
        try NumberedKeys(store: store).write { batch in
            batch.putRow(key: reserved[3], value: [2])
            batch.putRow(key: [7], value: [2])
            batch.deleteRows(from: [], to: ReservedKeys.prefix)
            batch.deleteRows(from: ReservedKeys.end, to: Array(repeating: 0xFF, count: StorageLimits.keyBytesMax + 1))
            batch.deleteRows(from: reserved[1], to: reserved[3])
            batch.putRow(key: [8], value: [3])
        }
    }

    private func expectCleared(_ store: HashLogStore) throws {
        let rows = try store.scan(from: [], to: nil, limit: .max)
        #expect(rows.map(\.key) == [reserved[0], reserved[3], [8]])
        #expect(rows.map(\.value) == [[1], [2], [3]])
        #expect(store.lastSequence == 540)
    }

    @Test(arguments: 0..<16)
    func theFilesGoAtAnyStepOfAMerge(steps: Int) throws {
        let store = try filledStore()
        #expect(store.maintenance.withLock { $0.hasMergeWork() } == true)
        try NumberedKeys(store: store).idle(calls: steps)
        try clear(store)
        #expect(store.occupancy.files == 1)
        try expectCleared(store)
        try NumberedKeys(store: store).idle(calls: 10)
        #expect(try system.list(HashLogStoreTests.folder).compactMap { HashLogFile($0) }.count == 1)
        store.close()
        try expectCleared(HashLogStoreTests.open(system))
    }

    @Test func withoutACheckpointTheOldFilesCount() throws {
        var store = try filledStore()
        let hash = try store.stateHash()
        try clear(store)
        store.close()
        store = try HashLogStoreTests.open(system)
        #expect(try store.stateHash() == hash)
        try clear(store)
        try expectCleared(store)
    }

    @Test func aViewKeepsItsMoment() throws {
        let store = try filledStore()
        let before = try store.scan(from: [], to: nil, limit: .max).map { $0.key + $0.value }
        do {
            let view = store.view()
            try NumberedKeys(store: store).delete(0..<5)
            for _ in 0..<2 { try clear(store) }
            try store.flush()
            var seen: [[UInt8]] = []
            try view.forEach(from: [], to: nil) { key, value in
                seen.append(Array(key) + Array(value))
                return true
            }
            #expect(seen == before)
        }
        let views = store.log.state.withLock { $0.detachedViews.count }
        #expect(views == 0)
    }
}
