// The end of a journal after a crash. A lost batch is damage wherever that can be proven, and is reported otherwise. A
// power cut is never taken for damage.
import Base
import FileIO
import SimulatedIO
import SuiteTraits
import Synchronization
import Testing

@testable import SegmentedLog

@Suite(.shared) struct JournalEndTests {
    private typealias Folder = LogJournalTests.Folder
    private static let path = "data/node/journal"

    /// A folder whose journal has written this many batches. Its ring has room for 14.
    private func folder(batches: Int, seed: UInt64 = 3) throws -> Folder {
        let folder = try Folder(seed: seed, logs: 4)
        try folder.start()
        for _ in 0..<batches {
            folder.runBackground()
            #expect(folder.append(to: [1, 3]).allSatisfy { $0.isJournaled })
        }
        return folder
    }

    private func content(of folder: Folder) throws -> JournalContent {
        try JournalReader.content(at: JournalPaths(directory: "data"), folder.disk)
    }

    /// The position of a batch, if each has one block.
    private func place(of batch: Int) -> UInt64 { UInt64(JournalHeader.ringStart + (batch - 1) % 14 * 4096) }

    private func zero(_ batches: ClosedRange<Int>, in folder: Folder) throws {
        let file = try folder.disk.open(Self.path, .readWrite)
        for batch in batches { try file.write(bytes: Array(repeating: 0, count: 4096), at: place(of: batch)) }
    }

    // MARK: a bad last batch

    /// In later laps a flip can be proven only between two headers of one sector.
    @Test(arguments: [(3, 98), (17, 50)]) func aFlipInTheLastBatchIsNeverSilent(batches: Int, percent: Int) throws {
        let folder = try folder(batches: batches)
        let (start, whole) = (place(of: batches), try content(of: folder).files.map { $0.runs.map(\.bytes) })
        let header = try #require(JournalHeader(try folder.disk.open(Self.path, .read).read(count: 36, at: start)))
        let count = JournalHeader.byteCount + header.bodyBytes
        var dropped: [Int] = []
        for byte in 0..<count {
            try folder.disk.damage(Self.path, at: start + UInt64(byte), mask: 1 << UInt8(byte % 8))
            let found = try content(of: folder)
            if found.tornBatch != nil {
                dropped.append(byte)
            } else if found.damage == nil {
                #expect(byte < JournalHeader.byteCount && found.files.map { $0.runs.map(\.bytes) } == whole, "\(byte)")
            }
            try folder.disk.damage(Self.path, at: start + UInt64(byte), mask: 1 << UInt8(byte % 8))
        }
        #expect(dropped.count * 100 <= count * (100 - percent) && dropped.allSatisfy { $0 > 100 }, "\(dropped)")
    }

    @Test(arguments: [0, 20, 40] as [UInt64]) func otherBytesInABatchOfOneSectorAreDamage(offset: UInt64) throws {
        let folder = try folder(batches: 2)
        var appends = [folder.logs[1], folder.logs[3]].map { LogAppend($0, FrameBatch.one($0), durability: .power) }
        SegmentedLog.append(together: &appends)
        try folder.disk.open(Self.path, .readWrite)
            .write(bytes: Array(repeating: 0x5A, count: 12), at: place(of: 3) + offset)
        #expect(try content(of: folder).damage?.offset == place(of: 3))
    }

    /// The simulated disk also tears within a sector, and the ring's old batches resemble the new one.
    @Test(arguments: [0, 3, 14, 17, 30]) func aPowerCutIsNoDamage(batches: Int) throws {
        var dropped = 0
        for seed in 0..<120 as Range<UInt64> {
            let folder = try folder(batches: batches, seed: seed)
            folder.runBackground()
            if seed % 2 == 0 { folder.fireTimers() }
            folder.runBackground()
            folder.disk.cutPower(afterChanges: 1)
            folder.append(to: [1, 3])
            folder.disk.crash()
            try LogJournal.settle(directory: "data", fileSystem: folder.disk) { _ in dropped += 1 }
            try folder.start()
        }
        #expect(dropped > 5)
    }

    // MARK: the record of the end

    @Test(arguments: [5, 19], [1, 3]) func aZeroedEndIsDamageOnceItWasRecorded(batches: Int, lost: Int) throws {
        let folder = try folder(batches: batches)
        let before = folder.disk.counters.durableWrites
        #expect(folder.fireTimers() == 1)
        folder.runBackground()
        #expect(folder.disk.counters.durableWrites == before + 1 && folder.fireTimers() == 0)
        folder.disk.crash()
        try zero(batches - lost + 1...batches, in: folder)
        let error = #expect(throws: SegmentedLogError.self) { try folder.start() }
        #expect(error?.isDamage == true && error?.message.contains("batch \(batches - lost + 1) is missing") == true)
    }

    /// A checkpoint of many logs keeps the background thread for long.
    @Test func theEndIsRecordedDuringACheckpoint() throws {
        // The test has one thread.
        nonisolated(unsafe) let folder = try Folder(seed: 8, logs: 4)
        let isWatching = Mutex(false)
        let ends = Mutex<[UInt64]>([])
        try folder.start {
            guard isWatching.withLock({ $0 }) else { return }
            let blocks = (try? folder.disk.open(Self.path, .read).read(count: 8192, at: 0)) ?? []
            let end = [512, 4096 + 512].compactMap { JournalFront.part(of: blocks, at: $0)?.header.sequence }.max()
            ends.withLock { $0.append(end ?? 0) }
            folder.fireTimers()
        }
        folder.runBackground()
        for _ in 0..<7 { folder.append(to: [1, 3]) }
        isWatching.withLock { $0 = true }
        folder.runBackground()
        #expect(ends.withLock { $0 } == [1, 8])
    }

    @Test func aPowerCutInTheRecordOfTheEndLosesNothing() throws {
        for seed in 0..<30 as Range<UInt64> {
            let folder = try folder(batches: 3, seed: seed)
            folder.fireTimers()
            folder.disk.cutPower(afterChanges: 1)
            folder.runBackground()
            try folder.restartAndCheck()
        }
    }

    @Test func aJournalWithoutARecordOfItsEndOpens() throws {
        let folder = try folder(batches: 17)
        folder.disk.crash()
        let file = try folder.disk.open(Self.path, .readWrite)
        for place: UInt64 in [512, 4096 + 512] {
            try file.write(bytes: Array(repeating: 0, count: 512), at: place, durability: .power)
        }
        try folder.restartAndCheck()
    }

    /// As Docs/Formats/journal.md has it. Versions up to 0.19.0 read the first 44 bytes.
    @Test func aCheckpointBlockHasItsBytes() {
        var block = [UInt8](repeating: 0xFF, count: 4096)
        block.withUnsafeMutableBytes {
            JournalFront(checkpoint: 3, end: 9, releasesEnd: 5).encode(id: 0x0102, fileBytes: 0x8000, to: $0)
        }
        func part(sequence: UInt8, body: [UInt8]) -> [UInt8] {
            func sum(_ bytes: [UInt8]) -> [UInt8] { withUnsafeBytes(of: bytes[...].checksum()) { Array($0) } }
            let start: [UInt8] = [0x53, 0x4C, 0x4A, 0x31, 1, 0, 0, 0, 2, 1, 0, 0, 0, 0, 0, 0]
            let header: [UInt8] = start + [sequence, 0, 0, 0, 0, 0, 0, 0, 8, 0, 0, 0] + sum(body)
            return header + sum(header) + body
        }
        var expected = [UInt8](repeating: 0, count: 4096)
        expected.replaceSubrange(0..<44, with: part(sequence: 3, body: [0, 0x80, 0, 0, 0, 0, 0, 0]))
        expected.replaceSubrange(512..<556, with: part(sequence: 9, body: [5, 0, 0, 0, 0, 0, 0, 0]))
        #expect(block == expected)
    }

    // MARK: what a damaged journal still gives

    @Test func eachLogGetsItsEntriesUpToItsFirstGap() throws {
        let folder = try folder(batches: 2)
        let kept = folder.models[3].lastIndex
        folder.append(to: [2, 3])
        folder.append(to: [1, 3])
        folder.disk.crash()
        try zero(3...3, in: folder)
        let journal = try folder.disk.readFile(Self.path)
        try LogJournal.salvage(directory: "data", fileSystem: folder.disk)
        #expect(try folder.disk.readFile(Self.path + ".damaged") == journal)
        folder.models[2] = LogModel()
        folder.models[3].truncate(from: kept + 1)
        try folder.restartAndCheck()
    }

    @Test func aLostReleaseBringsNothingBack() throws {
        let folder = try folder(batches: 3)
        folder.models[1].truncate(from: 2)
        try folder.logs[1].truncate(from: 2)
        folder.disk.crash()
        try zero(4...4, in: folder)
        #expect(try content(of: folder).damage != nil)
        try LogJournal.salvage(directory: "data", fileSystem: folder.disk)
        try folder.start()
        try folder.models[1].check(folder.logs[1])
    }
}
