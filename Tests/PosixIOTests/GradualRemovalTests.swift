// Large deleted files are freed in steps, and never under somebody who can still read them.
import FileIO
import Foundation
import SuiteTraits
import Testing

@testable import PosixIO

@Suite(.exclusive) final class GradualRemovalTests {
    private let folder = NSTemporaryDirectory() + "/gradual-\(UUID().uuidString)"
    private let removal = GradualRemoval(freeBytesMin: 0)
    private let disk: PosixFileSystem
    private let bytes: UInt64 = 9 << 20
    private var path: String { folder + "/large" }

    init() throws {
        disk = PosixFileSystem(removal: removal)
        try disk.createDirectory(folder)
        try disk.open(path, .create).write(bytes: [UInt8](repeating: 7, count: Int(bytes)), at: 0)
    }

    deinit { try? disk.removeTree(folder) }

    /// Removes the file, and returns the size that it has afterwards.
    private func sizeAfterRemoval(from disk: PosixFileSystem) throws -> UInt64 {
        // A descriptor with O_PATH shows the file's size, and does not count as a use of it.
        let watcher = open(path, 0o10000000 | O_CLOEXEC)
        defer { close(watcher) }
        try disk.remove(path)
        #expect(try !disk.exists(path))
        while removal.waitingCount > 0 { usleep(1000) }
        var status = stat()
        try #require(fstat(watcher, &status) == 0)
        return UInt64(status.st_size)
    }

    @Test func anUnusedFileShrinksBeforeItIsClosed() throws {
        #expect(try sizeAfterRemoval(from: disk) == 1 << 20)
        #expect(throws: FileIOError.self) { try disk.remove(path) }
    }

    @Test func aFileThatIsOpenStaysWhole() throws {
        let reader = try disk.open(path, .read)
        #expect(try sizeAfterRemoval(from: disk) == bytes)
        #expect(try reader.read(count: 1, at: bytes - 1) == [7])
    }

    @Test func aFileWithAnotherNameStaysWhole() throws {
        try disk.link(path, to: folder + "/backup")
        #expect(try sizeAfterRemoval(from: disk) == bytes)
    }

    @Test func aDiskWithLittleSpaceGetsItAtOnce() throws {
        #expect(try sizeAfterRemoval(from: PosixFileSystem(removal: GradualRemoval(freeBytesMin: .max))) == bytes)
    }
}
