// A segment that a trim could not delete must never stay in front of a hole.
import FileIO
import SegmentedLog
import SimulatedIO
import SuiteTraits
import Testing

@Suite(.shared) struct FailedTrimTests {
    @Test(arguments: [false, true]) func theNextRemovalLeavesNoHole(resets: Bool) throws {
        let files = SimulatedFileSystem(seed: 1)
        let options = SegmentedLogTests.smallOptions()
        let log = try SegmentedLog.open(directory: "log", fileSystem: files, options: options)
        var model = LogModel()
        for seed in 0..<60 { try log.append(model.grow(frames: 1, seed: UInt64(seed)), durability: .power) }
        files.failNext(operation: .remove, reason: .noSpace, pathSuffix: ".log")
        #expect(throws: SegmentedLogError.self) { try log.trim(before: 50) }
        if resets { try log.reset(to: 500, term: 9, nextOffset: 7000) } else { try log.trim(before: 50) }
        let again = try SegmentedLog.open(directory: "log", fileSystem: files, options: options)
        #expect(again.firstIndex == log.firstIndex && again.lastIndex == log.lastIndex)
    }

    @Test func oneFailedReadDoesNotFailATruncation() throws {
        let files = SimulatedFileSystem(seed: 1)
        let log = try SegmentedLog.open(directory: "log", fileSystem: files, options: SegmentedLogTests.smallOptions())
        var model = LogModel()
        try log.append(model.grow(frames: 5, seed: 1), durability: .power)
        files.failNext(operation: .read, reason: .device)
        try log.truncate(from: 3)
        model.truncate(from: 3)
        try model.check(log)
    }

    @Test func aResetOnAFullDiskPoisonsTheLog() throws {
        let files = SimulatedFileSystem(seed: 1)
        let options = SegmentedLogTests.smallOptions()
        let log = try SegmentedLog.open(directory: "log", fileSystem: files, options: options)
        var model = LogModel()
        try log.append(model.grow(frames: 1, seed: 1), durability: .power)
        files.failNext(operation: .write, reason: .noSpace, pathSuffix: ".log")
        let failure = #expect(throws: SegmentedLogError.self) { try log.reset(to: 500, term: 9, nextOffset: 7000) }
        #expect(failure?.isRepeatable == false)
        // This entry would go to a deleted file.
        let batch = model.grow(frames: 1, seed: 2)
        let refusal = #expect(throws: SegmentedLogError.self) { try log.append(batch, durability: .power) }
        #expect(refusal?.code == .poisoned)
        let again = try SegmentedLog.open(directory: "log", fileSystem: files, options: options)
        try again.reset(to: 500, term: 9, nextOffset: 7000)
        #expect(again.lastIndex == 500)
    }
}
