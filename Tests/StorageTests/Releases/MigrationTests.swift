// Interrupts the migration of a `wal` folder at every step. The next attempt must find all of the store's content.
import FileIO
import SimulatedIO
import SuiteTraits
import Testing

@testable import Storage

@Suite(.shared) struct MigrationTests {
    /// Returns false if opening failed.
    private func attempt(_ kept: KeptStore, _ system: SimulatedFileSystem) -> Bool {
        (try? kept.open(system))?.close() != nil
    }

    @Test(arguments: KeptStore.withWAL, 1...4 as ClosedRange<UInt64>)
    func aPowerCutAtEachChangeLosesNothing(kept: KeptStore, seed: UInt64) throws {
        let content = try kept.content(after: kept.history.count)
        var states: Set<[String]> = []
        for changes in 1... {
            let system = try kept.disk(seed: seed * 1000 + UInt64(changes))
            system.cutPower(afterChanges: changes)
            let isDone = attempt(kept, system)
            system.crash()
            states.insert(try system.list("data").filter { $0 != "LOCK" })
            // With even seeds, the second attempt is interrupted too.
            if seed.isMultiple(of: 2) {
                system.cutPower(afterChanges: 1 + changes * 7 % 41)
                _ = attempt(kept, system)
                system.crash()
            }
            try kept.expect(content, on: system, "cut at change \(changes)")
            if isDone { break }
        }
        #expect(
            states.isSuperset(of: [["store", "wal"], ["log", "store", "wal"], ["log", "store", "wal.migrated"]]))
    }

    /// No power cut follows the failure, so the second attempt sees names and bytes that are not durable.
    @Test(arguments: KeptStore.withWAL, [FileIOError.Reason.device, .noSpace])
    func aFailureOfEachCallLosesNothing(kept: KeptStore, reason: FileIOError.Reason) throws {
        let content = try kept.content(after: kept.history.count)
        let recorder = try kept.disk()
        recorder.calls = []
        #expect(attempt(kept, recorder))
        let calls = try #require(recorder.calls)
        #expect(calls.contains { $0.operation == .rename && $0.path == "data/wal" })
        for (position, call) in calls.enumerated() {
            let system = try kept.disk(seed: UInt64(position))
            let earlier = calls[..<position].count { $0.operation == call.operation }
            system.failNext(operation: call.operation, reason: reason, after: earlier)
            _ = attempt(kept, system)
            try kept.expect(content, on: system, "call \(position): \(call)")
        }
    }

    @Test(arguments: KeptStore.withWAL) func aFullDiskLosesNothing(kept: KeptStore) throws {
        let content = try kept.content(after: kept.history.count)
        let files = try kept.files()
        let used = files.reduce(0) { $0 + $1.bytes.count }
        var refusals = 0
        for capacity in stride(from: 0, to: 4 * used, by: 3001) {
            let system = try kept.disk(seed: UInt64(capacity))
            system.capacityBytes = used + capacity
            do throws(StorageError) {
                try kept.open(system).close()
                break
            } catch {
                #expect("\(error)".contains("free some space"), "\(error)")
                refusals += 1
            }
            for (path, bytes) in files where path.hasPrefix("wal/") {
                #expect(try system.bytes("data/" + path) == bytes)
            }
            system.capacityBytes = nil
            if refusals.isMultiple(of: 2) { system.crash() }
            try kept.expect(content, on: system, "\(capacity) bytes free")
        }
        #expect((10..<4 * used / 3001).contains(refusals), "it fails without room, and succeeds with enough")
    }

    /// The old process was killed, and its records are in the page cache only. A power cut may take a suffix of them,
    /// but none that the migration has shown to a reader.
    @Test(arguments: 1...3 as ClosedRange<UInt64>) func recordsThatWereNeverSyncedBecomeDurable(seed: UInt64) throws {
        let kept = KeptStore(release: KeptStore.walRelease, history: .unsynced)
        for changes in 1... {
            let system = try kept.disk(seed: seed * 1000 + UInt64(changes))
            for (path, bytes) in try kept.files() where path.hasPrefix("wal/") {
                let zeros = [UInt8](repeating: 0, count: bytes.count - WALPreamble.frameBytes)
                try system.setBytes("data/" + path, bytes[..<WALPreamble.frameBytes] + zeros)
                try system.open("data/" + path, .readWrite).write(bytes: bytes, at: 0)
            }
            system.cutPower(afterChanges: changes)
            let isDone = attempt(kept, system)
            system.crash()
            let store = try kept.open(system)
            let count = Int(store.engine.applied.index)
            store.close()
            try kept.expect(kept.content(after: count), on: system, "cut at change \(changes)")
            guard isDone else { continue }
            #expect(count == kept.history.count)
            break
        }
    }

    @Test func theWrongEngineIsRefusedBeforeAnythingIsMigrated() throws {
        let kept = KeptStore(release: KeptStore.walRelease, history: .hashlog)
        let system = try kept.disk()
        #expect(!attempt(KeptStore(release: kept.release, history: .lsm), system))
        #expect(try system.list("data") == ["LOCK", "store", "wal"])
        try kept.expect(kept.content(after: kept.history.count), on: system, "with the right engine")
    }

    /// An old build creates `wal` before it finds that it can't open a newer store.
    @Test(arguments: try KeptStore.all) func anUnusedWALBesideALogIsRemoved(kept: KeptStore) throws {
        let system = try kept.disk()
        #expect(attempt(kept, system))
        try system.createDirectory("data/wal")
        try kept.expect(kept.content(after: kept.history.count), on: system, "after a visit of the old build")
    }

    @Test func writesInBothLogsAreRefusedAndSalvaged() throws {
        let kept = KeptStore(release: KeptStore.walRelease, history: .unsynced)
        let system = SimulatedFileSystem(seed: 1)
        let store = try kept.open(system)
        var batch = WriteBatch()
        try batch.put(key: [255], value: [2])
        try store.write(batch, durability: .power)
        store.close()
        try system.removeTree("data/store")
        try kept.copy(to: "data", on: system)
        let error = #expect(throws: StorageError.self) { try kept.open(system) }
        #expect(error?.description.contains("two versions of Strata wrote to this store") == true)
        _ = try StorageSalvage.salvage(
            "data", to: "saved", fileSystem: system, options: kept.options.store,
            logSegmentBytes: StandaloneHistory.logFileBytes)
        let saved = try kept.open(system, at: "saved")
        defer { saved.close() }
        let both = try kept.content(after: kept.history.count) + [([255], [2])]
        #expect(same(try saved.scan(from: [], to: nil, limit: .max), both))
    }
}
