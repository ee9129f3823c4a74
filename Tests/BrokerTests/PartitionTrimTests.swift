// A prefix trim takes effect when it is committed and is found again when the log is opened. It is forgotten if another
// leader overwrites its entry.
import Cluster
import FileIO
import Records
import SegmentedLog
import SimulatedIO
import SuiteTraits
import Testing

@testable import Broker

@Suite(.shared) struct PartitionTrimTests {
    private final class Inline: BlockingExecutor {
        func run(_ work: @escaping @Sendable () -> Void) { work() }
    }

    private let fileSystem = SimulatedFileSystem(seed: 1)

    /// Writes ten batches of one record. Entry 9 trims the records before offset 6.
    private func write() throws {
        try fileSystem.createDirectory("log")
        let log = try open()
        var frames = FrameBatch()
        for offset in 0..<10 as Range<UInt64> {
            if offset == 8 {
                frames.append(
                    kind: .prefixTrim, index: 9, term: 2, baseOffset: 8, recordCount: 0,
                    payload: PrefixTrim(offset: 6).payload)
            }
            var batch = RecordBatch()
            batch.append(key: nil, value: [1], timestamp: 1)
            frames.append(
                kind: .records, index: offset + (offset < 8 ? 1 : 2), term: 2, baseOffset: offset, recordCount: 1,
                payload: batch.encoded())
        }
        try log.append(frames, durability: .power)
    }

    private func open() throws -> SegmentedLog {
        try SegmentedLog.open(directory: "log", fileSystem: fileSystem)
    }

    private func machine(of log: SegmentedLog) throws -> (Partition, PartitionMachine) {
        let partition = Partition(topic: "events", number: 0, group: GroupID(rawValue: 9), log: log)
        let files = PartitionSnapshots(
            partition: partition, membershipFile: MembershipFile(path: "members", fileSystem: fileSystem),
            fileSystem: fileSystem, allows: { _ in true }, blocking: Inline(), damaged: { _ in })
        return (partition, PartitionMachine(partition: partition, files: files, trims: try RecordedTrim.all(in: log)))
    }

    @Test func aRestartFindsWhatWasRemoved() throws {
        try write()
        let log = try open()
        let (partition, machine) = try machine(of: log)
        machine.advance(to: try #require(try log.header(at: 8)))
        #expect(partition.logStartOffset == 0, "it is not committed yet")
        machine.advance(to: try #require(try log.header(at: 11)))
        #expect(partition.logStartOffset == 6)
        #expect(throws: RequestError.self) {
            try partition.read(from: 5, maxBytes: 100, isolation: .committed, damaged: { _ in })
        }
        #expect(
            try partition.read(from: 6, maxBytes: 1 << 20, isolation: .committed, damaged: { _ in }).nextOffset == 10)
    }

    /// As in Docs/Formats/segmented-log.md.
    @Test func theFrameOfARemoval() {
        var frames = FrameBatch()
        frames.append(
            kind: .prefixTrim, index: 42, term: 3, baseOffset: 250, recordCount: 0,
            payload: PrefixTrim(offset: 100).payload)
        let bytes: [UInt8] = [
            0x53, 0x4C, 0x47, 0x31, 0x04, 0x00, 0x30, 0x00, 0x08, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
            0x2A, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x03, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
            0xFA, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x4C, 0x9E, 0x35, 0xBA, 0xA2, 0x4D, 0xCF, 0xD5,
            0x64, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
        ]
        #expect(frames.bytes == bytes)
    }

    @Test func aRemovalThatWasOverruledIsForgotten() throws {
        try write()
        let log = try open()
        let (partition, machine) = try machine(of: log)
        try log.truncate(from: 9)
        var frames = FrameBatch()
        frames.append(kind: .noop, index: 9, term: 3, baseOffset: 8, recordCount: 0, payload: [])
        try log.append(frames, durability: .power)
        machine.advance(to: frames.headers[0])
        #expect(partition.logStartOffset == 0)
        #expect(partition.highWatermark == 8)
    }

    @Test func aCommittedRemovalIsCarriedOutAtItsPlace() throws {
        try write()
        let log = try open()
        let frames = try log.read(from: 1, through: 9, maxBytes: 1 << 20)
        let partition = Partition(topic: "events", number: 0, group: GroupID(rawValue: 9), log: log)
        let files = PartitionSnapshots(
            partition: partition, membershipFile: MembershipFile(path: "members", fileSystem: fileSystem),
            fileSystem: fileSystem, allows: { _ in true }, blocking: Inline(), damaged: { _ in })
        let machine = PartitionMachine(partition: partition, files: files)
        for (position, header) in frames.headers.enumerated() {
            let entry = CommittedEntry(header: header, payload: frames.payload(position))
            if header.kind == .records { _ = try machine.apply(entry) } else { machine.observe(entry) }
            #expect(partition.logStartOffset == (header.index < 9 ? 0 : 6))
        }
    }
}
