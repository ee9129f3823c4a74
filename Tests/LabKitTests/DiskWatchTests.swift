// The probe of the disk beside a run, and what its check says.
import Base
import Foundation
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

@Suite(.exclusive) struct DiskWatchTests {
    @Test func aSlowWriteNamesWhatTheDeviceDid() {
        func check(_ seconds: Double, written: UInt64?, discarded: UInt64? = 0) -> Check {
            DiskWatch.check(
                p99Seconds: 0.002,
                DiskPoint(atSeconds: 1, slowestSeconds: seconds, writtenBytes: written, discardedBytes: discarded))
        }
        #expect(check(0.01, written: 50_000_000).passed)
        #expect(check(0.3, written: 400_000).detail.hasSuffix("0.4 MB and discarded 0.0 MB: it was slow by itself"))
        #expect(check(0.3, written: 60_000_000).detail.hasSuffix("it was busy"))
        #expect(check(0.3, written: 0, discarded: 256 << 20).detail.hasSuffix("it was busy"))
        let unknown = check(0.3, written: nil)
        #expect(!unknown.passed && !unknown.voidsRun && unknown.detail.hasSuffix(" ms"))
    }

    @Test func itRecordsWritesAndLeavesNoFile() throws {
        let folder = NSTemporaryDirectory() + "/disk-watch-\(UUID().uuidString)"
        #expect(DiskWatch(folder: folder) == nil)
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var found: (points: [DiskPoint], check: Check)?
        // On a busy machine the first write may come late.
        for seconds in [0.2, 2, 20] where found == nil {
            let watch = try #require(DiskWatch(folder: folder))
            MonotonicClock.sleep(seconds: seconds)
            found = watch.stop()
        }
        #expect(found?.points.first?.slowestSeconds ?? 0 > 0 && found?.check.check == "steady_disk")
        #expect(try FileManager.default.contentsOfDirectory(atPath: folder).isEmpty)
    }
}
