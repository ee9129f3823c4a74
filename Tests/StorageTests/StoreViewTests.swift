// Tests that a view shows one moment of a store, on both engines, whatever is written, merged or installed later.
import Base
import FileIO
import SimulatedIO
import SuiteTraits
import Synchronization
import Testing

@testable import Storage

@Suite(.shared) struct StoreViewTests {
    private let disk = SimulatedFileSystem(seed: 1)

    private func open(_ engine: StorageEngineKind, _ folder: String = "kv") throws(StorageError) -> any StorageEngine {
        var options = StoreOptions()
        options.lsm.memtableBytes = LSMOptions.memtableBytesMin
        options.lsm.memtableHashIndex = true
        options.hashLog.fileBytes = 8 << 10
        options.hashLog.writeBufferBytes = 1 << 10
        return try openStore(kind: engine, directory: folder, fileSystem: disk, options: options)
    }

    private func write(to store: any StorageEngine, _ fill: (inout WriteBatch) -> Void) throws {
        var batch = WriteBatch()
        fill(&batch)
        _ = try store.apply(batch, at: LogPosition(index: store.applied.index + 1, term: 1))
    }

    private func notes(of store: HashLogStore) -> Int { store.log.state.withLock { $0.replaced.count } }

    private func rows(_ view: any StoreView, from: [UInt8] = [], to: [UInt8]? = nil) throws -> [[[UInt8]]] {
        var found: [[[UInt8]]] = []
        try view.forEach(from: from, to: to) { key, value in
            found.append([[UInt8](key), [UInt8](value)])
            return true
        }
        return found
    }

    private func check(_ view: any StoreView, _ model: [[UInt8]: [UInt8]], _ keys: [[UInt8]]) throws {
        let all = model.keys.sorted { $0.lexicographicallyPrecedes($1) }.map { [$0, model[$0] ?? []] }
        let reserved = all.filter { $0[0].starts(with: ReservedKeys.prefix) }
        #expect(try rows(view) == all)
        #expect(try rows(view, from: ReservedKeys.prefix, to: ReservedKeys.end) == reserved)
        if reserved.count > 9 {
            #expect(try rows(view, from: reserved[3][0], to: reserved[9][0]) == Array(reserved[3..<9]))
        }
        if let count = view.unreservedKeyCount { #expect(count == all.count - reserved.count) }
        #expect(try keys.map { try view.get($0) } == keys.map { model[$0] })
    }

    @Test func aHashLogKnowsTheSizeOfDeletingAllItsKeys() throws {
        var store = try open(.hashlog)
        func bytes() throws -> Int { try #require(store as? HashLogStore).log.state.withLock { $0.deleteAllBytes } }
        try write(to: store) { batch in
            for key: [UInt8] in [[1], [2, 2], [3, 3, 3], [1]] { batch.putRow(key: key, value: [7]) }
        }
        try write(to: store) { $0.deleteRow(key: [2, 2]) }
        #expect(try bytes() == 4 + 2 * Record.headerBytes)
        try store.flush()
        store.close()
        store = try open(.hashlog)
        #expect(try bytes() == 4 + 2 * Record.headerBytes)
        try write(to: store) { $0.deleteRows(from: [0], to: [9]) }
        #expect(try bytes() == 0)
        #expect(store.applied.index == 3)
    }

    @Test(arguments: StorageEngineKind.allCases, [1, 2] as [UInt64])
    func eachViewKeepsItsMoment(engine: StorageEngineKind, seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let keys = (0..<700).map { ($0 < 600 ? ReservedKeys.prefix : []) + paddedKey($0) }
        let store = try open(engine)
        var model: [[UInt8]: [UInt8]] = [:]
        var views: [(any StoreView, [[UInt8]: [UInt8]])] = []
        for step in 0..<120 {
            try write(to: store) { batch in
                for _ in 0..<40 {
                    let number = Int.random(in: 0..<keys.count, using: &random)
                    let value = Int.random(in: 0..<4, using: &random) == 0 ? nil : bytes("\(step)")
                    if let value { batch.putRow(key: keys[number], value: value) }
                    if value == nil { batch.deleteRow(key: keys[number]) }
                    model[keys[number]] = value
                }
                if step == 70 {
                    batch.deleteRows(from: keys[100], to: keys[500])
                    for key in keys[100..<500] { model[key] = nil }
                }
            }
            while try store.performMaintenance() {}
            if step % 20 == 0 { views.append((store.view(), model)) }
        }
        for (view, model) in views { try check(view, model, keys) }
        views = []
        if let log = store as? HashLogStore { #expect(notes(of: log) == 0) }
        try store.flush()
        store.close()
        try check(open(engine).view(), model, keys)
    }

    @Test(arguments: StorageEngineKind.allCases) func aViewOutlivesItsStore(engine: StorageEngineKind) throws {
        let store = SwitchableStore(try open(engine))
        try write(to: store) { $0.putRow(key: bytes("old"), value: bytes("1")) }
        try store.flush()
        let view = store.view()
        let seen = Mutex<[Bool]>([])
        store.observeReplacement { [unowned store] new in seen.withLock { $0.append(new !== store.current) } }
        try store.replace { () throws(StorageError) in try open(engine, "received") }
        try disk.removeTree("kv")
        try write(to: store) { $0.putRow(key: bytes("new"), value: bytes("2")) }
        try check(view, [bytes("old"): bytes("1")], [bytes("old"), bytes("new")])
        try check(store.view(), [bytes("new"): bytes("2")], [bytes("old"), bytes("new")])
        let wasEarly = seen.withLock { $0 }
        #expect(wasEarly == [true])
        #expect(store.keepsOrder == (engine == .lsm))
    }

    @Test(arguments: StorageEngineKind.allCases) func theLongestRowKeysSurvive(engine: StorageEngineKind) throws {
        let fill = [UInt8](repeating: 7, count: StorageLimits.rowKeyBytesMax - ReservedKeys.prefix.count - 1)
        let keys = (0..<6 as Range<UInt8>).map { ReservedKeys.prefix + fill + [$0] }
        let store = try open(engine)
        for key in keys { try write(to: store) { $0.putRow(key: key, value: [1]) } }
        try write(to: store) { $0.deleteRows(from: keys[1], to: keys[3]) }
        try store.flush()
        while try store.performMaintenance() {}
        store.close()
        #expect(try StorageInspection.verify("kv", fileSystem: disk).compactMap(\.fault) == [])
        let report = try StorageSalvage.salvage("kv", to: "saved", fileSystem: disk)
        #expect(report.losses == [] && report.keys == 0)
        for folder in ["kv", "saved"] {
            let found = try rows(open(engine, folder).view(), from: ReservedKeys.prefix, to: ReservedKeys.end)
            #expect(found.map { $0[0].last } == [0, 3, 4, 5])
        }
    }

    @Test func aWalkPassesTheVersionsOfHotKeys() throws {
        let store = try openStore(kind: .lsm, directory: "kv", fileSystem: disk)
        let keys: [[UInt8]] = [[1], [1, 0], [2], [3]]
        for round in 0..<100 as Range<UInt8> {
            try write(to: store) { batch in
                for key in keys { batch.putRow(key: key, value: [round]) }
                if round == 99 { batch.deleteRow(key: [2]) }
            }
        }
        try check(store.view(), [[1]: [99], [1, 0]: [99], [3]: [99]], keys)
    }
}
