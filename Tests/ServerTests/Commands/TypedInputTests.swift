// Lines as editors save them, and the commands' options as people type them.
import ArgumentParser
import Foundation
import StrataClient
import SuiteTraits
import TestSupport
import Testing

@testable import ServerCommands
@testable import ServerConfig

@Suite(.exclusive) struct TypedInputTests {
    private func lines(_ bytes: [UInt8], isRaw: Bool = false) async throws -> [[UInt8]] {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        let url = URL(fileURLWithPath: folder.path + "/lines")
        try Data(bytes).write(to: url)
        let file = try FileHandle(forReadingFrom: url)
        defer { try? file.close() }
        let input = StandardInput(descriptor: file.fileDescriptor, isRaw: isRaw)
        var lines: [[UInt8]] = []
        while let more = try await input.nextLines() { lines += more }
        return lines
    }

    @Test(arguments: ["a:1\nb:é\n", "a:1\r\nb:é\r\n", "\u{feff}a:1\nb:é", "\u{feff}a:1\r\nb:é"])
    func savedTextGivesTheSameLines(_ text: String) async throws {
        #expect(try await lines(Array(text.utf8)) == [Array("a:1".utf8), Array("b:é".utf8)])
        for saved in [SavedText.littleEndian, .bigEndian] {
            let error = await #expect(throws: CommandError.self) { try await lines(saved.bytes(text)) }
            #expect(error?.description.contains("the text is UTF-16") == true)
        }
    }

    @Test func rawLinesKeepTheirBytes() async throws {
        let received = try await lines([0xff, 0xfe, 1, 13, 10, 2], isRaw: true)
        #expect(received == [[0xff, 0xfe, 1, 13], [2]])
    }

    @Test func theLineEndIsNotPartOfTheLimit() async throws {
        let line = [UInt8](repeating: 120, count: StandardInput.lineBytesMax)
        let counts = try await lines(line + [13, 10]).map(\.count)
        #expect(counts == [line.count])
    }

    @Test func aSeparatorMayBeAnEscapedTab() {
        var separator = KeySeparator("\\t")
        #expect(separator.warning == nil)
        let missing = separator.find(in: Array("ada first".utf8))
        #expect(missing == nil && separator.warning?.contains("no line has the separator") == true)
        let tab = separator.find(in: Array("C:\\temp\tfirst".utf8))
        let literal = separator.find(in: Array("ada\\tfirst".utf8))
        #expect(tab == 7..<8)
        #expect(literal == 3..<5)
        #expect(separator.warning == nil)
    }

    @Test func optionsTakeUnitsAndAnyCase() throws {
        let produce = try ProduceCommand.parse([
            "--topic", "t", "--message", "m", "--count", "10k", "--acks", "Leader", "--partitioner", "round_robin",
            "--compression", "ZSTD",
        ])
        #expect(produce.count == 10_000)
        #expect(produce.acks == .leader && produce.partitioner == .roundRobin)
        #expect(produce.compression.compression == .zstd)
        #expect(try UsersCommand.Token.parse(["ada", "--seconds", "30d"]).seconds == 2_592_000)
        #expect(try UsersCommand.Token.parse(["ada", "--seconds", "30"]).seconds == 30)
        #expect(throws: (any Error).self) { try TopicsCommand.Create.parse(["t", "--partitions", "5G"]) }
    }

    @Test func secondsAreNotTakenForMillisecondsInSilence() {
        #expect(TimestampArgument(argument: "2026-01-01")?.milliseconds == 1_767_225_600_000)
        #expect(TimestampArgument(argument: "1767225600")?.milliseconds == 1_767_225_600)
        #expect(TimestampArgument(argument: "1767225600")?.warning?.contains("1970") == true)
        for text in ["0", "1767225600000", "1970-02-01"] { #expect(TimestampArgument(argument: text)?.warning == nil) }
    }

    @Test func theClusterGetsPlainSettings() throws {
        let typed = ["retention.ms=7d", "Retention.Bytes = 1GiB", "segment.ms=-1", "segment.bytes=", "flush=OS"]
        let settings = try TopicsCommand.SettingsOptions.parse(typed.flatMap { ["--set", $0] }).parsed()
        let expected = [
            "retention.ms": "604800000", "retention.bytes": "1073741824", "segment.ms": "-1", "segment.bytes": "",
            "flush": "os",
        ]
        #expect(settings == expected)
    }

    @Test func endpointsMayHaveSpacesAndSchemes() throws {
        let plain = try Endpoints(["http://localhost:8001, :8002", "7001"])
        #expect(plain.addresses.map(\.description) == ["localhost:8001", "127.0.0.1:8002", "127.0.0.1:7001"])
        #expect(!plain.asksForTLS)
        #expect(try Endpoints(["https://localhost:8001"]).asksForTLS)
        #expect(throws: CommandError.self) { try Endpoints([""]) }
        #expect(Endpoints.standard(":1", environment: ["STRATA_ENDPOINT": ":2"]) == ":2")
        #expect(Endpoints.standard(":1", environment: ["STRATA_ENDPOINT": ""]) == ":1")
    }
}
