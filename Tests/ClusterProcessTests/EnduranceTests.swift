// LoadGen runs that check capacity and resource use: a steady load on topics with short retention, and dozens of
// partitions whose nodes are killed. The first takes five minutes, or `STRATA_SOAK_SECONDS`.
import Foundation
import TestSupport
import Testing

extension ProcessTests {
    @Suite struct EnduranceTests {
        private static let soakSeconds =
            ProcessInfo.processInfo.environment["STRATA_SOAK_SECONDS"].flatMap { Double($0) } ?? 300

        @Test func memoryFilesAndDiskStayFlatWhileRecordsComeAndGo() throws {
            let folder = try TemporaryFolder()
            let result = try Program.shell(
                "LoadGen soak --duration \(Self.soakSeconds) --no-write --debug-ok 2>&1", folder: folder.path,
                seconds: Self.soakSeconds + 90)
            #expect(result.status == 0, "\(result.output)")
            #expect(result.output.contains("soak_disk_flat"), "\(result.output)")
            #expect(!result.output.contains("FAILED"), "\(result.output)")
        }

        @Test func partitionsFindLeadersAfterAKillAndARestart() throws {
            let folder = try TemporaryFolder()
            let result = try Program.shell(
                "LoadGen partitions --partitions 60 --duration 0.5 --no-write --debug-ok 2>&1", folder: folder.path,
                seconds: 120)
            #expect(result.status == 0, "\(result.output)")
            #expect(result.output.contains("60 partitions took a record each"), "\(result.output)")
        }
    }
}
