// Reading several keys from memory together gives what a plain map gives, wherever the keys lie.
import Base
import Memory
import SimulatedIO
import SuiteTraits
import Testing

@testable import Storage

@Suite(.shared) struct ReadTogetherTests {
    /// The values of the first keys, as far as the store passes them on and `room` allows.
    private func read(_ keys: [[UInt8]], from store: any StorageEngine, room: Int = .max) -> [[UInt8]?] {
        var values: [[UInt8]?] = []
        let count = Array(keys.joined()).withUnsafeBytes { joined in
            var end = 0
            let buffers = keys.map { key in
                end += key.count
                return UnsafeRawBufferPointer(rebasing: joined[end - key.count..<end])
            }
            return buffers.withUnsafeBufferPointer { buffers in
                store.withValuesInMemory(of: buffers) { value in
                    guard values.count < room else { return false }
                    values.append(value.map { Array($0) })
                    return true
                }
            }
        }
        #expect(count == values.count)
        return values
    }

    @Test(arguments: 1...6 as ClosedRange<UInt64>, [AllocatorKind.arena, .system])
    func theValuesAreThoseOfAMap(seed: UInt64, allocator: AllocatorKind) throws {
        let options = LSMStoreTests.options {
            ($0.memoryBudgetBytes, $0.allocator, $0.memtableHashIndex) = (32 << 20, allocator, seed != 1)
        }
        let store = try LSMStoreTests.open(SimulatedFileSystem(seed: seed), options)
        var (random, model, wholeCount) = (SeededRandom(seed: seed), Model(), 0)
        for index in 1...600 as ClosedRange<UInt64> {
            var batch = try LSMStoreTests.randomBatch(&random)
            if seed % 2 == 0, index % 150 == 0 { try batch.deleteRange(from: bytes("user:"), to: bytes("user:b")) }
            _ = try store.apply(batch, at: LogPosition(index: index, term: 1))
            model.apply(batch)
            if index % 70 == 0 { try store.flush() }
            if index % 250 == 0 { while try store.performMaintenance() {} }
            let keys = (0...random.below(40)).map { _ in random.key() }
            let (expected, cold) = (keys.map { model.values[$0] }, read(keys, from: store))
            try #require(cold == Array(expected.prefix(cold.count)), "seed \(seed), entry \(index)")
            for key in keys { _ = try store.get(key) }
            let warm = read(keys, from: SwitchableStore(store))
            try #require(warm == Array(expected.prefix(warm.count)), "seed \(seed), entry \(index)")
            if warm.count == keys.count { wholeCount += 1 }
        }
        #expect(wholeCount > 550)
    }

    @Test func itStopsAtTheDiskAndWhereTheCallerHasNoRoom() throws {
        let store = try LSMStoreTests.open(SimulatedFileSystem(seed: 1))
        for (index, key) in ["flushed", "recent"].enumerated() {
            var batch = WriteBatch()
            try batch.put(key: bytes(key), value: bytes(key))
            _ = try store.apply(batch, at: LogPosition(index: UInt64(index + 1), term: 1))
            if index == 0 { try store.flush() }
        }
        let keys = ["recent", "missing", "flushed", "recent"].map { bytes($0) }
        #expect(read(keys, from: store) == [keys[0], nil])
        _ = try store.get(keys[2])
        #expect(read(keys, from: store) == [keys[0], nil, keys[2], keys[3]])
        #expect(read(keys, from: store, room: 3) == [keys[0], nil, keys[2]])
    }
}
