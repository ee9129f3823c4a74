// A stand-alone store in Tests/Fixtures/Releases. Tests open copies, never the fixture itself.
import FileIO
import Memory
import PosixIO
import SimulatedIO
import TestSupport
import Testing

@testable import Storage

struct KeptStore: CustomTestStringConvertible {
    let release: String
    let history: StandaloneHistory

    /// The release that wrote `wal` folders.
    static let walRelease = "21de153"
    static let withWAL = StandaloneHistory.allCases.map { KeptStore(release: walRelease, history: $0) }
    /// The stores of each release in releases.txt. Scripts/keep-stores writes those of a new one.
    static var all: [KeptStore] {
        get throws {
            let list = try PosixFileSystem().open(Fixture("Releases/releases.txt").path, .read)
            let text = String(decoding: try list.read(count: Int(try list.size()), at: 0), as: UTF8.self)
            return text.split(separator: "\n").flatMap { release in
                StandaloneHistory.allCases.map { KeptStore(release: String(release), history: $0) }
            }
        }
    }

    var testDescription: String { release + "/" + history.folder }

    /// The memtable is small, so that a replay flushes and compacts on its way.
    var options: StandaloneOptions {
        var options = StandaloneOptions()
        options.engine = history.engine
        options.logSegmentBytes = StandaloneHistory.logFileBytes
        options.store.lsm.allocator = .system
        options.store.lsm.memtableBytes = LSMOptions.memtableBytesMin
        options.store.lsm.sealedMemtablesMax = 1
        options.store.lsm.memoryBudgetBytes = 256 << 10
        options.store.hashLog.allocator = .system
        options.store.hashLog.fileBytes = 8 << 10
        return options
    }

    /// The files, by their paths within the store's folder.
    func files() throws -> [(path: String, bytes: [UInt8])] {
        let root = "Releases/" + testDescription
        return try PosixFileSystem().list(Fixture(root).path).flatMap { folder in
            try Fixture(root + "/" + folder).load().map { (folder + "/" + $0.name, $0.bytes) }
        }
    }

    /// Copies the store to `directory`, durably.
    func copy(to directory: String, on system: any FileSystem) throws {
        for (path, bytes) in try files() {
            try system.createDirectory(system.directory(of: directory + "/" + path))
            try system.replaceFile(directory + "/" + path, with: bytes)
        }
        try system.syncAncestors(of: directory + "/store")
    }

    /// A simulated disk with a copy of the store in `data`.
    func disk(seed: UInt64 = 1) throws -> SimulatedFileSystem {
        let system = SimulatedFileSystem(seed: seed)
        try copy(to: "data", on: system)
        return system
    }

    func open(_ system: any FileSystem, at directory: String = "data") throws(StorageError) -> StandaloneStore {
        try StandaloneStore.open(directory: directory, fileSystem: system, options: options)
    }

    /// The content after the first `count` batches.
    func content(after count: Int) throws -> [KeyValue] {
        var model = Model()
        for number in 0..<count { model.apply(try history.batch(number + 1)) }
        return model.scan(from: [], to: nil, limit: .max)
    }

    /// Opens the store and expects exactly `content`. Then expects that a new write and `content` survive a power cut.
    func expect(_ content: [KeyValue], on system: SimulatedFileSystem, _ note: Comment) throws {
        let store = try open(system)
        #expect(same(try store.scan(from: [], to: nil, limit: .max), content), note)
        var batch = WriteBatch()
        try batch.put(key: [255], value: [1])
        try store.write(batch, durability: .power)
        store.close()
        system.crash()
        let again = try open(system)
        defer { again.close() }
        #expect(same(try again.scan(from: [], to: nil, limit: .max), content + [([255], [1])]), note)
        #expect(try system.list("data") == ["LOCK", "log", "store"], note)
    }
}
