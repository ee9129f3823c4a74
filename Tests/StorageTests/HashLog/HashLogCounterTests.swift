// A checkpoint from a peer may have a valid checksum and counters that no store writes.
import FileIO
import SimulatedIO
import SuiteTraits
import Testing

@testable import Storage

@Suite(.shared) struct HashLogCounterTests {
    private func expectRefusal(keys: Int, _ change: (inout HashLogCheckpoint) -> Void) throws {
        let (system, folder) = (SimulatedFileSystem(seed: 1), HashLogStoreTests.folder)
        let store = try HashLogStoreTests.open(system)
        try NumberedKeys(store: store).put(0..<keys)
        try store.flush()
        store.close()
        var checkpoint = try #require(try HashLogCheckpoint.read(directory: folder, fileSystem: system))
        change(&checkpoint)
        try system.replaceFile(folder + "/" + HashLogCheckpoint.name, with: checkpoint.encode())
        let error = #expect(throws: StorageError.self) { try HashLogStoreTests.open(system) }
        #expect(error?.description.contains("is corrupt") == true)
    }

    /// The index takes a slot of file 0 for an empty one, so writes to that file would vanish.
    @Test func theNextFileIsNotNumberZero() throws { try expectRefusal(keys: 0) { $0.nextNumber = 0 } }

    /// The next write of that key would look for the record in the buffer.
    @Test func noRecordIsNewerThanTheStore() throws { try expectRefusal(keys: 3) { $0.lastSequence -= 1 } }
}
