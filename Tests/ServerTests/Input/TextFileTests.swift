// Text gives the same bytes in every encoding that is read. Any other encoding is refused by name.
import Foundation
import SuiteTraits
import TestSupport
import Testing
import UserInput

/// The ways to save a text.
enum SavedText: CaseIterable {
    case plain, marked, littleEndian, bigEndian, markedLittleEndian, markedBigEndian

    /// The ways in which a file is read: UTF-16 needs its byte order mark.
    static let readable: [SavedText] = [.plain, .marked, .markedLittleEndian, .markedBigEndian]

    func bytes(_ text: String) -> [UInt8] {
        switch self {
        case .plain: Array(text.utf8)
        case .marked: [0xef, 0xbb, 0xbf] + Array(text.utf8)
        case .littleEndian: text.utf16.flatMap { [UInt8(truncatingIfNeeded: $0), UInt8($0 >> 8)] }
        case .bigEndian: text.utf16.flatMap { [UInt8($0 >> 8), UInt8(truncatingIfNeeded: $0)] }
        case .markedLittleEndian: [0xff, 0xfe] + Self.littleEndian.bytes(text)
        case .markedBigEndian: [0xfe, 0xff] + Self.bigEndian.bytes(text)
        }
    }

    /// Writes the text to a new file, and returns its path.
    func write(_ text: String, as name: String, in folder: TemporaryFolder) throws -> String {
        let path = "\(folder.path)/\(name)"
        try Data(bytes(text)).write(to: URL(fileURLWithPath: path))
        return path
    }
}

@Suite(.shared) struct TextFileTests {
    @Test(arguments: SavedText.readable) func everyEncodingGivesUTF8(saved: SavedText) throws {
        let text = "ada:first é😀\r\nada:second\n"
        #expect(try TextFile.decode(saved.bytes(text)) == Array(text.utf8))
    }

    @Test(arguments: [[], [0x61], [0x61, 0], [0xef, 0xbb], [0xe0, 0xe1, 0xe2], [0, 1, 2, 3]] as [[UInt8]])
    func otherBytesStay(bytes: [UInt8]) throws {
        #expect(try TextFile.decode(bytes) == bytes)
    }

    @Test(
        arguments: [
            [0xff, 0xfe, 0x61], [0xff, 0xfe, 0, 0xdc], [0xff, 0xfe, 0, 0, 0x61, 0, 0, 0], [0, 0, 0xfe, 0xff],
            [0x61, 0, 0x0a, 0], [0, 0x61, 0, 0x0a],
        ] as [[UInt8]])
    func aRefusalNamesTheEncoding(bytes: [UInt8]) {
        let error = #expect(throws: InputError.self) { try TextFile.decode(bytes) }
        #expect(error?.description.hasPrefix("the text is UTF-") == true)
    }

    @Test(arguments: SavedText.readable) func theFirstLineHasNoEnd(saved: SavedText) throws {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        let path = try saved.write("first\r\nand a longer line\r\n", as: "text", in: folder)
        #expect(try TextFile.firstLine(path, bytesMax: 5) == Array("first".utf8))
        #expect(throws: InputError.self) { try TextFile.firstLine(path, bytesMax: 4) }
        let long = try saved.write("first\n" + String(repeating: "x", count: 200_000), as: "long", in: folder)
        #expect(try TextFile.firstLine(long, bytesMax: 5) == Array("first".utf8))
    }

    @Test func latin1IsRefusedByLine() {
        let error = #expect(throws: InputError.self) { try TextFile.string([0x61, 0x0a, 0x0a, 0xe9, 0x0a]) }
        #expect(error?.description.hasPrefix("line 3 is not UTF-8") == true)
    }

    @Test func readsAreBounded() {
        #expect(throws: InputError.self) { try TextFile.read("/dev/zero", bytesMax: 1 << 20) }
        #expect(throws: InputError.self) { try TextFile.firstLine("/dev/zero", bytesMax: 100) }
    }
}
