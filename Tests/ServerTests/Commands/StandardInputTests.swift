// Lines from a pipe: cut anywhere, with and without a last line feed, empty ones kept.
import Foundation
import SuiteTraits
import TestSupport
import Testing

@testable import ServerCommands
@testable import ServerConfig

@Suite(.exclusive) struct StandardInputTests {
    private func lines(_ chunks: [String]) async throws -> [String] {
        let pipe = Pipe()
        let reader = pipe.fileHandleForReading.fileDescriptor
        let input = StandardInput(descriptor: reader)
        let writer = pipe.fileHandleForWriting
        let writing = Task.detached {
            for chunk in chunks {
                try writer.write(contentsOf: Data(chunk.utf8))
                // The next chunk waits until this one is read, so that the cut stays.
                let isRead = try await until {
                    var poller = pollfd(fd: reader, events: Int16(POLLIN), revents: 0)
                    return poll(&poller, 1, 0) == 0
                }
                guard isRead else { break }
            }
            try writer.close()
        }
        var lines: [String] = []
        while let batch = try await input.nextLines() { lines += batch.map { String(decoding: $0, as: UTF8.self) } }
        try await writing.value
        try pipe.fileHandleForReading.close()
        return lines
    }

    @Test(arguments: [
        ([], []),
        (["a\nb\n"], ["a", "b"]),
        (["a\nb"], ["a", "b"]),
        (["\n\na\n"], ["", "", "a"]),
        (["a", "b\nc", "\n", "\nd"], ["ab", "c", "", "d"]),
    ])
    func cutAnywhere(_ chunks: [String], _ expected: [String]) async throws {
        let received = try await lines(chunks)
        #expect(received == expected)
    }

    @Test func aLineThatIsTooLongIsRefused() async {
        await #expect(throws: CommandError.self) {
            _ = try await lines([String(repeating: "x", count: StandardInput.lineBytesMax + 1)])
        }
    }
}
