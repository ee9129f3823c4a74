// Tests behaviour specific to the POSIX backend: kernel error messages, descriptors, and the owner of a lock. The
// conformance suite tests the behaviour that all backends share.
import FileIO
import Glibc
import PosixIO
import SuiteTraits
import Testing

/// Calls `body` with an empty folder, which is removed afterwards.
func withTemporaryFolder(_ body: (PosixFileSystem, String) throws -> Void) throws {
    var template = Array((P_tmpdir + "/strata-io-XXXXXX").utf8CString)
    try #require(mkdtemp(&template) != nil)
    let folder = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
    let files = PosixFileSystem()
    defer { try? files.removeTree(folder) }
    try body(files, folder)
}

@Suite(.shared) struct PosixTests {
    @Test func theLockNamesItsOwner() throws {
        try withTemporaryFolder { files, folder in
            let lock = try files.lock(folder)
            let error = #expect(throws: FileIOError.self) { try files.lock(folder) }
            #expect(error?.detail.contains("process \(getpid())") == true)
            lock.release()
        }
    }

    @Test func kernelReasonsAreTold() throws {
        try withTemporaryFolder { files, folder in
            let error = #expect(throws: FileIOError.self) { try files.open(folder + "/none", .read) }
            #expect(error?.errno == ENOENT && error?.detail == "No such file or directory")
            // A full device that every Linux has.
            let full = try files.open("/dev/full", .readWrite)
            let refused = #expect(throws: FileIOError.self) { try full.write(bytes: [1], at: 0) }
            #expect(refused?.reason == .noSpace)
        }
    }

    /// In a process of its own, because it lowers the limit of open files.
    @Test func filesLeaveTheLastDescriptorsFree() async {
        await #expect(processExitsWith: .success) { try PosixTests.openUntilRefused() }
    }

    private static func openUntilRefused() throws {
        var limit = rlimit(rlim_cur: 200, rlim_max: 200)
        try #require(setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0)
        try withTemporaryFolder { files, folder in
            var opened: [any File] = []
            let refusal = #expect(throws: FileIOError.self) {
                for number in 0..<200 { opened.append(try files.open(folder + "/\(number)", .create)) }
            }
            #expect(refusal?.reason == .tooManyOpenFiles)
            // Listing needs a descriptor, and the file that was refused was not made.
            #expect(try files.list(folder).count == opened.count)
            opened.removeLast(5)
            opened.append(try files.open(folder + "/0", .read))
        }
    }

    /// How many descriptors of this process lead into a folder. Other tests have their own open meanwhile.
    private func descriptors(into folder: String, _ files: PosixFileSystem) throws -> Int {
        let name = try #require(folder.split(separator: "/").last)
        return try files.list("/proc/self/fd").count { number in
            var target = [CChar](repeating: 0, count: Int(PATH_MAX))
            let length = max(0, readlink("/proc/self/fd/" + number, &target, target.count))
            let path = String(decoding: target.prefix(length).map { UInt8(bitPattern: $0) }, as: UTF8.self)
            return path.split(separator: "/").contains(name)
        }
    }

    @Test func descriptorsAreClosed() throws {
        try withTemporaryFolder { files, folder in
            for _ in 0..<100 {
                let file = try files.open(folder + "/file", .createOrOpen)
                try file.write(bytes: [1], at: 0)
                try files.syncDirectory(folder)
                _ = try? files.open(folder, .read)
                try files.lock(folder).release()
            }
            #expect(try descriptors(into: folder, files) == 0)
            let held = try files.open(folder + "/file", .read)
            #expect(try withExtendedLifetime(held) { try descriptors(into: folder, files) } == 1)
        }
    }
}
