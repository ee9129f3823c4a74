// A store that prepares its memtables' memory counts it, reuses it without showing old entries, and gives it back.
import SimulatedIO
import SuiteTraits
import Testing

@testable import Storage

@Suite(.shared) struct MemTableSupplyTests {
    private static let memtableBytes = 4 << 20

    private func open() throws -> LSMStore {
        var options = LSMOptions()
        (options.memtableBytes, options.preparesMemory) = (Self.memtableBytes, true)
        return try LSMStore.open(directory: "kv", fileSystem: SimulatedFileSystem(seed: 1), options: options)
    }

    private func put(_ numbers: Range<Int>, _ byte: UInt8, into store: LSMStore) throws {
        for number in numbers {
            var batch = WriteBatch()
            try batch.put(key: paddedKey(number), value: [UInt8](repeating: byte, count: 8000))
            _ = try store.apply(batch, at: LogPosition(index: store.applied.index + 1, term: 1))
            while try store.performFlush() {}
        }
    }

    @Test func aSmallStoreTouchesNoMoreThanItHolds() throws {
        let store = try open()
        try put(0..<10, 1, into: store)
        #expect((70_000..<100_000).contains(store.memory.preparedBytes))
    }

    @Test func reusedMemoryShowsOnlyItsOwnEntriesAndIsReleasedWhenIdle() throws {
        let store = try open()
        for round in 1...4 { try put(0..<2000 / round, UInt8(round), into: store) }
        for (number, byte) in [(0, 4), (499, 4), (500, 3), (666, 2), (1000, 1), (1999, 1)] {
            #expect(try store.get(paddedKey(number)) == [UInt8](repeating: UInt8(byte), count: 8000))
        }
        try store.flush()
        while try store.performCompaction() {}
        let busy = store.memory.usedBytes - store.memory.cacheBytes
        #expect(busy <= 2 * Self.memtableBytes + (1 << 20))
        for _ in 0...MemTableSupply.idleChecksMax { _ = try store.performCompaction() }
        #expect(store.memory.usedBytes - store.memory.cacheBytes < busy - Self.memtableBytes / 2)
    }
}
