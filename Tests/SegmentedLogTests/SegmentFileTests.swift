// A file whose newest bytes wait in memory reads like one that has them, and only a few wait.
import Base
import FileIO
import SimulatedIO
import SuiteTraits
import Testing

@testable import SegmentedLog

@Suite(.shared) struct SegmentFileTests {
    @Test(arguments: 1...5 as ClosedRange<UInt64>) func itReadsWhatWasAppended(seed: UInt64) throws {
        var random = SeededRandom(seed: seed, stream: 0)
        let plain = try SimulatedFileSystem(seed: seed).open("segment", .create)
        let file = SegmentFile(plain, stem: "a")
        var model: [UInt8] = []
        for round in 0..<300 {
            let count = 1 + random.below(random.chance(5, in: 100) ? 20_000 : 600)
            let (marker, end) = (round % 3 == 0 ? [UInt8(round % 251)] : [], UInt64(model.count))
            let frames = [UInt8](repeating: UInt8(round % 241), count: count)
            if random.chance(5, in: 100) {
                try file.write(bytes: marker + frames, at: end)
            } else {
                try file.writeBehind(SyncMarkers(marker), frames, at: end)
            }
            model += marker + frames
            let (start, wanted) = (max(0, model.count - random.below(30_000)), random.below(30_000))
            #expect(try file.read(count: wanted, at: UInt64(start)) == Array(model[start...].prefix(wanted)))
            #expect(model.count - Int(try plain.size()) < SegmentFile.waitingBytesMax)
        }
        try file.sync()
        #expect(try plain.read(count: model.count + 1, at: 0) == model)
    }

    @Test func aFailedWriteIsRepeatedBeforeTheNextSync() throws {
        let disk = SimulatedFileSystem(seed: 1)
        let plain = try disk.open("segment", .create)
        let file = SegmentFile(plain, stem: "a")
        try file.writeBehind(SyncMarkers([1]), [2, 3], at: 0)
        disk.failNext(operation: .write, reason: .device, pathSuffix: "segment")
        #expect(throws: FileIOError.self) { try file.sync() }
        #expect(try file.read(count: 9, at: 0) == [1, 2, 3])
        try file.sync()
        #expect(try plain.read(count: 9, at: 0) == [1, 2, 3])
    }
}
