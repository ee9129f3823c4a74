// A memtable with an index leaves out a put of an empty value that the key has already, and a large put
// that its batch replaces. Nobody may notice.
import SimulatedIO
import SuiteTraits
import Testing

@testable import Storage

@Suite(.shared) struct RepeatedPutTests {
    @Test func aRepeatTakesNoMemoryButAPutAfterAnyChangeCounts() throws {
        let fileSystem = SimulatedFileSystem(seed: 1)
        try fileSystem.createDirectory("kv")
        var options = StoreOptions()
        options.lsm.memtableHashIndex = true
        let store = try #require(
            try openStore(kind: .lsm, directory: "kv", fileSystem: fileSystem, options: options) as? LSMStore)
        func apply(_ fill: (inout WriteBatch) throws -> Void) throws {
            var batch = WriteBatch()
            try fill(&batch)
            _ = try store.apply(batch, at: LogPosition(index: store.applied.index + 1, term: 1))
        }
        var used: Int { store.tree.current.active.list.usedBytes }
        try apply { try $0.put(key: [5], value: []) }
        let before = used
        try apply { batch in for _ in 0..<100 { try batch.put(key: [5], value: []) } }
        #expect(used == before && store.lastSequence == 101)

        let changes: [(inout WriteBatch) throws -> Void] = [
            { try $0.delete(key: [5]) }, { try $0.put(key: [5], value: [1]) }, { $0.deleteRows(from: [1], to: [9]) },
        ]
        for change in changes {
            try apply { batch in
                try change(&batch)
                try batch.put(key: [5], value: [])
            }
            #expect(try store.get([5]) == [])
        }
        try store.flush()
        #expect(try store.get([5]) == [])
    }

    @Test func onlyTheLastLargePutOfABatchTakesMemory() throws {
        let fileSystem = SimulatedFileSystem(seed: 1)
        try fileSystem.createDirectory("kv")
        var options = StoreOptions()
        options.lsm.memtableHashIndex = true
        let store = try #require(
            try openStore(kind: .lsm, directory: "kv", fileSystem: fileSystem, options: options) as? LSMStore)
        func value(_ byte: UInt8) -> [UInt8] { [UInt8](repeating: byte, count: 10_000) }
        var batch = WriteBatch()
        for round in 1...9 as ClosedRange<UInt8> {
            for key in 1...3 as ClosedRange<UInt8> { try batch.put(key: [key], value: value(round)) }
        }
        try batch.delete(key: [2])
        // An empty range deletes nothing, although it names the key.
        batch.deleteRows(from: [3], to: [3])
        _ = try store.apply(batch, at: LogPosition(index: 1, term: 1))
        #expect(store.tree.current.active.list.usedBytes / 10_000 == 2 && store.lastSequence == 29)
        #expect(try [[1], [2], [3]].map { try store.get($0) } == [value(9), nil, value(9)])
    }
}
