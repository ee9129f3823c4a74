// The accounts of a hash log's files, and the merges that follow from them.
import FileIO
import SimulatedIO
import SuiteTraits
import Testing

@testable import Storage

@Suite(.shared) struct MergePolicyTests {
    private let folder: StoreFolder = StoreFolder(directory: "kv", fileSystem: SimulatedFileSystem(seed: 1))

    init() throws { try folder.fileSystem.createDirectory("kv") }

    private func file(_ number: UInt32, _ phase: FileState.Phase, live: UInt64, deletes: UInt64 = 0) throws -> FileState
    {
        let base = UInt64(number) * 100
        let data = DataFile(try folder.create("\(number)"), number: number, baseSequence: base, store: 1)
        return FileState(
            data: data, phase: phase, bytes: 32 << 20, sequenceMax: base + 99, liveBytes: live << 20,
            tombstoneBytes: deletes << 20)
    }

    @Test func onlySettledFilesAreMergedAndTheDeadestFirst() throws {
        let files = try [
            file(1, .settled, live: 30), file(2, .settled, live: 10), file(3, .settled, live: 1),
            file(4, .sealed, live: 0), file(5, .draft, live: 0), file(6, .active, live: 0),
        ]
        #expect(MergePolicy(options: HashLogOptions(), space: nil).victims(among: files) == [3, 2])
    }

    @Test func deletesArePurgedAfterTheFileWhoseRecordsTheyHide() throws {
        var files = try [file(1, .settled, live: 30), file(2, .settled, live: 0, deletes: 30)]
        #expect(MergePolicy.fileToPurge(among: files)?.number == 1)
        files[0].purgedSequence = 299
        #expect(MergePolicy.fileToPurge(among: files)?.number == 2)
    }

    @Test func aRecordIsCountedInItsFileUntilItIsReleased() throws {
        var files = DataFileSet(folder: folder, store: 1, nextNumber: 1)
        try files.makeSpace(firstSequence: 1, HashLogOptions())
        let slot = [UInt8]([1, 2]).withUnsafeBytes { files.append(key: $0, hash: 0, value: $0, sequence: 1) }
        #expect(files.isBuffered(slot))
        try files.sealActive()
        #expect(!files.isBuffered(slot))
        #expect(files.all.map(\.phase) == [.sealed])
        #expect(files[1]?.liveBytes == 20)
        files.release(slot)
        #expect(files[1]?.liveBytes == 0)
    }
}
