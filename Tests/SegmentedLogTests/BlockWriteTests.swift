// Large appends and reads that bypass the page cache: they store and find the same frames as any other, and a torn
// write of a block leaves the acknowledged frames in that block whole.
import Base
import FileIO
import SegmentedLog
import SimulatedIO
import SuiteTraits
import TestSupport
import Testing

@Suite(.shared) struct BlockWriteTests {
    /// Some logs, with the payloads that each has acknowledged.
    private struct Logs {
        var logs: [SegmentedLog] = []
        var acknowledged: [[[UInt8]]]
        var random: SeededRandom
        let folder: String
        let files: any FileSystem

        init(_ count: Int, in folder: String, on files: any FileSystem, seed: UInt64) throws {
            (acknowledged, random) = (Array(repeating: [], count: count), SeededRandom(seed: seed))
            (self.folder, self.files) = (folder, files)
            try open()
        }

        mutating func open() throws {
            var options = SegmentedLog.Options()
            options.segmentBytes = 600_000
            logs = try acknowledged.indices.map {
                try SegmentedLog.open(directory: "\(folder)\($0)", fileSystem: files, options: options)
            }
            for log in logs { log.limitCache(toBytes: 0) }
        }

        /// Appends a small or a large frame to each log, and sometimes seals one first. Returns false after a failure.
        mutating func append() -> Bool {
            if random.chance(1, in: 4) {
                _ = try? logs[random.below(logs.count)].markEnd(durability: random.chance(1, in: 2) ? .power : .process)
            }
            let payloads = logs.map { _ in
                let count = random.below(9000) + (random.chance(2, in: 3) ? SegmentedLog.directBytes.lowerBound : 1)
                return [UInt8](repeating: UInt8(1 + random.below(255)), count: count)
            }
            var appends = zip(logs, payloads).map { log, payload in
                var batch = FrameBatch()
                batch.append(
                    kind: .records, index: log.lastIndex + 1, term: 1, baseOffset: log.nextOffset, recordCount: 1,
                    payload: payload)
                return LogAppend(log, batch, durability: .power)
            }
            SegmentedLog.append(together: &appends)
            for place in appends.indices where appends[place].failure == nil {
                acknowledged[place].append(payloads[place])
            }
            return appends.allSatisfy { $0.failure == nil }
        }

        /// Reads as a consumer does.
        func stored() throws -> [[[UInt8]]] {
            try logs.map { log in
                var payloads: [[UInt8]] = []
                while payloads.count < log.nextOffset {
                    let offset = UInt64(payloads.count)
                    let window = SegmentedLog.windows(
                        for: [.init(log, from: offset, maxBytes: 250_000)], bytesMax: .max)
                    let frames = try log.readOffsets(
                        from: offset, belowOffset: .max, maxBytes: 250_000, window: window[0])
                    try #require(frames.first?.header.baseOffset == offset)
                    payloads += frames.map { Array($0.payload) }
                }
                return payloads
            }
        }
    }

    @Test(arguments: RealDisk.granted, [1, 3]) func aRealDiskReturnsWhatWasWritten(disk: RealDisk, count: Int) throws {
        try withTemporaryFolder(on: disk) { folder, files in
            var logs = try Logs(count, in: folder, on: files, seed: 5)
            for round in 0..<30 {
                let isWritten = logs.append()
                try #require(isWritten)
                guard round == 15 else { continue }
                try logs.logs[0].truncate(from: 14)
                logs.acknowledged[0].removeLast(3)
            }
            #expect(try logs.stored() == logs.acknowledged)
            try logs.open()
            #expect(try logs.stored() == logs.acknowledged && logs.logs.allSatisfy { $0.recovery.tornTail == nil })
        }
    }

    @Test(arguments: [1, 3]) func aTornBlockKeepsItsAcknowledgedFrames(count: Int) throws {
        var torn = 0
        for seed in 0..<60 as Range<UInt64> {
            let disk = SimulatedFileSystem(seed: seed)
            var logs = try Logs(count, in: "log", on: disk, seed: seed)
            disk.cutPower(afterChanges: 2 + Int(seed % 30))
            while logs.append() {}
            disk.crash()
            try logs.open()
            for (stored, acknowledged) in zip(try logs.stored(), logs.acknowledged) {
                #expect(stored.starts(with: acknowledged) && stored.count <= acknowledged.count + 1, "seed \(seed)")
            }
            torn += logs.logs.count { $0.recovery.tornTail?.byteCount ?? 0 > 20_000 }
        }
        #expect(torn >= 3, "the disk has torn large writes")
    }

    @Test(arguments: [1, 3], [HookedFileSystem.DirectIO.absent, .refused])
    func aFileSystemWithoutDirectIOKeepsWorking(count: Int, directIO: HookedFileSystem.DirectIO) throws {
        let disk = SimulatedFileSystem(seed: 3)
        var logs = try Logs(count, in: "log", on: HookedFileSystem(disk, directIO: directIO), seed: 3)
        for _ in 0..<12 {
            let isWritten = logs.append()
            try #require(isWritten)
        }
        disk.crash()
        try logs.open()
        #expect(try logs.stored() == logs.acknowledged)
    }

    /// The sizes end around a block, around a chunk of memory, and beyond all chunks that are kept.
    @Test(arguments: RealDisk.granted) func everySizeKeepsItsBytes(disk: RealDisk) throws {
        try withTemporaryFolder(on: disk) { folder, files in
            let log = try SegmentedLog.open(directory: folder, fileSystem: files)
            log.limitCache(toBytes: 0)
            var random = SeededRandom(seed: 1)
            let noise = (0..<4099).map { _ in UInt8(random.below(256)) }
            // With its marker and its header, the first frame ends with a chunk.
            let sizes = [(256 << 10) - 96, 256 << 10, (128 << 10) - 97, (128 << 10) - 95, 700_000, (8 << 20) - 48]
            let payloads = sizes.map { Array(Array(repeatElement(noise, count: $0 / 4099 + 1).joined())[..<$0]) }
            for payload in payloads {
                var batch = FrameBatch()
                batch.append(
                    kind: .records, index: log.lastIndex + 1, term: 1, baseOffset: log.nextOffset, recordCount: 1,
                    payload: payload)
                try log.append(batch, durability: .power)
            }
            let again = try SegmentedLog.open(directory: folder, fileSystem: files)
            let isEqual = try LogModel.readAll(again, maxBytes: .max).map(\.payload) == payloads
            #expect(isEqual && again.recovery.tornTail == nil)
        }
    }

    @Test func aDamagedFrameInADirectWindowIsNotReturned() throws {
        let disk = SimulatedFileSystem(seed: 1)
        var logs = try Logs(1, in: "log", on: disk, seed: 1)
        for _ in 0..<6 { _ = logs.append() }
        try disk.damage("log0/00000000000000000000.log", at: 100_000, mask: 1)
        let error = #expect(throws: SegmentedLogError.self) { try logs.stored() }
        #expect(error?.code == .corruption)
    }
}
