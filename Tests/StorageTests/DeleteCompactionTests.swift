// Deletes start flushes and compactions without further writes. That work ends, and few deletes start none.
import Base
import FileIO
import SimulatedIO
import SuiteTraits
import Synchronization
import Testing

@testable import Storage

/// Writes numbered keys to a store of either engine.
struct NumberedKeys {
    let store: any StorageEngine

    func write(_ fill: (inout WriteBatch) throws -> Void) throws {
        var batch = WriteBatch()
        try fill(&batch)
        _ = try store.apply(batch, at: LogPosition(index: store.applied.index + 1, term: 1))
    }

    func put(_ numbers: Range<Int>, valueBytes: Int = 8) throws {
        let value = [UInt8](repeating: 7, count: valueBytes)
        try each(numbers) { batch, key in try batch.put(key: key, value: value) }
    }

    func delete(_ numbers: Range<Int>) throws {
        try each(numbers) { batch, key in try batch.delete(key: key) }
    }

    private func each(_ numbers: Range<Int>, _ add: (inout WriteBatch, [UInt8]) throws -> Void) throws {
        for start in stride(from: numbers.lowerBound, to: numbers.upperBound, by: 100) {
            try write { batch in
                for number in start..<min(start + 100, numbers.upperBound) { try add(&batch, paddedKey(number)) }
            }
        }
    }

    /// Calls maintenance as an idle server does, and returns the number of calls that did work.
    @discardableResult
    func idle(calls: Int = 600) throws -> Int {
        var steps = 0
        for _ in 0..<calls where try store.performMaintenance() { steps += 1 }
        return steps
    }
}

@Suite(.shared) struct DeleteCompactionTests {
    private let system = SimulatedFileSystem(seed: 1)
    private let store: LSMStore
    private let keys: NumberedKeys

    init() throws {
        let options = LSMStoreTests.options { options in
            options.memtableBytes = 8 << 20
            options.memoryBudgetBytes = 32 << 20
        }
        store = try LSMStoreTests.open(system, options)
        keys = NumberedKeys(store: store)
    }

    /// The entries that a scan of everything steps over.
    private func entries() throws -> UInt64 {
        try store.verify().entries + store.tree.active.counts.entries
    }

    @Test func deletesInLevel0GoAtOnce() throws {
        try keys.put(0..<1500)
        try store.flush()
        try keys.delete(0..<1490)
        try store.flush()
        try keys.idle(calls: 10)
        #expect(try entries() == 10)
    }

    @Test(arguments: [false, true], [false, true])
    func deletesInTheMemtableGo(asRange: Bool, areKeysOnDisk: Bool) throws {
        try keys.put(0..<1500)
        if areKeysOnDisk { try store.compact() }
        if asRange {
            try keys.write { try $0.deleteRange(from: paddedKey(0), to: paddedKey(1490)) }
        } else {
            try keys.delete(0..<1490)
        }
        try keys.idle()
        #expect(try entries() <= 11, "a range delete that hides nothing may stay")
        #expect(try store.scan(from: [], to: nil, limit: .max).count == 10)
        #expect(try keys.idle() == 0)
    }

    @Test func deletesFreeSpaceOnANearlyFullDisk() throws {
        try keys.put(0..<1500)
        try store.flush()
        try keys.delete(0..<1490)
        try store.flush()
        system.capacityBytes = Int(store.activity.fileBytes) + 4096
        try keys.idle()
        #expect(try entries() == 10)
    }

    @Test func quietEndsWhenALoadBegins() {
        var pace = WritePace()
        for _ in 0..<WritePace.periodCalls { _ = pace.endsPeriod(at: 7) }
        #expect(pace.isQuiet(at: 8) && !pace.isQuiet(at: 1000))
    }

    @Test func aFewLargeValuesGo() throws {
        try keys.put(0..<50, valueBytes: 256 << 10)
        try store.compact()
        try keys.delete(0..<50)
        try keys.idle()
        #expect(store.tableCount == 0)
    }

    @Test func aSnapshotDelaysTheWorkAndNothingIsRepeated() throws {
        try keys.put(0..<1500)
        let snapshot = Holder(store.snapshot())
        try keys.delete(0..<1500)
        try store.compact()
        #expect(try keys.idle() == 0)
        #expect(try entries() == 3000)
        snapshot.value = nil
        try keys.idle()
        #expect(try entries() == 0)
    }

    @Test func fewDeletesStartNothing() throws {
        try keys.put(0..<500)
        try store.flush()
        try keys.delete(0..<400)
        try keys.write { try $0.deleteRange(from: paddedKey(400), to: paddedKey(450)) }
        #expect(try keys.idle() == 0)
        try store.flush()
        #expect(try keys.idle() == 0)
    }

    @Test func aMixedLoadIsLeftAloneUntilItEnds() throws {
        var steps = 0
        for round in 0..<200 {
            try keys.put(round * 30..<round * 30 + 30)
            try keys.delete(round * 30..<round * 30 + 6)
            steps += try keys.idle(calls: 2)
        }
        #expect(steps == 0)
        try keys.idle()
        #expect(try entries() == 200 * 24)
    }

    /// Keeps a snapshot alive until the test lets it go.
    private final class Holder {
        var value: Snapshot?

        init(_ value: Snapshot) { self.value = value }
    }
}
