// The soak: a steady load on topics with short retention must not make memory, files or disk use grow. It takes five
// minutes, or `STRATA_SOAK_SECONDS`.
import Foundation
import SuiteTraits
import TestSupport
import Testing

@Suite(.exclusive(minutes: 60)) struct EnduranceTests {
    private static let soakSeconds =
        ProcessInfo.processInfo.environment["STRATA_SOAK_SECONDS"].flatMap { Double($0) } ?? 300

    @Test func memoryFilesAndDiskStayFlatWhileRecordsComeAndGo() throws {
        let folder = try TemporaryFolder()
        let result = try Program.shell(
            "LoadGen soak --duration \(Self.soakSeconds) --no-write --debug-ok 2>&1", folder: folder.path,
            seconds: Self.soakSeconds + 2 * waitSecondsMax)
        #expect(result.status == 0, "\(result.output)")
        #expect(result.output.contains("soak_disk_flat"), "\(result.output)")
        #expect(!result.output.contains("FAILED"), "\(result.output)")
    }
}
