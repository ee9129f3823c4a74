// Damages a `wal` folder before its migration. A torn write costs only the records from there on. Damage to durable
// records is refused, and the folder stays as it is.
import FileIO
import SimulatedIO
import SuiteTraits
import Testing

@testable import Storage

@Suite(.shared) struct WALDamageTests {
    private static let synced = KeptStore(release: KeptStore.walRelease, history: .lsm)
    private static let unsynced = KeptStore(release: KeptStore.walRelease, history: .unsynced)

    /// A frame of a record in a kept store.
    private struct Place {
        var path: String
        var position: Int
        var frame: WALFrame
        var index: Int
    }

    private func places(_ kept: KeptStore) throws -> [Place] {
        let system = try kept.disk()
        let folder = try WALFolder("data/wal", system)
        var places: [Place] = []
        for number in folder.numbers {
            let path = folder.path(of: number)
            var index = Int(try #require(folder.scan(number) { _, _ in }.preamble).firstIndex)
            try system.bytes(path).withUnsafeBytes { bytes in
                var position = WALPreamble.frameBytes
                while let frame = WALFrame(bytes, at: position, number: number) {
                    if frame.kind != .syncMarker {
                        places.append(Place(path: path, position: position, frame: frame, index: index))
                    }
                    if frame.kind == .full || frame.kind == .last { index += 1 }
                    position = WALFrame.start(from: frame.end)
                }
            }
        }
        #expect(places.last?.index == kept.history.count)
        return places.filter { $0.index > kept.history.flushedAfter }
    }

    /// Returns the error with which opening fails, and expects that `wal` is unchanged.
    private func refusal(_ kept: KeptStore, _ system: SimulatedFileSystem) throws -> StorageError? {
        let before = try system.files(in: "data/wal").map(system.bytes)
        let error = #expect(throws: StorageError.self) { try kept.open(system) }
        #expect(try system.files(in: "data/wal").map(system.bytes) == before)
        #expect(try system.list("data") == ["LOCK", "store", "wal"])
        return error
    }

    @Test(arguments: KeptStore.withWAL) func aFlippedBitIsTornOnlyAfterTheLastSync(kept: KeptStore) throws {
        let durable = (1...kept.history.count).last(where: kept.history.isSynced) ?? 0
        for place in try places(kept) {
            for position in [place.position + place.index % WALFrame.headerBytes, place.frame.payload.upperBound - 1] {
                let system = try kept.disk()
                try system.damage(place.path, at: UInt64(position), mask: 0x10)
                guard place.index <= durable else {
                    try kept.expect(kept.content(after: place.index - 1), on: system, "\(place)")
                    continue
                }
                let faults = try StorageInspection.verify("data", fileSystem: system).filter { $0.fault != nil }
                #expect(faults.map(\.path) == [place.path])
                let start = "\(place.path) is corrupt at byte \(place.position):"
                #expect(try refusal(kept, system)?.description.hasPrefix(start) == true, "\(place)")
            }
        }
    }

    @Test func aShortenedFileEndsAChainThatWasNeverSynced() throws {
        let places = try places(Self.unsynced)
        #expect(Set(places.map(\.frame.kind)) == [.full, .first, .middle, .last] && Set(places.map(\.path)).count == 3)
        for place in places {
            let system = try Self.unsynced.disk()
            try system.setBytes(place.path, Array(system.bytes(place.path)[..<(place.frame.end - 9)]))
            try Self.unsynced.expect(Self.unsynced.content(after: place.index - 1), on: system, "\(place)")
        }
    }

    @Test func aShortenedFileThatWasSyncedIsRefused() throws {
        let place = try #require(try places(Self.synced).first)
        let system = try Self.synced.disk()
        try system.setBytes(place.path, Array(system.bytes(place.path)[..<place.frame.end]))
        #expect(try refusal(Self.synced, system)?.description.contains("shorter than") == true)
    }

    @Test(arguments: KeptStore.withWAL) func aMissingFileIsNamed(kept: KeptStore) throws {
        for path in try kept.disk().files(in: "data/wal").dropLast() {
            let system = try kept.disk()
            try system.remove(path)
            #expect(try refusal(kept, system) == .missingFile(path: path))
        }
    }

    @Test func aFlushedStoreWithAnEmptyFolderIsRefused() throws {
        let system = try Self.synced.disk()
        for path in try system.files(in: "data/wal") { try system.remove(path) }
        #expect(try refusal(Self.synced, system) == .missingFile(path: "data/wal/wal-000001.log or any later file"))
    }

    @Test func aDamagedPreambleIsRefusedButAFileThatWasNeverBegunIsSkipped() throws {
        for path in try Self.synced.disk().files(in: "data/wal") {
            let system = try Self.synced.disk()
            try system.damage(path, at: 40, mask: 1)
            #expect(try refusal(Self.synced, system)?.description.hasPrefix("\(path) is corrupt at byte 0") == true)
        }
        // A reused file still has the frames of its former number.
        let system = try Self.synced.disk()
        try system.setBytes("data/wal/wal-000009.log", system.bytes(system.files(in: "data/wal")[0]))
        try Self.synced.expect(Self.synced.content(after: Self.synced.history.count), on: system, "never begun")
    }

    @Test func aDumpAndASalvageReachTheDamage() throws {
        let kept = Self.synced
        let place = try #require(try places(kept).first { $0.index == 73 })
        let system = try kept.disk()
        let whole = try StorageInspection.dumpWAL(place.path, fileSystem: system, limit: 1)
        #expect(whole.rows == [["71", "put", "once-171", "19"]] && whole.fault == nil)
        #expect(whole.header.contains { $0 == ("records", "10") })
        try system.damage(place.path, at: UInt64(place.position), mask: 1)
        let dump = try StorageInspection.dumpWAL(place.path, fileSystem: system, limit: 100)
        #expect(dump.rows.last?.first == "72" && dump.fault != nil)
        let report = try StorageSalvage.salvage(
            "data", to: "saved", fileSystem: system, options: kept.options.store,
            logSegmentBytes: StandaloneHistory.logFileBytes)
        #expect(report.losses == [dump.fault])
        let saved = try kept.open(system, at: "saved")
        defer { saved.close() }
        #expect(same(try saved.scan(from: [], to: nil, limit: .max), try kept.content(after: 72)))
    }
}
