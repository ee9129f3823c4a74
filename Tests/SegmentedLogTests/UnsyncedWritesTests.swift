// The next start detects a power cut that may have lost acknowledged writes. It does not mistake a process exit for a
// power cut.
import FileIO
import SegmentedLog
import SimulatedIO
import SuiteTraits
import Testing

@Suite(.shared) struct UnsyncedWritesTests {
    private static let path = "group.state"

    @Test func onlyAPowerCutLosesWrites() throws {
        let disk = SimulatedFileSystem(seed: 1)
        func open() throws -> HardStateFile { try HardStateFile.open(path: Self.path, fileSystem: disk) }
        let record = HardStateRecord(term: 4, vote: 1, commit: 7, floor: LogFloor(index: 8, term: 3, head: 2))
        try open().store(record)
        try open().noteUnsynced()
        // Only the process ended, so the page cache is intact.
        #expect(try !open().mayHaveLostWrites)
        disk.crash()
        let file = try open()
        #expect(file.mayHaveLostWrites)
        #expect(file.record.term == 4 && file.record.floor == record.floor)
        try file.noteSynced()
        #expect(file.record == record)
        disk.crash()
        #expect(try !open().mayHaveLostWrites)
    }

    /// Once all is synced an older version can read the file again.
    @Test func theLongFormIsWrittenOnlyWhereItIsNeeded() throws {
        let disk = SimulatedFileSystem(seed: 2)
        let file = try HardStateFile.open(path: Self.path, fileSystem: disk)
        try file.settle(HardStateRecord(term: 1))
        try file.noteUnsynced()
        func versions() throws -> [UInt8] {
            let bytes = try #require(try disk.readFile(Self.path))
            return [bytes[4], bytes[512 + 4]].sorted()
        }
        #expect(try versions() == [2, 3])
        var record = file.record
        record.unsyncedIn = 0
        try file.settle(record)
        #expect(try versions() == [2, 2])
    }
}
