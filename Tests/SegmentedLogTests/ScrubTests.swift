// The scrub of a log reads every entry that it is asked for, beside a writer, and takes only damage for damage.
import FileIO
import SegmentedLog
import SimulatedIO
import SuiteTraits
import TestSupport
import Testing

@Suite(.shared) struct ScrubTests {
    private let files: SimulatedFileSystem = SimulatedFileSystem(seed: 1)

    private func filledLog() throws -> SegmentedLog {
        let log = try SegmentedLog.open(
            directory: "log", fileSystem: files, options: SegmentedLogTests.smallOptions())
        var model = LogModel()
        for seed in 0..<60 { try log.append(model.grow(frames: 1, seed: UInt64(seed)), durability: .power) }
        return log
    }

    private var segments: [String] { get throws { try files.list("log").filter { $0.hasSuffix(".log") } } }

    /// Runs a pass, and returns the bytes that it has checked.
    @discardableResult
    private static func scrub(_ log: SegmentedLog, through last: UInt64) throws(SegmentedLogError) -> Int {
        var (next, total): (UInt64, Int) = (1, 0)
        while next <= last {
            let step = try log.scrub(from: next, through: last, bytesMax: 500)
            (next, total) = (step.next, total + step.byteCount)
        }
        return total
    }

    @Test(arguments: [WriteDurability.power, .process], RealDisk.granted)
    func aGrowingLogIsWhole(durability: WriteDurability, disk: RealDisk) throws {
        try withTemporaryFolder(on: disk) { folder, fileSystem in
            var options = SegmentedLog.Options()
            (options.segmentBytes, options.indexIntervalBytes, options.reservesSegments) = (16 << 10, 500, true)
            let log = try SegmentedLog.open(directory: folder, fileSystem: fileSystem, options: options)
            var (model, written) = (LogModel(), 0)
            for seed in 0..<20 {
                let batch = model.grow(frames: 12, seed: UInt64(seed))
                try log.append(batch, durability: durability)
                written += batch.byteCount
                #expect(try Self.scrub(log, through: log.lastIndex) == written)
            }
        }
    }

    @Test(arguments: [false, true], [false, true]) func aLostOrAlteredSegmentIsDamage(isLost: Bool, isActive: Bool)
        throws
    {
        let log = try filledLog()
        let path = try "log/" + #require(isActive ? segments.last : segments.first)
        if isLost { try files.remove(path) } else { try files.damage(path, at: 60, mask: 1) }
        #expect(#expect(throws: SegmentedLogError.self) { try Self.scrub(log, through: 60) }?.isDamage == true)
    }

    @Test func aTruncatedLogIsNeitherWholeNorDamaged() throws {
        let log = try filledLog()
        try log.truncate(from: 50)
        #expect(#expect(throws: SegmentedLogError.self) { try Self.scrub(log, through: 60) }?.code == .outOfRange)
        #expect(try Self.scrub(log, through: 49) > 0)
    }

    @Test func trimmedEntriesAreNotMissed() throws {
        let log = try filledLog()
        try log.trim(before: 50)
        #expect(try Self.scrub(log, through: 20) == 0)
        #expect(try Self.scrub(log, through: 60) > 0)
    }

    @Test func aFailedCheckLeavesAnEmptyLogUsable() throws {
        let log = try SegmentedLog.open(directory: "log", fileSystem: files, options: SegmentedLogTests.smallOptions())
        files.failNext(operation: .open, reason: .tooManyOpenFiles)
        #expect(#expect(throws: SegmentedLogError.self) { try log.mendEmptySegment() }?.code == .disk)
        files.failNext(operation: .read, reason: .device)
        #expect(try log.mendEmptySegment() == nil)
        try files.damage("log/" + #require(try segments.last), at: 9, mask: 1)
        #expect(try log.mendEmptySegment() != nil)
        #expect(try log.mendEmptySegment() == nil)
    }

    @Test func theHardStateIsJudgedOnlyByItsBytes() throws {
        let state = try HardStateFile.open(path: "state", fileSystem: files)
        try state.settle(HardStateRecord(term: 3))
        files.failNext(operation: .read, reason: .device)
        #expect(try !state.findDamage())
        files.failNext(operation: .read, reason: .other)
        #expect(throws: SegmentedLogError.self) { try state.findDamage() }
        try files.damage("state", at: 17, mask: 1)
        #expect(try state.findDamage())
    }
}
