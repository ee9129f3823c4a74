// Under jemalloc and the system's allocator each entry of a memtable is an allocation of its own. The allocators' own
// counters are the witnesses. They are process-wide, so each test that reads them runs in its own process.
import Base
import Glibc
import Memory
import SimulatedIO
import SuiteTraits
import Testing

@testable import Storage

@Suite(.shared) struct MemTableAllocationTests {
    private static let entries = 5000
    /// An entry of 16 + 100 bytes takes 140 to 188, by its height. Both allocators round that up to 160 or more.
    private static let entryBytes = 160

    @Test func eachEntryIsAllocatedAndFreedByItself() async {
        await #expect(processExitsWith: .success) { try MemTableAllocationTests.fillAndDrop(.jemalloc) }
        await #expect(processExitsWith: .success) { try MemTableAllocationTests.fillAndDrop(.system) }
    }

    private static func fillAndDrop(_ kind: AllocatorKind) throws {
        let keys = (0..<entries).map { paddedKey($0 * 7919 % 1_000_003) }
        let value = [UInt8](repeating: 1, count: 100)
        var table: MemTable? = try MemTable(capacity: 64 << 20, source: PageSource(kind), seed: 1)
        var (steps, counted) = ([Int](repeating: 0, count: entries), 0)
        let (empty, unused) = (try allocatedBytes(kind), table?.list.usedBytes ?? 0)
        for (number, key) in keys.enumerated() {
            let before = try allocatedBytes(kind)
            if let table, put(table, key, sequence: UInt64(number + 1), value) { counted += 1 }
            steps[number] = try allocatedBytes(kind) - before
        }
        let (added, used) = (steps.reduce(0, +), (table?.list.usedBytes ?? 0) - unused)
        let reported = mappedBytes(kind)
        table = nil
        let left = try allocatedBytes(kind)

        #expect(counted == entries && steps.allSatisfy { (entryBytes...208).contains($0) }, "\(Set(steps))")
        // glibc gives an entry 16 bytes more when the rest of a free chunk is too small to keep.
        #expect((0...256).contains(added - used), "\(kind): \(added) for \(used)")
        #expect(abs(reported - used) < 96 << 10)
        // glibc counts a few freed chunks in its thread's cache as used. The empty list itself was more than those.
        #expect(left < empty)
        #expect(MemoryStatistics.all.allSatisfy { $0.liveBytes == 0 && $0.mappedBytes == 0 })
    }

    @Test func theArenaAllocatesNothingForAnEntry() async {
        await #expect(processExitsWith: .success) {
            let table = try MemTable(capacity: 1 << 20, source: PageSource(.arena), seed: 1)
            let before = MemoryStatistics.all
            for number in 0..<1000 { #expect(put(table, paddedKey(number), sequence: UInt64(number + 1), [1])) }
            #expect(MemoryStatistics.all == before && before.map(\.liveBytes) == [1 << 20])
            withExtendedLifetime(table) {}
        }
    }

    @Test(arguments: [.jemalloc, .system] as [AllocatorKind])
    func aRefusedReservationKeepsNothing(kind: AllocatorKind) throws {
        let table = try MemTable(capacity: 16 << 10, source: PageSource(kind), seed: 1)
        let empty = table.list.usedBytes
        #expect(try !Self.batch(count: 20, valueBytes: 1000).lend { table.reserve($0) })
        #expect(table.list.usedBytes == empty && table.list.firstNode == 0)
        // These nodes are never inserted: they go with the memtable, whose heap traps if an entry is left.
        #expect(try Self.batch(count: 10, valueBytes: 1000).lend { table.reserve($0) })
        #expect(table.list.usedBytes > empty + 10_000 && table.list.firstNode == 0)
    }

    @Test(arguments: AllocatorKind.allCases) func everyKindOfOperationGetsItsNode(kind: AllocatorKind) throws {
        let store = try LSMStoreTests.open(SimulatedFileSystem(seed: 1), LSMStoreTests.options { $0.allocator = kind })
        var batch = try Self.batch(count: 6, valueBytes: 10)
        try batch.deleteRange(from: paddedKey(5), to: paddedKey(0))
        try batch.deleteRange(from: paddedKey(1), to: paddedKey(3))
        try batch.delete(key: paddedKey(4))
        for index in 1...240 as ClosedRange<UInt64> {
            _ = try store.apply(batch, at: LogPosition(index: index, term: 1))
        }
        #expect(try store.scan(from: [], to: nil, limit: .max).map(\.key) == [0, 3, 5].map(paddedKey))
        let sealed = store.tree.current.sealed.map { $0.table.list.usedBytes }
        #expect(sealed.count > 2 && sealed.allSatisfy { (30 << 10...32 << 10).contains($0) }, "\(sealed)")
    }

    @Test func aBatchWithoutMemoryIsRefusedWhole() async {
        await #expect(processExitsWith: .success) { try MemTableAllocationTests.runOutOfMemory() }
    }

    private static func runOutOfMemory() throws {
        var options = LSMOptions()
        options.allocator = .system
        let store = try LSMStoreTests.open(SimulatedFileSystem(seed: 1), options)
        _ = try store.apply(batch(count: 3, valueBytes: 10), at: LogPosition(index: 1, term: 1))
        var large = try batch(count: 2, valueBytes: 20)
        try large.deleteRange(from: paddedKey(0), to: paddedKey(9))
        large.append(contentsOf: try batch(count: 32, valueBytes: 256 << 10))

        // glibc can get no more writable memory. jemalloc, which serves Swift, still has what the batch grew through.
        let data = __rlimit_resource_t(RLIMIT_DATA.rawValue)
        var usual = rlimit()
        getrlimit(data, &usual)
        var none = rlimit(rlim_cur: 1, rlim_max: usual.rlim_max)
        setrlimit(data, &none)
        let outcome = Result { try store.apply(large, at: LogPosition(index: 2, term: 1)) }
        setrlimit(data, &usual)

        guard case .failure(StorageError.outOfMemory(let message)) = outcome else {
            Issue.record("\(outcome)")
            return
        }
        #expect(message.contains("the system allocator has no"))
        try store.flush()
        #expect(store.applied.index == 1 && store.lastSequence == 3)
        #expect(try store.scan(from: [], to: nil, limit: .max).map(\.value.count) == [10, 10, 10])
        _ = try store.apply(large, at: LogPosition(index: 2, term: 1))
        #expect(try store.scan(from: [], to: nil, limit: .max).count == 32)
    }

    private static func batch(count: Int, valueBytes: Int) throws -> WriteBatch {
        var batch = WriteBatch()
        let value = [UInt8](repeating: 1, count: valueBytes)
        for number in 0..<count { try batch.put(key: paddedKey(number), value: value) }
        return batch
    }

    private static func mappedBytes(_ kind: AllocatorKind) -> Int {
        MemoryStatistics.all.first { $0.allocator == kind && $0.use == .memtable }?.mappedBytes ?? 0
    }
}

private func put(_ table: MemTable, _ key: [UInt8], sequence: UInt64, _ value: [UInt8]) -> Bool {
    key.withUnsafeBytes { key in
        value.withUnsafeBytes { value in table.insert(key: key, sequence: sequence, kind: .put, value: value) }
    }
}
