// The stand-alone stores of each release open whole, and the offline tools understand them.
import FileIO
import SimulatedIO
import SuiteTraits
import TestSupport
import Testing

@testable import Storage

@Suite(.shared) struct KeptStoreTests {
    @Test(arguments: try KeptStore.all, RealDisk.granted)
    func opensWholeOnARealDisk(kept: KeptStore, backend: RealDisk) throws {
        let folder = TemporaryFolder.make()
        let disk = backend.fileSystem
        defer { try? disk.removeTree(folder) }
        try kept.copy(to: folder, on: disk)
        let operations = try (1...kept.history.count).reduce(0) { $0 + Int(try kept.history.batch($1).count) }
        for _ in 1...2 {
            let store = try kept.open(disk, at: folder)
            defer { store.close() }
            let content = try kept.content(after: kept.history.count)
            #expect(same(try store.scan(from: [], to: nil, limit: .max), content))
            for (key, value) in content { #expect(try store.get(key) == value) }
            #expect(store.engine.applied.index == kept.history.count && store.engine.lastSequence == operations)
        }
        #expect(try disk.list(folder) == ["LOCK", "log", "store"])
    }

    @Test(arguments: try KeptStore.all) func takesNewWrites(kept: KeptStore) throws {
        try kept.expect(kept.content(after: kept.history.count), on: kept.disk(), "as it was kept")
    }

    /// Otherwise the tests above would not read both the engine's files and the log.
    @Test(arguments: try KeptStore.all) func isPartlyFlushed(kept: KeptStore) throws {
        let system = try kept.disk()
        #expect(
            try system.list("data") == (kept.release == KeptStore.walRelease ? ["store", "wal"] : ["log", "store"]))
        let engine = try openStore(
            kind: kept.history.engine, directory: "data/store", fileSystem: system, options: kept.options.store)
        defer { engine.close() }
        #expect(engine.flushed.index == kept.history.flushedAfter)
        #expect(
            same(try engine.scan(from: [], to: nil, limit: .max), try kept.content(after: kept.history.flushedAfter)))
    }

    @Test(arguments: try KeptStore.all) func isVerifiedAndSalvagedWithoutAChange(kept: KeptStore) throws {
        let system = try kept.disk()
        let reports = try StorageInspection.verify("data", fileSystem: system)
        #expect(!reports.isEmpty && reports.allSatisfy { $0.fault == nil }, "\(reports)")
        let walFiles = try kept.files().map { "data/" + $0.path }.filter { $0.hasPrefix("data/wal/wal-") }
        #expect(reports.filter { $0.role == "write-ahead log" }.map(\.path) == walFiles)
        let report = try StorageSalvage.salvage(
            "data", to: "saved", fileSystem: system, options: kept.options.store,
            logSegmentBytes: StandaloneHistory.logFileBytes)
        #expect(report.losses == [])
        let saved = try kept.open(system, at: "saved")
        defer { saved.close() }
        let operations = try (1...kept.history.count).reduce(0) { $0 + Int(try kept.history.batch($1).count) }
        // A salvaged range delete takes a sequence for each of its keys.
        #expect(saved.engine.lastSequence >= operations)
        #expect(same(try saved.scan(from: [], to: nil, limit: .max), try kept.content(after: kept.history.count)))
        for (path, bytes) in try kept.files() { #expect(try system.bytes("data/" + path) == bytes, "\(path)") }
    }
}
