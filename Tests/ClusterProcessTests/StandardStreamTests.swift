// Standard streams that are full, closed or without a reader. A node keeps running if its log fails. A command fails if
// it can't write its answer.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct StandardStreamTests {
        /// Starts a node from a shell and returns the targets of its descriptors 0 to 2.
        private func serves(_ options: String, streams: String) throws -> [String] {
            let folder = try TemporaryFolder()
            let ports = try (0..<3).map { _ in try freePort() }
            let server = try Program.startShell(
                "exec Server --address :\(ports[0]) --http :\(ports[1]) --resp :\(ports[2]) \(options) \(streams)",
                folder: folder.path, name: "server")
            try eventually("the node serves with \(streams)") {
                try #require(server.isRunning, "\(options) \(streams) ended the node")
                return try Program.shell("curl -sf localhost:\(ports[1])/healthz", folder: folder.path).status == 0
            }
            let opened = (0...2).map { number in
                let path = "/proc/\(server.identifier)/fd/\(number)"
                return (try? FileManager.default.destinationOfSymbolicLink(atPath: path)) ?? "nothing"
            }
            server.signal(SIGTERM)
            #expect(try server.wait().status == 0)
            return opened
        }

        /// The disk that holds the log is full, or the program that reads it has ended.
        @Test(arguments: ["text", "json"])
        func aLogThatCannotBeWrittenEndsNoNode(format: String) throws {
            _ = try serves("--log-format \(format)", streams: "2>/dev/full")
            _ = try serves("--log-format \(format)", streams: "2> >(exec true)")
        }

        /// Output to a closed stream must never reach a file or socket that reused its descriptor.
        @Test func closedStreamsAreNobodysPlace() throws {
            let opened = try serves("", streams: "<&- >&- 2>&-")
            #expect(opened == ["/dev/null", "/dev/null", "/dev/null"])
        }

        @Test func aFailureNeedsNobodyWhoReadsIt() throws {
            let folder = try TemporaryFolder()
            for streams in ["2>/dev/full", "2>&-"] {
                let line = "Server topics --list --endpoint :\(try freePort()) \(streams)"
                #expect(try Program.shell(line, folder: folder.path).status == 1, "\(line)")
            }
        }

        @Test(arguments: ["help", "--help", "produce --help", "--version", "config reference"])
        func anAnswerThatCannotBeWrittenIsAFailure(command: String) throws {
            let folder = try TemporaryFolder()
            #expect(try Program.shell("Server \(command)", folder: folder.path).output.count > 10)
            for stream in ["/dev/full", "&-"] {
                let result = try Program.shell("Server \(command) >\(stream)", folder: folder.path)
                #expect(result.status == 1 && result.errors.contains("standard output"), "\(stream): \(result)")
            }
            let gone = try Program.shell("Server \(command) | true; exit ${PIPESTATUS[0]}", folder: folder.path)
            #expect(gone.status == 0 && gone.errors.isEmpty, "\(gone)")
        }
    }
}
