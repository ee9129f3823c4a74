// The scrub of a compacted partition reads every file of its base, and says whether a failure is damage.
import Base
import Cluster
import FileIO
import Raft
import Records
import SegmentedLog
import SimulatedIO
import SuiteTraits
import Testing

@testable import Broker

@Suite(.shared) struct BaseScrubTests {
    private final class DirectExecutor: BlockingExecutor {
        func run(_ work: @escaping @Sendable () -> Void) { work() }
    }

    private static let folder: String = "data/events-0"

    private let disk: SimulatedFileSystem
    private let base: PartitionBase
    private let files: PartitionSnapshots

    init() throws {
        disk = SimulatedFileSystem(seed: 1)
        let log = try SegmentedLog.open(directory: Self.folder, fileSystem: disk, options: SegmentedLog.Options())
        let members = MembershipFile(path: "data/events.members", fileSystem: disk)
        base = try PartitionBase(
            BaseFolder(Self.folder, of: .firstPartition, beside: members, on: disk), before: log,
            counters: CleaningCounters())
        let partition = Partition(
            topic: "events", number: 0, group: .firstPartition, log: log, base: base, counters: TopicCounters())
        files = PartitionSnapshots(
            partition: partition, membershipFile: members, fileSystem: disk, allows: { _ in true },
            blocking: DirectExecutor()
        ) { _ in }
    }

    /// Replaces the base's only file, as a round of the cleaner does. Returns the new file's path.
    private func clean() throws -> String {
        var writer = try base.folder.createNewFile()
        try writer.append(#require(SparseBatch(firstOf: SparseBatch.marker(at: 0)[...])), tombstone: nil)
        let written = try writer.finish(as: base.view.manifest.nextNumber)
        let file = try #require(written)
        try base.folder.adoptNewFile(as: file)
        try base.commit(start: { 0 }, { $0.replace(0..<1, by: file, terms: []) })
        return "\(Self.folder)/\(file.name)"
    }

    /// Runs the rest of a pass, and returns its failure.
    private func failure(from position: ScrubPosition = ScrubPosition()) -> SnapshotFailure? {
        var position = position
        do throws(SnapshotFailure) {
            while try files.scrub(&position, bytesMax: 20) != nil {}
            return nil
        } catch {
            return error
        }
    }

    @Test func aFileThatTheCleanerMakesDuringThePassIsRead() throws {
        _ = try clean()
        var position = ScrubPosition()
        #expect(try files.scrub(&position, bytesMax: 20) == 20)
        let path = try clean()
        #expect(failure(from: position) == nil)
        try disk.damage(path, at: 3, mask: 1)
        #expect(failure(from: position)?.isDamage == true)
    }

    @Test func onlyTheFilesOwnFailuresAreDamage() throws {
        let path = try clean()
        disk.failNext(operation: .open, reason: .tooManyOpenFiles)
        #expect(failure()?.isDamage == false)
        disk.failNext(operation: .read, reason: .device)
        #expect(failure() == nil)
        for _ in 0..<2 { disk.failNext(operation: .read, reason: .device) }
        #expect(failure()?.isDamage == true)
        try disk.remove(path)
        #expect(failure()?.isDamage == true)
        base.close()
        #expect(failure()?.isDamage == false)
    }
}
