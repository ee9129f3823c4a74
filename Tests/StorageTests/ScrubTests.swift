// A pass of the scrub that ends has read the store's files. It finds their damage, and takes nothing else for damage.
import Base
import FileIO
import SimulatedIO
import SuiteTraits
import Testing

@testable import Storage

/// A store of either engine with small files, on a simulated disk.
struct SmallStore {
    static let folder: String = "data/kv"

    let system: SimulatedFileSystem = SimulatedFileSystem(seed: 1)
    let kind: StorageEngineKind
    let store: any StorageEngine

    init(_ kind: StorageEngineKind) throws { (self.kind, store) = (kind, try Self.open(kind, system)) }

    static func open(_ kind: StorageEngineKind, _ system: any FileSystem) throws(StorageError) -> any StorageEngine {
        var options = StoreOptions()
        (options.lsm, options.hashLog) = (CompactionTests.options(), HashLogStoreTests.options())
        return try openStore(kind: kind, directory: folder, fileSystem: system, options: options)
    }

    var suffix: String { kind == .lsm ? ".sst" : ".data" }
    var files: [String] { get throws { try system.files(in: Self.folder, suffix: suffix) } }

    /// Writes all keys anew, and leaves the older versions to maintenance.
    func write(valueBytes: Int = 20) throws {
        try NumberedKeys(store: store).put(0..<300, valueBytes: valueBytes)
        try store.flush()
    }

    /// Replaces all files.
    func rewrite() throws {
        try write()
        try (store as? LSMStore)?.compact()
        while try store.performMaintenance() {}
    }
}

@Suite(.shared) struct ScrubTests {
    /// Runs the rest of a pass, and returns the bytes that it has read.
    @discardableResult
    private static func finish(_ store: any StorageEngine, from position: ScrubPosition = ScrubPosition())
        throws(StorageError) -> Int
    {
        var (position, total) = (position, 0)
        while let count = try store.scrub(&position, bytesMax: 700) { total += count }
        return total
    }

    enum Harm: CaseIterable { case bit, name, length, sector }

    @Test(arguments: StorageEngineKind.allCases, Harm.allCases)
    func damageToAnyFileIsFound(kind: StorageEngineKind, harm: Harm) throws {
        for place in 0..<2 {
            let small = try SmallStore(kind)
            try small.rewrite()
            #expect(try Self.finish(small.store) > 2000)
            let path = try #require(place == 0 ? small.files.first : small.files.last)
            let size = try small.system.open(path, .read).size()
            switch harm {
            case .bit: try small.system.damage(path, at: size - 1, mask: 1)
            case .name: try small.system.remove(path)
            case .length: try small.system.open(path, .readWrite).truncate(to: size - 1)
            case .sector: for _ in 0..<2 { small.system.failNext(operation: .read, reason: .device, pathSuffix: path) }
            }
            #expect(#expect(throws: StorageError.self) { try Self.finish(small.store) }?.isDamage == true)
        }
    }

    @Test(arguments: StorageEngineKind.allCases, [FileIOError.Operation.open, .read])
    func aFailureThatProvesNothingIsThrown(kind: StorageEngineKind, operation: FileIOError.Operation) throws {
        let small = try SmallStore(kind)
        try small.rewrite()
        small.system.failNext(operation: operation, reason: .other, after: 3)
        #expect(#expect(throws: StorageError.self) { try Self.finish(small.store) }?.isDamage == false)
        small.system.failNext(operation: .read, reason: .device, after: 3)
        #expect(try Self.finish(small.store) > 2000)
    }

    @Test(arguments: StorageEngineKind.allCases, [1, 2, 8])
    func filesThatAreMadeDuringThePassAreRead(kind: StorageEngineKind, rewrites: Int) throws {
        let small = try SmallStore(kind)
        try small.rewrite()
        var position = ScrubPosition()
        for _ in 0..<rewrites {
            #expect(try small.store.scrub(&position, bytesMax: 100) != nil)
            try small.rewrite()
        }
        #expect(try Self.finish(small.store, from: position) >= Self.finish(small.store))
        try small.system.damage(#require(try small.files.last), at: 50, mask: 1)
        #expect(#expect(throws: StorageError.self) { try Self.finish(small.store, from: position) }?.isDamage == true)
    }

    @Test func aTableThatComesLateWithALowNumberIsRead() {
        var position = ScrubPosition()
        let file = { (number: UInt64) in ScrubPosition.File(number: number, edition: 0, byteCount: 1) }
        #expect(position.next(of: [7], as: file) == 7)
        position.advance(to: 1, of: 1)
        #expect(position.next(of: [5, 7], as: file) == 5)
        position.advance(to: 1, of: 1)
        #expect(position.next(of: [5, 7], as: file) == nil)
    }

    @Test(arguments: StorageEngineKind.allCases) func aPassEndsUnderConstantWrites(kind: StorageEngineKind) throws {
        let small = try SmallStore(kind)
        try small.rewrite()
        var (position, steps) = (ScrubPosition(), 0)
        while steps < 100, try small.store.scrub(&position, bytesMax: 2000) != nil {
            steps += 1
            try small.rewrite()
        }
        #expect((3..<100).contains(steps))
    }

    @Test func recordsThatNoCheckpointCoversAreRead() throws {
        let small = try SmallStore(.hashlog)
        try NumberedKeys(store: small.store).put(0..<20)
        try NumberedKeys(store: small.store).put(20..<22)
        #expect(try Self.finish(small.store) > 0)
        try small.system.damage(#require(try small.files.first), at: 60, mask: 1)
        #expect(#expect(throws: StorageError.self) { try Self.finish(small.store) }?.isDamage == true)
    }

    @Test(arguments: StorageEngineKind.allCases) func aReplacedStoreIsNotDamaged(kind: StorageEngineKind) throws {
        let (old, new) = (try SmallStore(kind), try SmallStore(kind))
        try old.write(valueBytes: 20)
        try new.write(valueBytes: 33)
        let store = SwitchableStore(old.store)
        var position = ScrubPosition()
        #expect(try store.scrub(&position, bytesMax: 100) != nil)
        store.discard()
        try old.system.removeTree(SmallStore.folder)
        #expect(#expect(throws: StorageError.self) { try Self.finish(store, from: position) }?.isDamage == false)
        try store.replace { new.store }
        #expect(try Self.finish(store, from: position) == Self.finish(new.store))
    }

    @Test(arguments: StorageEngineKind.allCases) func oneFailedReadMendsNoMetadata(kind: StorageEngineKind) throws {
        let small = try SmallStore(kind)
        try small.write()
        small.system.failNext(operation: .read, reason: .device)
        #expect(try small.store.mendMetadata() == nil)
        for _ in 0..<2 { small.system.failNext(operation: .read, reason: .device) }
        #expect(try small.store.mendMetadata() != nil)
    }
}
