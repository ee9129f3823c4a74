// A store whose disk is always nearly full frees what is deleted, and agrees with a model, also after a power cut.
import Base
import FileIO
import SimulatedIO
import SuiteTraits
import Synchronization
import Testing

@testable import Storage

@Suite(.shared) struct TightDiskTests {
    private static let capacity = 4 << 20

    private func open(_ kind: StorageEngineKind, _ system: SimulatedFileSystem) throws -> any StorageEngine {
        var options = StoreOptions()
        (options.lsm.memtableBytes, options.lsm.tableBytes, options.lsm.levelBaseBytes) = (32 << 10, 16 << 10, 64 << 10)
        (options.hashLog.fileBytes, options.hashLog.writeBufferBytes) = (32 << 10, 4096)
        options.lsm.leavesSpaceForLogs = true
        system.capacityBytes = Self.capacity
        return try openStore(kind: kind, directory: "store", fileSystem: system, options: options)
    }

    private func freeBytes(_ system: SimulatedFileSystem) throws -> Int {
        Int(try #require(try system.space(at: "")).freeBytes)
    }

    /// Resizes another program's file.
    private func leave(_ bytes: Int, on system: SimulatedFileSystem) throws {
        let file = try system.open("other", .createOrOpen)
        try file.truncate(to: UInt64(Int(file.size()) + freeBytes(system) - bytes))
    }

    private func maintain(_ store: any StorageEngine, calls: Int) throws {
        for _ in 0..<calls {
            do throws(StorageError) {
                _ = try store.performMaintenance()
            } catch {
                if !error.isOnlyLackOfSpace { throw error }
            }
        }
    }

    @Test(arguments: StorageEngineKind.allCases) func scatteredDeletesComeBack(kind: StorageEngineKind) throws {
        let system = SimulatedFileSystem(seed: 1)
        let keys = NumberedKeys(store: try open(kind, system))
        try keys.put(0..<4000, valueBytes: 200)
        try keys.idle()
        try leave(100_000, on: system)
        for number in stride(from: 0, to: 4000, by: 5) { try keys.delete(number..<number + 1) }
        try keys.idle()
        #expect(try freeBytes(system) > 100_000 + 800 * 200 * 3 / 4)
        #expect(try keys.store.scan(from: [], to: nil, limit: .max).count == 3200)
        #expect(try keys.idle() == 0, "the work ends")
    }

    /// A store whose compaction of about a megabyte has begun, and has written nothing yet.
    private func compacting(on system: SimulatedFileSystem, observer: DiskSpaceObserver? = nil) throws -> NumberedKeys {
        var options = StoreOptions()
        options.lsm.spaceObserver = observer
        (options.lsm.memtableBytes, options.lsm.tableBytes, options.lsm.level0Trigger) = (1 << 20, 16 << 10, 2)
        options.lsm.leavesSpaceForLogs = true
        system.capacityBytes = Self.capacity
        let keys = NumberedKeys(
            store: try openStore(kind: .lsm, directory: "store", fileSystem: system, options: options))
        for range in [0..<250, 249..<500] {
            try keys.put(range, valueBytes: 2000)
            try keys.store.flush()
        }
        #expect(try keys.store.performMaintenance())
        return keys
    }

    @Test func aCompactionLeavesTheReserveToTheLogs() throws {
        let (system, reserve) = (SimulatedFileSystem(seed: 1), Self.capacity / 20)
        let heard = Mutex(0)
        let observer = DiskSpaceObserver { space in heard.withLock { $0 = Int(space.freeBytes) } }
        let keys = try compacting(on: system, observer: observer)
        try leave(reserve + 100_000, on: system)
        let free = try (0..<20).map { _ in
            try maintain(keys.store, calls: 1)
            return try freeBytes(system)
        }
        // A step that fills the disk removes its output at once, so no look between two steps would see any.
        #expect((reserve * 3 / 4..<reserve).contains(try #require(free.min())), "\(free)")
        #expect(free.last == reserve + 100_000)
        #expect((reserve..<reserve * 5 / 4).contains(heard.withLock { $0 }))
    }

    @Test func aFlushTellsTheLogsWhatItLeaves() throws {
        let system = SimulatedFileSystem(seed: 1)
        let heard = Mutex(0)
        let observer = DiskSpaceObserver { space in heard.withLock { $0 = Int(space.freeBytes) } }
        let keys = try compacting(on: system, observer: observer)
        try leave(600_000, on: system)
        try keys.put(1000..<1100, valueBytes: 2000)
        try keys.store.flush()
        let free = try freeBytes(system)
        #expect((1...free).contains(heard.withLock { $0 }))
    }

    @Test func aCompactionGivesItsSpaceToAFlushThatLacksIt() throws {
        let system = SimulatedFileSystem(seed: 1)
        let keys = try compacting(on: system)
        try maintain(keys.store, calls: 20)
        try leave(100_000, on: system)
        try keys.put(1000..<1100, valueBytes: 2000)
        #expect(throws: StorageError.self) { try keys.store.flush() }
        _ = try keys.store.performCompaction()
        try keys.store.flush()
    }

    @Test func whatHasNoSpaceWaitsInMemoryUntilItIsDeleted() throws {
        let system = SimulatedFileSystem(seed: 1)
        let keys = NumberedKeys(store: try open(.lsm, system))
        try leave(100_000, on: system)
        try keys.put(0..<400, valueBytes: 2000)
        try maintain(keys.store, calls: 50)
        #expect(try keys.store.needsBackpressure && freeBytes(system) > 90_000)
        try keys.delete(5..<400)
        try maintain(keys.store, calls: 50)
        #expect(!keys.store.needsBackpressure)
        try keys.store.flush()
        system.crash()
        #expect(try open(.lsm, system).scan(from: [], to: nil, limit: .max).map(\.key) == (0..<5).map(paddedKey))
    }

    @Test(arguments: StorageEngineKind.allCases, 0..<6 as Range<UInt64>)
    func itAgreesWithAModel(kind: StorageEngineKind, seed: UInt64) throws {
        let system = SimulatedFileSystem(seed: seed)
        var random = SeededRandom(seed: seed)
        var store = try open(kind, system)
        // The content after each entry.
        var models: [[Int: [UInt8]]] = [[:]]
        var snapshot: (taken: any StoreSnapshot, hash: StoreHash)?
        // The hash log writes as it applies, so it needs space for two entries.
        let spaces = (kind == .lsm ? [8000, 60_000] : []) + [180_000, 2_000_000]
        for step in 1...300 {
            var model = models[models.count - 1]
            try NumberedKeys(store: store).write { try change(&model, &$0, &random) }
            models.append(model)
            if step % (kind == .lsm ? 20 : 2) == 0 {
                try leave(spaces.randomElement(using: &random)!, on: system)
            }
            try maintain(store, calls: Int.random(in: 0..<20, using: &random))
            if step % 50 == 10 { snapshot = (store.storeSnapshot(), try store.storeSnapshot().hash(apart: [0])) }
            if step % 50 == 20, let held = snapshot.take() { #expect(try held.taken.hash(apart: [0]) == held.hash) }
            if step % 50 == 45 {
                system.crash()
                try? system.remove("other")
                store = try open(kind, system)
                models.removeSubrange((Int(store.applied.index) + 1)...)
            }
            guard step % 15 == 0 else { continue }
            let expected = (0..<400).map { models[models.count - 1][$0] }
            try #require(try (0..<400).map { try store.get(paddedKey($0)) } == expected, "step \(step)")
            try #require(try store.scan(from: [], to: nil, limit: .max).map(\.value) == expected.compactMap(\.self))
        }
    }

    private func change(_ model: inout [Int: [UInt8]], _ batch: inout WriteBatch, _ random: inout SeededRandom) throws {
        for _ in 0..<12 {
            let (number, choice) = (Int.random(in: 0..<400, using: &random), Int.random(in: 0..<100, using: &random))
            if choice == 0 {
                try batch.deleteRange(from: paddedKey(number), to: paddedKey(number + 30))
                for deleted in number..<number + 30 { model[deleted] = nil }
            } else if choice < 25 {
                try batch.delete(key: paddedKey(number))
                model[number] = nil
            } else {
                let value = [UInt8](repeating: UInt8.random(in: 0...255, using: &random), count: choice * 8)
                try batch.put(key: paddedKey(number), value: value)
                model[number] = value
            }
        }
    }
}
