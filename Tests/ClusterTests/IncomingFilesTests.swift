// Tests receiving the files of a snapshot. Files from an earlier attempt are reused only for the same checkpoint; equal
// names, lengths and checksums are not enough. Chunks of any length reassemble to the bytes that were sent.
import Base
import CEngine
import FileIO
import Raft
import SimulatedIO
import SuiteTraits
import Testing

@testable import Cluster

@Suite(.shared) struct IncomingFilesTests {
    /// Appends the CRC-32C of `body`, as many of our file formats do.
    private static func checked(_ body: [UInt8]) -> [UInt8] {
        var writer = ByteWriter()
        writer.bytes = body
        writer.write(strata_crc32c(0, body, body.count))
        return writer.bytes
    }

    private static func manifest(_ checkpoint: UInt64, _ bytes: [UInt8]) -> SnapshotManifest {
        SnapshotManifest(
            format: "lsm", checkpoint: checkpoint, point: SnapshotPoint(index: 70, term: 3),
            membership: GroupMembership(configuration: Configuration(voters: [NodeID(1)]), version: 0),
            files: [
                .init(name: "CURRENT", byteCount: UInt64(bytes.count), checksum: strata_crc32c(0, bytes, bytes.count))
            ])
    }

    private static func chunk(_ bytes: [UInt8], _ range: Range<Int>) -> SnapshotChunk {
        let chunk = Array(bytes[range])
        return SnapshotChunk(
            file: 0, offset: UInt64(range.lowerBound), checksum: strata_crc32c(0, chunk, chunk.count),
            bytes: .slice(chunk[...]))
    }

    private static func files(_ manifest: SnapshotManifest, _ fileSystem: any FileSystem) -> IncomingFiles {
        var settings = SnapshotSettings()
        settings.syncBytes = 8192
        settings.chunkBytes = 1024
        return IncomingFiles(folder: "data/x", fileSystem: fileSystem, manifest: manifest, settings: settings)
    }

    @Test func aFileOfAnotherCheckpointIsNotKeptForItsChecksum() throws {
        let disk = SimulatedFileSystem(seed: 1)
        let (old, new) = (Self.checked(Array("names file 2".utf8)), Self.checked(Array("names file 5".utf8)))
        let (first, second) = (Self.manifest(1, old), Self.manifest(2, new))
        #expect(first.files == second.files, "the trap: name, length and checksum are the same")
        let earlier = Self.files(first, disk)
        #expect(try earlier.prepare() == [0])
        _ = try earlier.write(Self.chunk(old, 0..<old.count))
        try earlier.verify()
        #expect(try Self.files(first, disk).prepare() == [UInt64(old.count)], "the same checkpoint goes on")
        let later = Self.files(second, disk)
        #expect(try later.prepare() == [0])
        _ = try later.write(Self.chunk(new, 0..<new.count))
        try later.verify()
        #expect(try disk.readFile("data/x/CURRENT") == new)
    }

    @Test(arguments: [4096, 5000, 8192, 100])
    func chunksOfAnyLengthMakeTheFile(length: Int) throws {
        let disk = SimulatedFileSystem(seed: 2)
        let bytes = (0..<20_000).map { UInt8(truncatingIfNeeded: $0 &* 31 &+ $0 >> 8) }
        let files = Self.files(Self.manifest(1, bytes), disk)
        #expect(try files.prepare() == [0])
        for start in stride(from: 0, to: bytes.count, by: length) {
            _ = try files.write(Self.chunk(bytes, start..<min(start + length, bytes.count)))
        }
        try files.verify()
        // The caller that installs the folder is responsible for syncing its parents.
        for parent in ["data", "."] { try disk.syncDirectory(parent) }
        disk.crash()
        #expect(try disk.readFile("data/x/CURRENT") == bytes)
    }

    /// Two threads write, so a later chunk may be written first.
    @Test(arguments: [4096, 5000, 1024])
    func chunksInAnyOrderMakeTheFile(length: Int) throws {
        let disk = SimulatedFileSystem(seed: 2)
        let bytes = (0..<40_000).map { UInt8(truncatingIfNeeded: $0 &* 31 &+ $0 >> 8) }
        let files = Self.files(Self.manifest(1, bytes), disk)
        #expect(try files.prepare() == [0])
        let starts = Array(stride(from: 0, to: bytes.count, by: length))
        // A stride of 7 visits each of the 8, 10 or 40 chunks once.
        for start in starts.indices.map({ starts[($0 * 7 + 3) % starts.count] }) {
            _ = try files.write(Self.chunk(bytes, start..<min(start + length, bytes.count)))
        }
        try files.verify()
        // The caller that installs the folder is responsible for syncing its parents.
        for parent in ["data", "."] { try disk.syncDirectory(parent) }
        disk.crash()
        #expect(try disk.readFile("data/x/CURRENT") == bytes)
    }

    /// A chunk of an abandoned transfer must not reach the files of the next transfer.
    @Test func aClosedTransferWritesNothing() throws {
        let disk = SimulatedFileSystem(seed: 4)
        let (old, new) = ([UInt8](repeating: 1, count: 20_000), [UInt8](repeating: 2, count: 20_000))
        let earlier = Self.files(Self.manifest(1, old), disk)
        _ = try earlier.prepare()
        _ = try earlier.write(Self.chunk(old, 0..<4096))
        earlier.close()
        let later = Self.files(Self.manifest(2, new), disk)
        #expect(try later.prepare() == [0])
        #expect(throws: SnapshotFailure.self) { try earlier.write(Self.chunk(old, 4096..<20_000)) }
        _ = try later.write(Self.chunk(new, 0..<20_000))
        try later.verify()
        #expect(try disk.readFile("data/x/CURRENT") == new)
    }

    /// A partial file is preallocated, so its size does not show the progress. Trailing zeros count as unwritten.
    @Test func aReservedFileGoesOnWhereItsBytesEnd() throws {
        let disk = SimulatedFileSystem(seed: 5)
        let bytes = [UInt8](repeating: 7, count: 40_000)
        let manifest = Self.manifest(1, bytes)
        let files = Self.files(manifest, disk)
        _ = try files.prepare()
        _ = try files.write(Self.chunk(bytes, 0..<16_384))
        #expect(try disk.open("data/x/CURRENT", .read).size() == 45_056, "ten blocks and one more")
        let again = Self.files(manifest, disk)
        #expect(try again.prepare() == [12_288])
        #expect(try disk.open("data/x/CURRENT", .read).size() == 12_288)
        _ = try again.write(Self.chunk(bytes, 12_288..<40_000))
        try again.verify()
        #expect(try disk.readFile("data/x/CURRENT") == bytes)
    }

    /// A file with the final length and the wrong checksum is not a partial file. It is discarded.
    @Test func aWholeFileThatIsNotAsPromisedIsSentAgain() throws {
        let disk = SimulatedFileSystem(seed: 6)
        var bytes = [UInt8](repeating: 7, count: 40_000)
        let manifest = Self.manifest(1, bytes)
        let files = Self.files(manifest, disk)
        _ = try files.prepare()
        bytes[20_000] = 8
        _ = try files.write(Self.chunk(bytes, 0..<40_000))
        #expect(try disk.open("data/x/CURRENT", .read).size() == 40_000)
        #expect(try Self.files(manifest, disk).prepare() == [0])
    }

    /// A failed preallocation leaves no file behind.
    @Test func aFileThatDoesNotFitIsRefusedAtOnce() throws {
        let disk = SimulatedFileSystem(seed: 7)
        let bytes = [UInt8](repeating: 7, count: 40_000)
        let files = Self.files(Self.manifest(1, bytes), disk)
        _ = try files.prepare()
        disk.capacityBytes = 20_000
        #expect(throws: SnapshotFailure.self) { try files.write(Self.chunk(bytes, 0..<4096)) }
        #expect(try !disk.exists("data/x/CURRENT"))
    }

    /// Chunks in flight may be partly written. The next attempt resumes before them, at a block boundary.
    @Test func aTornFileGoesOnAtABlock() throws {
        let disk = SimulatedFileSystem(seed: 3)
        let bytes = [UInt8](repeating: 7, count: 20_000)
        let manifest = Self.manifest(1, bytes)
        let files = Self.files(manifest, disk)
        _ = try files.prepare()
        _ = try files.write(Self.chunk(bytes, 0..<9000))
        let again = Self.files(manifest, disk)
        #expect(try again.prepare() == [4096])
        _ = try again.write(Self.chunk(bytes, 4096..<20_000))
        try again.verify()
        #expect(try disk.readFile("data/x/CURRENT") == bytes)
    }
}
