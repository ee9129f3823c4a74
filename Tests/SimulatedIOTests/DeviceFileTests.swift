// Reads from the device give a file's bytes on every backend, use direct I/O where there is any, and hide no failure.
import Base
import FaultyIO
import FileIO
import Glibc
import PosixIO
import SimulatedIO
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@Suite(.shared) struct DeviceFileTests {
    /// Records how files are opened, and may refuse direct I/O.
    private final class Watched: FileSystem {
        let opened: Mutex<[FileCaching]> = Mutex([])
        private let base: SimulatedFileSystem
        private let refusal: Int32?

        init(_ base: SimulatedFileSystem, refusal: Int32?) { (self.base, self.refusal) = (base, refusal) }

        func open(_ path: String, _ mode: OpenMode, _ caching: FileCaching) throws(FileIOError) -> any File {
            opened.withLock { $0.append(caching) }
            if let refusal, caching == .direct { throw FileIOError(operation: .open, path: path, errno: refusal) }
            return try base.open(path, mode, caching)
        }

        func createDirectory(_ path: String) throws(FileIOError) { try base.createDirectory(path) }
        func list(_ path: String) throws(FileIOError) -> [String] { try base.list(path) }
        func exists(_ path: String) throws(FileIOError) -> Bool { try base.exists(path) }
        func rename(_ source: String, to target: String) throws(FileIOError) { try base.rename(source, to: target) }
        func link(_ source: String, to target: String) throws(FileIOError) { try base.link(source, to: target) }
        func remove(_ path: String) throws(FileIOError) { try base.remove(path) }
        func removeTree(_ path: String) throws(FileIOError) { try base.removeTree(path) }
        func syncDirectory(_ path: String) throws(FileIOError) { try base.syncDirectory(path) }
        func lock(_ path: String) throws(FileIOError) -> any DirectoryLock { try base.lock(path) }
    }

    private let disk: SimulatedFileSystem = SimulatedFileSystem(seed: 1)

    private static func expectSameBytes(at path: String, on fileSystem: any FileSystem) throws {
        var random = SeededRandom(seed: 1)
        let pattern = (0..<1021).map { _ in UInt8(random.below(256)) }
        let content = Array(repeatElement(pattern, count: 1100).joined())
        let writer = try fileSystem.open(path, .create)
        try writer.write(bytes: content, at: 0)
        let tail = DeviceFile.Tail(of: writer, synced: 300_001, written: UInt64(content.count))
        for file in [try fileSystem.device.open(path, .read), try DeviceFile(path, on: fileSystem, tail: tail)] {
            #expect(try file.read(count: content.count + 9, at: 0) == content)
            #expect(try file.read(count: 9, at: UInt64(content.count + 1)).isEmpty)
            for _ in 0..<40 {
                let (start, count) = (random.below(content.count), random.below(1 << random.below(19)))
                #expect(try file.read(count: count, at: UInt64(start))[...] == content[start...].prefix(count))
            }
        }
    }

    @Test(arguments: RealDisk.granted, [nil, DiskFault(.powerLoss), DiskFault(.full)])
    func anyRangeOfARealFileIsRead(backend: RealDisk, fault: DiskFault?) throws {
        let folder = try TemporaryFolder()
        let files = fault?.wrap(backend.fileSystem, folder: folder.path, seed: 1) ?? backend.fileSystem
        try Self.expectSameBytes(at: folder.path + "/file", on: files)
        extendLifetime(folder)
    }

    @Test func anyRangeOfASimulatedFileIsRead() throws { try Self.expectSameBytes(at: "file", on: disk) }

    @Test(arguments: [nil, EINVAL]) func theCacheIsUsedOnlyWithoutDirectIO(refusal: Int32?) throws {
        try disk.replaceFile("file", with: [1, 2, 3])
        let files = Watched(disk, refusal: refusal)
        #expect(try files.scrubFile("file", bytesMax: 9) == [1, 2, 3])
        #expect(files.opened.withLock { $0 } == (refusal == nil ? [.direct] : [.direct, .buffered]))
    }

    @Test(arguments: [ESTALE, EMFILE]) func otherFailuresAreThrown(code: Int32) throws {
        try disk.replaceFile("file", with: [1, 2, 3])
        let failure = #expect(throws: FileIOError.self) {
            try Watched(disk, refusal: code).scrubFile("file", bytesMax: 9)
        }
        #expect(failure?.errno == code)
    }

    @Test(arguments: [1, 2]) func aSmallFileIsJudgedByItsSecondRead(failures: Int) throws {
        try disk.replaceFile("file", with: [1, 2, 3])
        for _ in 0..<failures { disk.failNext(operation: .read, reason: .device) }
        #expect(try disk.scrubFile("file", bytesMax: 9) == (failures == 1 ? [1, 2, 3] : []))
    }

    @Test(arguments: [ENODATA, EILSEQ, EREMOTEIO]) func aBadSectorOfADirectReadIsTheDevicesFailure(code: Int32) {
        #expect(FileIOError(operation: .read, path: "file", errno: code).reason == .device)
    }
}
