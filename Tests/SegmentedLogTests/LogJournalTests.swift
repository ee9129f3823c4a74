// Many logs whose entries are durable in a journal. Whenever the power fails, each log holds what it would hold had it
// synced itself, and a journal that lost something says so.
import Base
import CEngine
import FileIO
import SimulatedIO
import SuiteTraits
import Synchronization
import Testing

@testable import SegmentedLog

@Suite(.shared) struct LogJournalTests {
    private static let path = "data/node/journal"

    /// A data folder with logs, their models, and a journal whose background work waits until the test runs it.
    final class Folder {
        final class Later: Sendable {
            let work = Mutex<[@Sendable () -> Void]>([])
        }

        let disk: SimulatedFileSystem
        var random: SeededRandom
        var models: [LogModel]
        var logs: [SegmentedLog] = []
        var journal: LogJournal!
        private var later = Later()
        private var timers = Later()

        init(seed: UInt64, logs count: Int) throws {
            disk = SimulatedFileSystem(seed: seed)
            random = SeededRandom(seed: seed, stream: 5)
            models = Array(repeating: LogModel(), count: count)
            for path in ["data", "data/node", "data/node/raft"] {
                try disk.createDirectory(path)
                try disk.syncDirectory(disk.directory(of: path))
            }
        }

        /// Does what a node does when it starts, and asks for the journal's file.
        func start(isAllowed: Bool = true, fileBytes: Int = 64 * 1024, pause: @escaping @Sendable () -> Void = {})
            throws
        {
            try LogJournal.settle(directory: "data", fileSystem: disk)
            (later, timers) = (Later(), Later())
            var options = LogJournal.Options()
            (options.fileBytes, options.pause) = (fileBytes, { _ in pause() })
            options.schedule = { [timers] _, body in timers.work.withLock { $0.append(body) } }
            journal = LogJournal(
                directory: "data", id: random.next(), fileSystem: disk, options: options, isAllowed: { isAllowed },
                background: { [later] work in later.work.withLock { $0.append(work) } })
            logs = try models.indices.map(open)
            journal.noteMissedSavings(options.savingsBeforeCreation)
        }

        func open(_ number: Int) throws -> SegmentedLog {
            var options = SegmentedLogTests.smallOptions()
            (options.segmentBytes, options.fillsAhead) = (number % 2 == 0 ? 1000 : 20_000, number % 4 < 2)
            return try SegmentedLog.open(
                directory: "data/\(number)", fileSystem: disk, options: options, floor: nil, journal: journal)
        }

        func runBackground() {
            while let work = later.work.withLock({ $0.popLast() }) { work() }
        }

        /// Returns how many timers were running.
        @discardableResult
        func fireTimers() -> Int {
            let due = timers.work.withLock { exchange(&$0, with: []) }
            for body in due { body() }
            return due.count
        }

        @discardableResult
        func append(to numbers: [Int]? = nil, durability: WriteDurability = .power) -> [LogAppend] {
            var appends = (numbers ?? Array(logs.indices)).map { number in
                let batch = models[number].grow(frames: 1 + random.below(3), seed: random.next())
                return LogAppend(logs[number], batch, durability: durability)
            }
            SegmentedLog.append(together: &appends)
            return appends
        }

        func restartAndCheck() throws {
            disk.crash()
            try start()
            for (model, log) in zip(models, logs) { try model.check(log) }
        }

        /// Truncates a log, seals it, or begins it anew as when a topic is deleted and made again.
        func change(_ number: Int) throws {
            switch random.below(4) {
            case 0 where models[number].frames.count > 2, 1 where models[number].frames.count > 2:
                let index = models[number].lastIndex - UInt64(random.below(2))
                models[number].truncate(from: index)
                try logs[number].truncate(from: index)
            case 2: try logs[number].markEnd()
            case 3:
                try disk.removeTree("data/\(number)")
                try disk.syncDirectory("data")
                models[number] = LogModel()
                logs[number] = try open(number)
            default: append(to: [number], durability: .process)
            }
            try logs[number].sync()
        }
    }

    /// A folder whose journal is ready, and holds `rounds` batches.
    private func folder(logs: Int = 4, rounds: Int = 3) throws -> Folder {
        let folder = try Folder(seed: 3, logs: logs)
        try folder.start()
        folder.runBackground()
        for _ in 0..<rounds { #expect(folder.append().allSatisfy { $0.isJournaled }) }
        return folder
    }

    // MARK: power cuts

    /// Checkpoints come late, so the ring wraps and fills. The power fails in an append, in a checkpoint, in the
    /// journal's creation or closing, and once more while the logs are restored.
    @Test(arguments: 1...40 as ClosedRange<UInt64>) func whatWasAcknowledgedOutlivesThePower(seed: UInt64) throws {
        let folder = try Folder(seed: seed, logs: 6)
        var journaled = 0
        try folder.start()
        for _ in 0..<6 {
            for _ in 0..<folder.random.below(70) {
                if folder.random.chance(15, in: 100) { folder.fireTimers() }
                if folder.random.chance(15, in: 100) { folder.runBackground() }
                if folder.random.chance(30, in: 100) { try folder.change(folder.random.below(6)) }
                let appends = folder.append(to: folder.logs.indices.filter { _ in folder.random.chance(50, in: 100) })
                #expect(appends.allSatisfy { $0.failure == nil && $0.log.durableIndex == $0.log.lastIndex })
                journaled += appends.count { $0.isJournaled }
            }
            var acknowledged = folder.models.map(\.frames.count)
            folder.disk.cutPower(afterChanges: folder.random.below(25))
            if folder.random.chance(50, in: 100) { folder.runBackground() }
            for (number, append) in folder.append().enumerated() where append.failure == nil {
                acknowledged[number] = folder.models[number].frames.count
            }
            if folder.random.chance(20, in: 100) { try? folder.journal.close() }
            folder.disk.crash()
            folder.disk.cutPower(afterChanges: folder.random.below(30))
            try? LogJournal.settle(directory: "data", fileSystem: folder.disk)
            folder.disk.crash()
            try folder.start()
            for number in folder.logs.indices {
                let found = try LogModel.readAll(folder.logs[number], maxBytes: .max)
                #expect(found.count >= acknowledged[number], "log \(number)")
                #expect(found == Array(folder.models[number].frames.prefix(found.count)), "log \(number)")
                folder.models[number].truncate(from: UInt64(found.count) + 1)
            }
        }
        #expect(journaled > 20)
    }

    /// A sync that began before an append says nothing of it.
    @Test func anAppendDuringACheckpointWaitsForTheNext() throws {
        // The test has one thread.
        nonisolated(unsafe) let folder = try Folder(seed: 8, logs: 4)
        let appendsLeft = Mutex(0)
        try folder.start {
            guard appendsLeft.withLock({ $0 > 0 }) else { return }
            appendsLeft.withLock { $0 -= 1 }
            #expect(folder.append(to: [1, 3]).allSatisfy { $0.isJournaled })
        }
        folder.runBackground()
        for _ in 0..<7 { folder.append(to: [1, 3]) }
        appendsLeft.withLock { $0 = 2 }
        folder.runBackground()
        #expect(folder.journal.statistics.checkpoints == 1 && appendsLeft.withLock { $0 } == 0)
        #expect(folder.journal.holdsUnsyncedBytes(of: folder.logs[1]))
        try folder.restartAndCheck()
    }

    /// The test above and the simulations would notice an answer that comes before the journal's sync.
    @Test func withoutTheSharedSyncEntriesAreLost() throws {
        let folder = try folder(rounds: 0)
        folder.disk.ignoresSyncs = true
        for _ in 0..<5 { folder.append(to: [1, 3]) }
        folder.disk.crash()
        folder.disk.ignoresSyncs = false
        let isWhole = (try? folder.start()).map {
            zip(folder.logs, folder.models).allSatisfy { $0.lastIndex == $1.lastIndex }
        }
        #expect(isWhole != true)
    }

    // MARK: what it costs

    @Test func aHundredLogsShareOneSync() throws {
        let folder = try folder(logs: 100, rounds: 0)
        let before = folder.disk.counters
        #expect(folder.append(to: Array(stride(from: 1, to: 100, by: 4))).allSatisfy { $0.isJournaled })
        let after = folder.disk.counters
        #expect(after.durableWrites + after.syncs == before.durableWrites + before.syncs + 1)
        try folder.restartAndCheck()
    }

    @Test func smallAppendsWriteOnlyTheJournalAndAreReadFromMemory() throws {
        let folder = try folder(rounds: 1)
        let before = folder.disk.counters.writes
        for _ in 0..<5 { #expect(folder.append(to: [1, 3]).allSatisfy { $0.isJournaled }) }
        for number in [1, 3] { try folder.models[number].check(folder.logs[number]) }
        #expect(folder.disk.counters.writes == before + 5)
        try folder.restartAndCheck()
    }

    @Test func aLogThatIsOpenedAgainHasWhatWaitedInMemory() throws {
        let folder = try folder()
        try folder.models[1].check(try folder.open(1))
    }

    @Test func aFailedWriteOfWaitingBytesKeepsTheJournalForTheNextStart() throws {
        let folder = try folder(rounds: 0)
        for _ in 0..<7 { folder.append(to: [1, 3]) }
        folder.disk.failNext(operation: .write, reason: .device, pathSuffix: ".log")
        folder.runBackground()
        #expect(throws: FileIOError.self) { try folder.journal.close() }
        #expect(folder.journal.statistics.checkpoints == 0)
        try folder.restartAndCheck()
    }

    @Test func aLogThatIsAloneSyncsItself() throws {
        let folder = try folder(rounds: 0)
        #expect(folder.append(to: [1]).map(\.isJournaled) == [false])
        folder.append(to: [1, 3])
        #expect(folder.append(to: [1]).map(\.isJournaled) == [true])
        try folder.restartAndCheck()
    }

    @Test func largeAppendsAreWrittenOnceBetweenThoseOfTheJournal() throws {
        let folder = try Folder(seed: 4, logs: 2)
        try folder.start(fileBytes: 2 << 20)
        folder.runBackground()
        for log in folder.logs { log.limitCache(toBytes: 0) }
        func isJournaled(bytes: Int) -> Bool {
            var appends = folder.logs.map { log in
                var batch = FrameBatch()
                batch.append(
                    kind: .records, index: log.lastIndex + 1, term: 1, baseOffset: log.nextOffset, recordCount: 1,
                    payload: [UInt8](repeating: UInt8(log.lastIndex + 1), count: bytes))
                return LogAppend(log, batch, durability: .power)
            }
            SegmentedLog.append(together: &appends)
            #expect(appends.allSatisfy { $0.failure == nil && $0.log.durableIndex == $0.log.lastIndex })
            return appends.contains { $0.isJournaled }
        }
        let sizes = [100, LogJournal.appendBytesMax, 60_000, 100, 200_000, 200_000, 100]
        #expect(sizes.map(isJournaled) == [true, false, true, true, false, false, true])
        let before = try folder.logs.map { try LogModel.readAll($0, maxBytes: .max) }
        folder.disk.crash()
        try folder.start()
        #expect(try folder.logs.map { try LogModel.readAll($0, maxBytes: .max) } == before)
    }

    @Test func aFullJournalLeavesTheSyncsToTheLogs() throws {
        let folder = try folder(rounds: 14)
        #expect(folder.append().allSatisfy { !$0.isJournaled && $0.failure == nil })
        folder.models[1].truncate(from: 3)
        try folder.logs[1].truncate(from: 3)
        #expect(folder.append().allSatisfy { $0.isJournaled })
        try folder.restartAndCheck()
    }

    @Test func idleLogsAndAClosedJournalAreWholeWithoutIt() throws {
        let (idle, closed) = (try folder(), try folder())
        for log in idle.logs { try log.markEnd() }
        idle.runBackground()
        #expect(idle.journal.statistics.checkpoints == 1)
        try JournalPaths(directory: "data").remove(idle.disk)
        try closed.journal.close()
        #expect(try closed.disk.list("data/node") == ["raft"] && closed.disk.list("data/node/raft").isEmpty)
        #expect(closed.append().allSatisfy { !$0.isJournaled && $0.failure == nil })
        for folder in [idle, closed] { try folder.restartAndCheck() }
    }

    @Test(arguments: [true, false]) func noFileIsMadeOnAFullDiskOrBelowItsLevel(isAllowed: Bool) throws {
        let folder = try Folder(seed: 5, logs: 2)
        if isAllowed { folder.disk.capacityBytes = 60 * 1024 }
        try folder.start(isAllowed: isAllowed)
        folder.runBackground()
        #expect(try !folder.journal.isReady && folder.disk.list("data/node") == ["raft"])
        #expect(folder.append().allSatisfy { $0.failure == nil })
        try folder.restartAndCheck()
    }

    // MARK: failures and damage

    /// The kernel reports a failed sync once, to the journal or to the log.
    @Test(arguments: [true, false]) func aFailedSyncKeepsTheJournalForTheNextStart(byCheckpoint: Bool) throws {
        let folder = try folder(rounds: 0)
        for _ in 0..<7 { folder.append(to: [1, 3]) }
        folder.disk.failNext(operation: .sync, reason: .device, pathSuffix: ".log")
        if !byCheckpoint { #expect(throws: SegmentedLogError.self) { try folder.logs[1].markEnd() } }
        folder.runBackground()
        #expect(throws: FileIOError.self) { try folder.journal.close() }
        #expect(folder.journal.statistics.checkpoints == 0)
        try folder.restartAndCheck()
    }

    @Test func aFailedWriteOfTheJournalFailsItsAppendsAndAllLaterOnes() throws {
        let folder = try folder()
        folder.disk.failNext(operation: .write, reason: .device, pathSuffix: "journal")
        #expect(folder.append(to: [0, 1]).allSatisfy { $0.failure?.code == .disk })
        #expect(folder.append(to: [2, 3]).allSatisfy { $0.failure?.code == .disk })
    }

    enum Harm: CaseIterable { case bodyAltered, headerAltered, fileCut, fileMissing, checkpointsAltered }

    @Test(arguments: Harm.allCases) func aJournalThatLostSomethingSaysSo(harm: Harm) throws {
        let folder = try folder()
        let disk = folder.disk
        disk.crash()
        switch harm {
        case .bodyAltered: try disk.damage(Self.path, at: 8192 + 60, mask: 1)
        case .headerAltered: try disk.damage(Self.path, at: 8192 + 4096 + 17, mask: 1)
        case .fileCut: try disk.open(Self.path, .readWrite).truncate(to: 8192)
        case .fileMissing: try disk.remove(Self.path)
        case .checkpointsAltered:
            for place: UInt64 in [3, 4096 + 38] { try disk.damage(Self.path, at: place, mask: 1) }
        }
        let before = disk.counters.bytesWritten
        let error = #expect(throws: SegmentedLogError.self) {
            try LogJournal.settle(directory: "data", fileSystem: disk)
        }
        #expect(error?.isDamage == true && error?.path == Self.path && disk.counters.bytesWritten == before)
        #expect(throws: SegmentedLogError.self) { try LogJournal.unsettledFiles(directory: "data", fileSystem: disk) }
    }

    @Test(arguments: [3, 4096 + 3] as [UInt64]) func oneCheckpointBlockIsEnough(place: UInt64) throws {
        let folder = try folder(rounds: 7)
        folder.runBackground()
        folder.models[1].truncate(from: 2)
        try folder.logs[1].truncate(from: 2)
        folder.append()
        try folder.disk.damage(Self.path, at: place, mask: 1)
        try folder.restartAndCheck()
    }

    @Test func aNewerJournalIsRefused() throws {
        let folder = try folder()
        let file = try folder.disk.open(Self.path, .readWrite)
        var block = try file.read(count: 36, at: 0)
        block[4] = 2
        withUnsafeBytes(of: strata_crc32c(0, block, 32).littleEndian) { block.replaceSubrange(32..<36, with: $0) }
        try file.write(bytes: block, at: 0, durability: .power)
        let error = #expect(throws: SegmentedLogError.self) { try folder.start() }
        #expect(error?.code == .unsupported)
    }

    @Test(arguments: ["../x", "a/../../x", "/etc/x", "a//b", "", "a/.", "a\0b"])
    func aRecordCannotNameAPlaceOutsideTheFolder(name: String) {
        func isAccepted(_ name: String) -> Bool {
            let head: [UInt8] = [1, 0, 0, 0, UInt8(name.utf8.count)] + Array(repeating: 0, count: 11)
            return (head + name.utf8).withUnsafeBytes { JournalRecord.all(in: $0) != nil }
        }
        #expect(isAccepted("..a-0/00") && !isAccepted(name))
    }

    @Test func whatTheLogsLackIsNamedWithoutAChange() throws {
        let folder = try folder(rounds: 6)
        folder.disk.crash()
        let before = folder.disk.counters.bytesWritten
        #expect(try !LogJournal.unsettledFiles(directory: "data", fileSystem: folder.disk).isEmpty)
        #expect(folder.disk.counters.bytesWritten == before)
        try folder.restartAndCheck()
        #expect(try LogJournal.unsettledFiles(directory: "data", fileSystem: folder.disk).isEmpty)
    }

    /// As Docs/Formats/journal.md has it.
    @Test func aBatchHasItsBytes() {
        var memory = [UInt8](repeating: 0xFF, count: 4096)
        memory.withUnsafeMutableBytes { memory in
            var batch = JournalBatch(in: memory)
            _ = batch.add(.write, path: "data/a-0/1", rootBytes: 5, position: 48, SyncMarkers([7]), [8, 9])
            _ = batch.finish(id: 0x0102, sequence: 3)
        }
        let header: [UInt8] = [
            0x53, 0x4C, 0x4A, 0x31, 1, 0, 0, 0, 2, 1, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 24, 0, 0, 0,
        ]
        let body: [UInt8] = [1, 0, 0, 0, 5, 0, 0, 0, 48, 0, 0, 0, 3, 0, 0, 0] + Array("a-0/1".utf8) + [7, 8, 9]
        func sum(_ bytes: [UInt8]) -> [UInt8] {
            withUnsafeBytes(of: strata_crc32c(0, bytes, bytes.count)) { Array($0) }
        }
        #expect(Array(memory[..<60]) == header + sum(body) + sum(header + sum(body)) + body)
        #expect(memory[60...].allSatisfy { $0 == 0 })
    }

    @Test func logsOfOnePaceAreWrittenBackInStepsAndInTurn() throws {
        let folder = try Folder(seed: 1, logs: 0)
        let (disk, later) = (HookedFileSystem(folder.disk), Folder.Later())
        var options = LogJournal.Options()
        options.fileBytes = 16 << 20
        let journal = LogJournal(
            directory: "data", id: 1, fileSystem: disk, options: options, isAllowed: { true },
            background: { work in later.work.withLock { $0.append(work) } })
        journal.noteMissedSavings(options.savingsBeforeCreation)
        later.work.withLock { $0.popLast() }?()
        let logs = try (0..<4).map {
            try SegmentedLog.open(
                directory: "data/\($0)", fileSystem: disk, options: SegmentedLog.Options(), floor: nil, journal: journal
            )
        }
        for index in 1...100 as ClosedRange<UInt64> {
            var batch = FrameBatch()
            batch.append(
                kind: .command, index: index, term: 1, baseOffset: 0, recordCount: 0,
                payload: [UInt8](repeating: 1, count: 10_000))
            var appends = logs.map { LogAppend($0, batch, durability: .power) }
            SegmentedLog.append(together: &appends)
            #expect(appends.allSatisfy { $0.isJournaled })
        }
        let step: UInt64 = 256 * 1024
        let files = disk.writebacks.withLock { $0 }
        #expect(Set(files.values.map { $0[0].upperBound }).count == logs.count)
        for (path, ranges) in files {
            let size = try disk.open(path, .readWrite).size()
            #expect(ranges.map(\.lowerBound) == [0] + ranges.dropLast().map(\.upperBound))
            #expect(ranges.allSatisfy { $0.count <= step && $0.upperBound % 4096 == 0 })
            #expect((size - step + 1...size).contains(ranges[ranges.count - 1].upperBound))
        }
    }
}
