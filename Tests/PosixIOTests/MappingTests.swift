// A file can be mapped at any block, also where pages are larger than blocks.
import FileIO
import Foundation
import SuiteTraits
import Testing

@testable import PosixIO

@Suite(.shared) struct MappingTests {
    /// Where in its file the kernel's mapping begins. With small pages it accepts places that large ones refuse.
    private func fileOffset(ofMappingOf path: String) throws -> Int? {
        let bytes = try FileHandle(forReadingAtPath: "/proc/self/maps")?.readToEnd() ?? Data()
        let line = String(decoding: bytes, as: UTF8.self).split(separator: "\n").first { $0.hasSuffix(path) }
        return line.flatMap { Int($0.split(separator: " ")[2], radix: 16) }
    }

    @Test(arguments: [0, 4096, 61_440, 69_632])
    func aMappingMayBeginInsideAPage(position: Int) throws {
        try withTemporaryFolder { files, folder in
            let file = try #require(try files.open(folder + "/file", .create) as? PosixFile)
            try file.reserve(at: 0, count: 256 << 10)
            let mapping = try PosixMapping(file, at: position, count: 8192, isFilledSoon: true, pageBytes: 64 << 10)
            let path = URL(fileURLWithPath: folder + "/file").resolvingSymlinksInPath().path
            #expect(try fileOffset(ofMappingOf: path) == position - position % (64 << 10))
            mapping.base.initializeMemory(as: UInt8.self, repeating: 7, count: mapping.count)
            let bytes = try withExtendedLifetime(mapping) { try file.read(count: 256 << 10, at: 0) }
            #expect(bytes.firstIndex(of: 7) == position && bytes.lastIndex(of: 7) == position + 8191)
        }
    }
}
