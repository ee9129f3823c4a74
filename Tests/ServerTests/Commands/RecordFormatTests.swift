// The output formats of `Server consume`. A failed write is always reported.
import Foundation
import StrataClient
import SuiteTraits
import Testing

@testable import ServerCommands
@testable import ServerConfig

@Suite(.shared) struct RecordFormatTests {
    private func line(_ format: RecordFormat, _ record: IncomingRecord) -> String {
        var output: [UInt8] = []
        format.write(record, of: "t", to: &output)
        return String(decoding: output, as: UTF8.self)
    }

    @Test func eachFormatIsOneLine() {
        let record = IncomingRecord(
            partition: 2, offset: 7, timestampMilliseconds: 9, key: [0xFF], value: Array("a\n\"b\"".utf8),
            headers: [RecordHeader("h", "v"), RecordHeader("none", nil)])
        #expect(line(.hex, record) == "610a226222\n")
        #expect(
            line(.json, record)
                == #"{"topic":"t","partition":2,"offset":7,"timestamp":9,"keyBase64":"/w==","value":"a\n\"b\"","#
                + #""headers":[{"name":"h","value":"v"},{"name":"none"}]}"# + "\n")
        let empty = IncomingRecord(
            partition: 0, offset: 0, timestampMilliseconds: 0, key: nil, value: nil, headers: [])
        #expect(line(.text, empty) == "\n")
        #expect(line(.json, empty) == #"{"topic":"t","partition":0,"offset":0,"timestamp":0}"# + "\n")
    }

    @Test func aFullDiskIsAFailure() throws {
        let full = try #require(FileHandle(forWritingAtPath: "/dev/full"))
        let output = OutputBuffer(descriptor: full.fileDescriptor)
        #expect(try output.append { $0 += [1] })
        let error = #expect(throws: CommandError.self) { try output.flush() }
        #expect(error?.description == "standard output can't be written: no space left on device")
        #expect(throws: CommandError.self) { try output.append { $0 += [1] } }
    }
}
