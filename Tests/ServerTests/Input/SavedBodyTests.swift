// A request's body may come from a file that a Windows program has saved.
import NIOCore
import SuiteTraits
import Testing

@testable import HTTPFrontEnd

@Suite(.shared) struct SavedBodyTests {
    @Test(arguments: [SavedText.plain, .marked]) func utf8IsRead(saved: SavedText) throws {
        let bytes = ByteBuffer(bytes: saved.bytes("{\"key\":\"name\",\"value\":\"é\"}\r\n"))
        let body = try HTTPBody(bytes, known: ["key", "value"], example: "", beside: nil, isOptional: false)
        #expect(try body.word("key") == "name")
        #expect(try body.word("value") == "é")
    }

    @Test(arguments: [SavedText.littleEndian, .bigEndian, .markedLittleEndian, .markedBigEndian])
    func utf16IsRefusedByName(saved: SavedText) {
        let error = #expect(throws: HTTPProblem.self) {
            try HTTPBody(ByteBuffer(bytes: saved.bytes("{}")), known: [], example: "", beside: nil, isOptional: false)
        }
        #expect(String(describing: error).contains("the text is UTF-16"))
    }
}
