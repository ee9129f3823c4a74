// Reads of several logs that begin with one I/O batch return what single reads return.
import FileIO
import SegmentedLog
import SimulatedIO
import SuiteTraits
import Testing

@Suite(.shared) struct ReadTogetherTests {
    private func logs(_ disk: HookedFileSystem) throws -> [(log: SegmentedLog, model: LogModel)] {
        try (0..<5).map { number in
            let log = try SegmentedLog.open(
                directory: "\(number)", fileSystem: disk, options: SegmentedLogTests.smallOptions())
            var model = LogModel()
            for round in 0..<10 {
                try log.append(model.grow(frames: 3, seed: UInt64(number * 10 + round)), durability: .power)
            }
            return (log, model)
        }
    }

    @Test(arguments: [0, 300, 100_000]) func windowsChangeNoResult(maxBytes: Int) throws {
        let base = SimulatedFileSystem(seed: 1)
        let logs = try logs(HookedFileSystem(base, batchesGain: true))
        for offset in stride(from: 0 as UInt64, to: 50, by: 7) {
            let reads = logs.map { SegmentedLog.OffsetRead($0.log, from: offset, maxBytes: maxBytes) }
            for ((log, _), window) in zip(logs, SegmentedLog.windows(for: reads, bytesMax: 1 << 20)) {
                let alone = try log.readOffsets(from: offset, belowOffset: .max, maxBytes: maxBytes)
                let before = base.counters.reads
                let together = try log.readOffsets(from: offset, belowOffset: .max, maxBytes: maxBytes, window: window)
                #expect(!alone.isEmpty && FrameBatch(together).bytes == alone.bytes && base.counters.reads == before)
            }
        }
    }

    @Test(arguments: [0, 500_000, 790_000, 1_000_000, 1_300_000])
    func noLargeFrameIsReadInVain(maxBytes: Int) throws {
        let disk = SimulatedFileSystem(seed: 1)
        let log = try SegmentedLog.open(directory: "log", fileSystem: disk, options: SegmentedLog.Options())
        for index in 1...6 as ClosedRange<UInt64> {
            var batch = FrameBatch()
            batch.append(
                kind: .records, index: index, term: 1, baseOffset: index - 1, recordCount: 1,
                payload: [UInt8](repeating: UInt8(index), count: 400_000))
            try log.append(batch, durability: .power)
        }
        let before = disk.counters.bytesRead
        let found = try log.readOffsets(from: 1, belowOffset: .max, maxBytes: maxBytes)
        #expect(found.firstIndex == 2 && found.count == max(1, maxBytes / 400_000))
        #expect(disk.counters.bytesRead - before < found.byteCount + 40_000)
    }

    @Test func aWindowIsVoidInAnotherLogOfTheSameFolder() throws {
        let disk = HookedFileSystem(SimulatedFileSystem(seed: 1))
        let window = SegmentedLog.windows(for: [.init(try logs(disk)[0].log, from: 0, maxBytes: 500)], bytesMax: 1000)
        try disk.removeTree("0")
        let log = try SegmentedLog.open(directory: "0", fileSystem: disk, options: SegmentedLogTests.smallOptions())
        var model = LogModel()
        try log.append(model.grow(frames: 4, seed: 99), durability: .power)
        let found = FrameBatch(try log.readOffsets(from: 0, belowOffset: .max, maxBytes: 500, window: window[0]))
        #expect(try window[0] != nil && found.bytes == log.readOffsets(from: 0, belowOffset: .max, maxBytes: 500).bytes)
    }

    @Test func aWindowIsVoidAfterATruncation() throws {
        let logs = try logs(HookedFileSystem(SimulatedFileSystem(seed: 1), batchesGain: true))
        let reads = logs.map { SegmentedLog.OffsetRead($0.log, from: 0, maxBytes: 500) }
        let windows = SegmentedLog.windows(for: reads, bytesMax: 1000)
        #expect(windows.map { $0 != nil } == [true, true, false, false, false])
        var (log, model) = logs[0]
        model.truncate(from: 1)
        try log.truncate(from: 1)
        try log.append(model.grow(frames: 4, seed: 99), durability: .power)
        let found = FrameBatch(try log.readOffsets(from: 0, belowOffset: .max, maxBytes: 500, window: windows[0]))
        #expect(try found.bytes == log.readOffsets(from: 0, belowOffset: .max, maxBytes: 500).bytes)
        #expect(found.headers.allSatisfy { $0.term > logs[0].model.term })
    }
}
