// After many deletes the hash log gives memory and disk space back without further writes, and no deleted key returns.
import FileIO
import SimulatedIO
import SuiteTraits
import Synchronization
import Testing

@testable import Storage

@Suite(.shared) struct HashLogDeleteTests {
    private let system = SimulatedFileSystem(seed: 1)

    private func open(fileBytes: Int) throws -> HashLogStore {
        let options = HashLogStoreTests.options { options in
            options.fileBytes = fileBytes
            options.writeBufferBytes = 16 << 10
            options.mergeStepBytes = 64 << 10
            options.mergeDeadShare = 0.5
        }
        return try HashLogStoreTests.open(system, options)
    }

    private func diskBytes() throws -> Int {
        try system.files(in: HashLogStoreTests.folder).reduce(0) { try $0 + system.bytes($1).count }
    }

    @Test func theIndexAndTheActiveFileShrink() throws {
        let store = try open(fileBytes: 128 << 20)
        let keys = NumberedKeys(store: store)
        try keys.put(0..<3000)
        try keys.delete(10..<3000)
        let indexBytes = store.indexBytes
        try keys.idle()
        #expect(store.indexBytes <= indexBytes / 4)
        #expect(try diskBytes() < 4 << 10)
        #expect(try keys.idle() == 0)
        try keys.put(10..<3000)
        #expect(try store.scan(from: [], to: nil, limit: .max).count == 3000)
    }

    @Test func aPurgeWaitsWhileTheDiskIsNearlyFull() throws {
        let store = try open(fileBytes: 32 << 10)
        let keys = NumberedKeys(store: store)
        try keys.put(0..<5000)
        try keys.delete(700..<5000)
        try store.flush()
        #expect(store.maintenance.withLock { $0.fileToPurge() } != nil)
        system.capacityBytes = try diskBytes() + 4096
        #expect(store.maintenance.withLock { $0.fileToPurge() } == nil)
    }

    /// The first file stays mostly live, and holds a few of the deleted keys.
    @Test func anOldFileDoesNotKeepDeletesForEver() throws {
        var store = try open(fileBytes: 32 << 10)
        let keys = NumberedKeys(store: store)
        try keys.put(0..<5000)
        try keys.idle()
        try keys.delete(700..<5000)
        try keys.idle()
        #expect(try keys.idle() == 0)
        try store.flush()
        let deleteBytes = store.log.state.withLock { $0.files.all.reduce(UInt64(0)) { $0 + $1.tombstoneBytes } }
        #expect(deleteBytes < MergePolicy.deletedBytesMin + (32 << 10))
        store.close()
        store = try open(fileBytes: 32 << 10)
        #expect(try store.scan(from: [], to: nil, limit: .max).map(\.key) == (0..<700).map(paddedKey))
    }
}
