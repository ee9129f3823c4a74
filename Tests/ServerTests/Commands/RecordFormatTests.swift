// The output formats of `Server consume`. A failed write is always reported.
import ArgumentParser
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

    @Test(arguments: [("text", "k\tv\nk\t\nk\t-\n-\tv\n"), ("hex", "6b\t76\n6b\t\n6b\t-\n-\t76\n")])
    func keysAndTombstonesAreShown(format: String, wanted: String) throws {
        let words = ["--topic", "t", "--key-separator", "\\t", "--null-marker", "-", "--format"]
        let command = try ConsumeCommand.parse(words + [format])
        let pairs: [([UInt8]?, [UInt8]?)] = [([0x6b], [0x76]), ([0x6b], []), ([0x6b], nil), (nil, [0x76])]
        var output: [UInt8] = []
        for (key, value) in pairs {
            let record = IncomingRecord(partition: 0, offset: 0, timestampMilliseconds: 0, key: key, value: value)
            command.format.write(record, of: "t", marks: command.marks, to: &output)
        }
        #expect(String(decoding: output, as: UTF8.self) == wanted)
        #expect(throws: (any Error).self) { try ConsumeCommand.parse(words + ["json"]) }
    }

    @Test func onlyTheNullMarkerIsSentAsNull() throws {
        let command = try ProduceCommand.parse(["--topic", "t", "--key", "k", "--null-marker", "-"])
        #expect(command.record([0x2d], separatedAt: nil) == OutgoingRecord(key: [0x6b], value: nil))
        #expect(command.record(Array("a=-".utf8), separatedAt: 1..<2) == OutgoingRecord(key: [0x61], value: nil))
        #expect(command.record([], separatedAt: nil).value == [])
        #expect(command.record([0x2d, 0x2d], separatedAt: nil).value == [0x2d, 0x2d])
        #expect(try ProduceCommand.parse(["--topic", "t"]).record([], separatedAt: nil).value == [])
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
