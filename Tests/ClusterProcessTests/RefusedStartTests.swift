// A node that can't start says why in one sentence, and leaves nothing behind.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct RefusedStartTests {
        private func refused(_ options: String, data: String, in folder: TemporaryFolder, says words: String) throws {
            let result = try Program.shell(
                "Server --address :0 --http :0 --resp :0 --data \(data) \(options)", folder: folder.path)
            #expect(result.status == 1 && result.errors.contains(words), "\(options): \(result.errors)")
            #expect(result.errors.split(separator: "\n").count == 1, "\(result.errors)")
            #expect(!FileManager.default.fileExists(atPath: "\(folder.path)/\(data)"), "nothing is made")
        }

        @Test func aTraceFileThatCannotBeWritten() throws {
            try refused(
                "--trace-file /nowhere/traces.jsonl", data: "data", in: TemporaryFolder(),
                says: "--trace-file /nowhere")
        }

        @Test(.enabled(if: SurvivalTests.mayMount)) func aVolumeThatIsFullAtTheStart() throws {
            let folder = try TemporaryFolder()
            let fill = "mount -t tmpfs -o size=1m tmpfs full && ! dd if=/dev/zero of=full/other 2>/dev/null"
            try #require(try Program.shell("mkdir full && \(fill)", folder: folder.path).status == 0)
            defer { _ = try? Program.shell("umount full", folder: folder.path) }
            try refused("", data: "full/data", in: folder, says: "its disk is full; free some space")
        }
    }
}
