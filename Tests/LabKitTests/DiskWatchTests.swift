// The probe of the disk beside a run, and what its check says.
import Base
import Foundation
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

@Suite(.exclusive) struct DiskWatchTests {
    @Test func aSlowWriteNamesWhatTheDeviceDid() {
        func text(_ seconds: Double, written: UInt64?, discarded: UInt64? = 0) -> String {
            DiskWatch.text(
                p99Seconds: 0.002,
                DiskPoint(atSeconds: 1, slowestSeconds: seconds, writtenBytes: written, discardedBytes: discarded))
        }
        #expect(text(0.01, written: 50_000_000).hasSuffix(" ms"))
        #expect(text(0.3, written: 400_000).hasSuffix("0.4 MB and discarded 0.0 MB: the disk was slow, not busy"))
        #expect(text(0.3, written: 60_000_000).hasSuffix("the disk was busy"))
        #expect(text(0.3, written: 0, discarded: 256 << 20).hasSuffix("the disk was busy"))
        let unknown = text(0.3, written: nil)
        #expect(unknown.hasSuffix(" ms"))
    }

    /// Ten seconds in which the device writes 2 GB, with one sync of a second.
    @Test(
        arguments: [
            (200e6, 2e9, 0), (10e6, 2e9, 0.1), (200e6, 0.1e9, 0.1), (50e6, 2e9, 0.1),
        ] as [(Double, Double, Double)])
    func onlyTheRunsOwnWritesExcuseAStall(bytesInStall: Double, ownBytes: Double, share: Double) {
        var window = DiskWindow()
        window.add(DiskPoint(atSeconds: 1, slowestSeconds: 0.04, writtenBytes: UInt64(2e9 - bytesInStall)))
        window.add(DiskPoint(atSeconds: 2, slowestSeconds: 1, writtenBytes: UInt64(bytesInStall)))
        #expect(window.stalledShare(seconds: 10, ownBytes: ownBytes) == share)
    }

    @Test func dirtyPagesAndThoseUnderWayAreWaiting() {
        let text = "Cached:  900 kB\nDirty:     100 kB\nWriteback:    28 kB\nWritebackTmp:  7 kB\n"
        #expect(Writeback.waitingBytes(in: text) == 131_072 && Writeback.waitingBytes(in: "Dirty:") == 0)
    }

    @Test func theWaitForWritebackEndsWithItsTimeOrAnInterruption() {
        let disk = DispatchSemaphore(value: 0)
        let interrupted = Writeback.wait(seconds: 600, isInterrupted: { true }, for: { disk.wait() })
        let late = Writeback.wait(seconds: 0.02, isInterrupted: { false }, for: { disk.wait() })
        for _ in 0..<2 { disk.signal() }
        let done = Writeback.wait(seconds: 600, isInterrupted: { false }, for: {})
        #expect(!interrupted && !late && done)
    }

    @Test func itRecordsWritesAndLeavesNoFile() throws {
        let folder = NSTemporaryDirectory() + "/disk-watch-\(UUID().uuidString)"
        #expect(DiskWatch(folder: folder) == nil)
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var found: (points: [DiskPoint], text: String)?
        // On a busy machine the first write may come late.
        for seconds in [0.2, 2, 20] where found == nil {
            let watch = try #require(DiskWatch(folder: folder))
            MonotonicClock.sleep(seconds: seconds)
            found = watch.stop()
        }
        #expect(found?.points.first?.slowestSeconds ?? 0 > 0 && found?.text.contains("p99") == true)
        #expect(try FileManager.default.contentsOfDirectory(atPath: folder).isEmpty)
    }
}
