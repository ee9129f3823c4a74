// Sets aside the folders of damaged replicas on a real disk, which limits the length of names.
import FileIO
import PosixIO
import SegmentedLog
import SuiteTraits
import TestSupport
import Testing

@Suite(.shared) struct DamagedFolderTests {
    /// Uses two partitions of a topic with the longest allowed name. Their names differ only at the end.
    @Test func foldersWithTheLongestNamesAreSetAside() throws {
        let folder = try TemporaryFolder()
        let disk = PosixFileSystem()
        let topic = String(repeating: "n", count: 249)
        var kept: Set<String> = []
        for partition in ["\(topic)-100", "\(topic)-101"] {
            for _ in 1...DamagedFolder.copiesMax {
                try disk.createDirectory("\(folder.path)/\(partition)")
                let path = try #require(try DamagedFolder.setAside("\(folder.path)/\(partition)", fileSystem: disk))
                #expect(DamagedFolder.isName(path))
                kept.insert(path)
            }
        }
        #expect(kept.count == 2 * DamagedFolder.copiesMax, "each copy has a name of its own")
        #expect(try Set(disk.list(folder.path).map { "\(folder.path)/\($0)" }) == kept)
    }

    @Test func theOldestCopyMakesRoomForTheNewest() throws {
        let folder = try TemporaryFolder()
        let (disk, log) = (PosixFileSystem(), "\(folder.path)/t-1")
        // These are copies of other folders.
        for name in ["t-11~damaged-1", "t-1-1~damaged-9"] { try disk.createDirectory("\(folder.path)/\(name)") }
        for round in UInt8(1)...11 {
            try disk.createDirectory(log)
            try disk.replaceFile("\(log)/round", with: [round])
            #expect(try DamagedFolder.setAside(log, fileSystem: disk) == "\(log)~damaged-\(round)")
        }
        let copies = try DamagedFolder.copies(of: log, fileSystem: disk)
        #expect(try copies.map { try disk.readFile("\($0)/round") } == [[11], [10], [9]])
        #expect(try DamagedFolder.removeCopies(of: log, fileSystem: disk))
        #expect(try disk.list(folder.path) == ["t-1-1~damaged-9", "t-11~damaged-1"])
    }
}
