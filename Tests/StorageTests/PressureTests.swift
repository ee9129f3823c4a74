// The store under heavy writes: flushes beside compactions, levels that are worth their writes, and batched reads.
import Base
import FileIO
import SimulatedIO
import SuiteTraits
import Synchronization
import Testing

@testable import Storage

private func overwrite(_ store: LSMStore, keys: some Sequence<Int>, with byte: UInt8, bytes: Int = 100) throws {
    for key in keys {
        var batch = WriteBatch()
        try batch.put(key: paddedKey(key), value: [UInt8](repeating: byte, count: bytes))
        _ = try store.apply(batch, at: LogPosition(index: store.applied.index + 1, term: 1))
    }
}

@Suite(.exclusive) struct PressureThreadTests {
    @Test func aFlushDoesNotWaitForACompaction() throws {
        // Tables 2 and 3 are flushed, and table 4 is the compaction's output.
        let disk = GatedFileSystem(SimulatedFileSystem(seed: 1), suffix: StoreFile.table(4).name)
        let store = try LSMStoreTests.open(disk, LSMStoreTests.options { $0.level0Trigger = 2 })
        for round: UInt8 in 1...2 {
            try overwrite(store, keys: 0..<50, with: round)
            try store.flush()
        }
        try #require(store.tree.current.version.levels[0].map(\.metadata.number) == [3, 2])
        disk.close()
        let compactor = WorkerThread(name: "compact") { while (try? store.performMaintenance()) == true {} }
        disk.waitUntilSomebodyWaits()
        try overwrite(store, keys: 0..<25, with: 3)
        try store.flush()
        #expect(store.flushed == store.applied && store.tableCount == 3)
        disk.open()
        #expect(compactor.join(seconds: 60))
        #expect(store.tableCount == 2)
        for key in 0..<50 { #expect(try store.get(paddedKey(key))?.first == (key < 25 ? 3 : 2)) }
    }

    @Test(arguments: 1...3 as ClosedRange<UInt64>) func twoThreadsOfMaintenanceLoseNothing(seed: UInt64) throws {
        let disk = SimulatedFileSystem(seed: seed)
        let store = try LSMStoreTests.open(disk, CompactionTests.options())
        let isDone = Mutex(false)
        let failures = Mutex<[String]>([])
        let threads = [true, false].map { flushes in
            WorkerThread(name: "maintenance") {
                while !isDone.withLock({ $0 }) {
                    do {
                        if try !(flushes ? store.performFlush() : store.performCompaction()) { sleepMilliseconds(1) }
                    } catch {
                        return failures.withLock { $0.append("\(error)") }
                    }
                }
            }
        }
        var (random, newest) = (SeededRandom(seed: seed), [Int: UInt8]())
        for step in 0..<20_000 {
            while store.needsBackpressure, failures.withLock({ $0.isEmpty }) { sleepMilliseconds(1) }
            let (key, byte) = (random.below(3000), UInt8(truncatingIfNeeded: step))
            try overwrite(store, keys: [key], with: byte)
            newest[key] = byte
            if step % 4999 == 0 { _ = try store.checkpoint(to: "checkpoint-\(step)") }
        }
        try store.flush()
        isDone.withLock { $0 = true }
        for thread in threads { #expect(thread.join(seconds: 60)) }
        #expect(failures.withLock { $0 } == [] && store.compactor.withLock { $0.compactedBytes } > 0)
        store.close()
        disk.crash()
        let again = try LSMStoreTests.open(disk, CompactionTests.options())
        _ = try again.verify()
        #expect(try newest.allSatisfy { try again.get(paddedKey($0.key))?.first == $0.value })
    }
}

@Suite(.shared) struct PressureTests {
    @Test func level0IsDeferredOnlyWhileWritesArrive() throws {
        let store = try LSMStoreTests.open(SimulatedFileSystem(seed: 1), LSMStoreTests.options { $0.level0Trigger = 2 })
        func writeAndCompact() throws -> Bool {
            try overwrite(store, keys: 0..<20, with: 1)
            try store.flush()
            return try store.performCompaction()
        }
        #expect(try (1...4).map { _ in try writeAndCompact() } == [false, false, false, true])
        while try store.performCompaction() {}
        #expect(try (1...2).map { _ in try writeAndCompact() } == [false, false])
        #expect(try store.performCompaction())
    }

    @Test func noLevelIsSmallerThanTheBaseAndASurplusOneIsEmptied() throws {
        let disk = SimulatedFileSystem(seed: 1)
        var options = CompactionTests.options { $0.levelBaseBytes = 4 << 10 }
        var store = try LSMStoreTests.open(disk, options)
        func usedLevels() -> [Int] { (1...6).filter { !store.tree.current.version.levels[$0].isEmpty } }
        var random = SeededRandom(seed: 2)
        for _ in 0..<100 {
            try overwrite(store, keys: (0..<50).map { _ in random.below(4000) }, with: 1)
            while try store.performMaintenance() {}
            let targets = LevelTargets(store.tree.current.version, options: options)
            #expect(targets.bytes[targets.base...].allSatisfy { $0 >= options.levelBaseBytes })
        }
        try store.flush()
        #expect(usedLevels().count >= 2)
        let hash = try store.stateHash()
        store.close()
        options.levelBaseBytes = 1 << 20
        store = try LSMStoreTests.open(disk, options)
        while try store.performMaintenance() {}
        #expect(try usedLevels() == [6] && store.stateHash() == hash)
    }

    @Test func aCompactionReadsManyBlocksAtOnce() throws {
        let disk = SimulatedFileSystem(seed: 1)
        let store = try LSMStoreTests.open(disk, LSMStoreTests.options { $0.level0Trigger = 2 })
        for round: UInt8 in 1...2 {
            try overwrite(store, keys: 0..<100, with: round)
            try store.flush()
        }
        let blocks = store.tree.current.version.levels[0].reduce(0) { $0 + $1.blockCount }
        let before = disk.counters.reads
        while try store.performMaintenance() {}
        #expect(store.tableCount == 1 && blocks >= 100 && disk.counters.reads - before < 10)
    }

    @Test(arguments: [true, false]) func prefetchedKeysNeedNoDisk(batchesGain: Bool) throws {
        let disk = GatedFileSystem(SimulatedFileSystem(seed: 1), batchesGain: batchesGain)
        let store = try LSMStoreTests.open(disk, LSMStoreTests.options { $0.memoryBudgetBytes = 8 << 20 })
        try overwrite(store, keys: 0..<100, with: 1)
        try store.flush()
        let keys = stride(from: 0, to: 100, by: 10).map { paddedKey($0) }
        store.prefetch(keys)
        let inMemory = keys.count { $0.withUnsafeBytes { store.withValueInMemory(of: $0) { _ in } } }
        #expect(inMemory == (batchesGain ? keys.count : 0))
    }
}
