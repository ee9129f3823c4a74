// The end of a damaged log is never taken for lower than it was.
import FileIO
import SegmentedLog
import SimulatedIO
import SuiteTraits
import Testing

@Suite(.shared) struct LostLogTests {
    private static let segment = "log/00000000000000000000.log"
    private let disk = SimulatedFileSystem(seed: 1)

    /// Writes five entries, the last two in term 2, and returns where their bytes end.
    private func write(isSealed: Bool) throws -> UInt64 {
        let log = try SegmentedLog.open(directory: "log", fileSystem: disk)
        for index in 1...5 as ClosedRange<UInt64> {
            var frames = FrameBatch()
            frames.append(
                kind: .records, index: index, term: index > 3 ? 2 : 1, baseOffset: index - 1, recordCount: 1,
                payload: [7, 7, 7])
            try log.append(frames, durability: .power)
        }
        if isSealed { _ = try log.markEnd() }
        return UInt64(try #require(try disk.readFile(Self.segment)?.lastIndex { $0 != 0 }) + 1)
    }

    private func end(floor: LogFloor = .none) -> LogFloor? {
        LostLog.findEnd(in: "log", floor: floor, fileSystem: disk)
    }

    @Test(arguments: [false, true]) func aBadBitLeavesTheEndKnownOrUnknown(isSealed: Bool) throws {
        let size = try write(isSealed: isSealed)
        var unknownCount = 0
        for position in 0..<size {
            try disk.damage(Self.segment, at: position, mask: 4)
            if let end = end() {
                #expect(end == LogFloor(index: 5, term: 2), "byte \(position)")
            } else {
                unknownCount += 1
            }
            try disk.damage(Self.segment, at: position, mask: 4)
        }
        // Only the last header is needed.
        #expect((1...FrameHeader.byteCount).contains(unknownCount))
    }

    @Test func theEndOfALogThatWasCutIsUnknown() throws {
        let size = try write(isSealed: false)
        #expect(end(floor: LogFloor(index: 5, term: 2)) != nil)
        #expect(end(floor: LogFloor(index: 6, term: 2)) == nil && end(floor: LogFloor(index: 5, term: 3)) == nil)
        try disk.open(Self.segment, .readWrite).truncate(to: size - 1)
        #expect(end() == nil)
        try disk.remove(Self.segment)
        #expect(end() == nil)
    }

    @Test func theFileSurvivesAPowerCutAndIsIgnoredIfDamaged() throws {
        _ = try write(isSealed: true)
        try LostLog.store(LogFloor(index: 0x0102, term: 3), in: "log", fileSystem: disk)
        disk.crash()
        let head: [UInt8] = Array("SLL1".utf8) + [2, 1, 0, 0, 0, 0, 0, 0] + [3, 0, 0, 0, 0, 0, 0, 0]
        #expect(try disk.readFile("log/lost")?.dropLast(4) == head[...])
        #expect(try LostLog.load(from: "log", fileSystem: disk) == LogFloor(index: 0x0102, term: 3))
        try disk.damage("log/lost", at: 5, mask: 1)
        #expect(try LostLog.load(from: "log", fileSystem: disk) == nil)
        try LostLog.store(nil, in: "log", fileSystem: disk)
        #expect(try !disk.exists("log/lost"))
    }
}
