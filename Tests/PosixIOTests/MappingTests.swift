// A file can be mapped at any block, also where pages are larger than blocks.
import FileIO
import SuiteTraits
import Testing

@testable import PosixIO

@Suite(.shared) struct MappingTests {
    @Test(arguments: [0, 4096, 61_440, 69_632])
    func aMappingMayBeginInsideAPage(position: Int) throws {
        try withTemporaryFolder { files, folder in
            let file = try #require(try files.open(folder + "/file", .create) as? PosixFile)
            try file.reserve(at: 0, count: 256 << 10)
            let mapping = try PosixMapping(file, at: position, count: 8192, isFilledSoon: true, pageBytes: 64 << 10)
            mapping.base.initializeMemory(as: UInt8.self, repeating: 7, count: mapping.count)
            let bytes = try withExtendedLifetime(mapping) { try file.read(count: 256 << 10, at: 0) }
            #expect(bytes.firstIndex(of: 7) == position && bytes.lastIndex(of: 7) == position + 8191)
        }
    }
}
