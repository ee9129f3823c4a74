// Tests closing a segment before it is full. The log must survive a power cut at any step, and the closed segment can
// be deleted.
import FileIO
import SegmentedLog
import SimulatedIO
import SuiteTraits
import Testing

@Suite(.shared) struct BegunSegmentTests {
    private static func frames(_ indexes: ClosedRange<UInt64>) -> FrameBatch {
        var frames = FrameBatch()
        for index in indexes {
            frames.append(
                kind: .records, index: index, term: 1, baseOffset: index - 1, recordCount: 1, payload: [UInt8(index)])
        }
        return frames
    }

    @Test func itsFileCanBeDeleted() throws {
        let log = try SegmentedLog.open(directory: "log", fileSystem: SimulatedFileSystem(seed: 1))
        #expect(try !log.beginSegment(), "there is no record")
        try log.append(Self.frames(1...3), durability: .process)
        #expect(try log.beginSegment())
        #expect(log.durableIndex == 3)
        #expect(try !log.beginSegment(), "the new one is empty")
        #expect(log.extents.map(\.endOffset) == [3, 3])
        try log.trim(before: 4)
        #expect(log.firstOffset == 3)
        try log.append(Self.frames(4...4), durability: .power)
        #expect(try log.readOffsets(from: 3, belowOffset: 4, maxBytes: 100).payload(0) == [4])
    }

    @Test(arguments: 0..<40 as Range<UInt64>)
    func nothingIsLostWithThePower(seed: UInt64) throws {
        let fileSystem = SimulatedFileSystem(seed: seed)
        var log = try SegmentedLog.open(directory: "log", fileSystem: fileSystem)
        try log.append(Self.frames(1...3), durability: .power)
        fileSystem.cutPower(afterChanges: Int(seed % 8))
        _ = try? log.beginSegment()
        fileSystem.crash()
        log = try SegmentedLog.open(directory: "log", fileSystem: fileSystem)
        #expect(log.lastIndex == 3)
        try log.append(Self.frames(4...5), durability: .power)
        #expect(try log.readOffsets(from: 0, belowOffset: 5, maxBytes: 1 << 20).headers.isEmpty == false)
        #expect(log.extents.last?.endOffset == 5)
    }
}
