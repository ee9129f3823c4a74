// A durable write covers only its own sectors, so a sync marker before it may still be unsynced. A power cut must not
// lose the durable batches that follow such a marker.
import FileIO
import SimulatedIO
import SuiteTraits
import Testing

@testable import SegmentedLog

@Suite(.shared) struct UnsyncedMarkerTests {
    private static func batch(_ index: UInt64) -> FrameBatch {
        var batch = FrameBatch()
        batch.append(
            kind: .command, index: index, term: 1, baseOffset: 0, recordCount: 0,
            payload: [UInt8](repeating: 7, count: 1 + Int(index) * 37 % 300))
        return batch
    }

    @Test(arguments: [false, true]) func whatWasDurableIsThereAfterAPowerCut(reservesSegments: Bool) throws {
        for seed in UInt64(1)...40 {
            let disk = SimulatedFileSystem(seed: seed)
            var options = SegmentedLog.Options()
            options.naming = .index
            options.reservesSegments = reservesSegments
            options.segmentBytes = 1 << 20
            let log = try SegmentedLog.open(directory: "log", fileSystem: disk, options: options)
            let last = 10 + seed
            for index in 1...last {
                try log.append(Self.batch(index), durability: .power)
                try log.markEnd(durability: .process)
            }
            disk.crash()
            let opened = try SegmentedLog.open(directory: "log", fileSystem: disk, options: options)
            #expect(opened.lastIndex == last, "seed \(seed)")
        }
    }
}
