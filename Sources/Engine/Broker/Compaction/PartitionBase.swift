// The cleaned records of one partition, and the rounds that this replica has yet to carry out. Readers take the
// manifest as a value and need no lock while they read. The cleaner, the trimmer and a received snapshot change it, one
// at a time. The log must never be trimmed beyond what the manifest on disk covers.
import Base
import Cluster
import FileIO
import Records
package import SegmentedLog
import Synchronization

/// A partition's base. A partition that was never compacted has an empty one, without any file.
package final class PartitionBase: Sendable {
    /// The manifest at one moment.
    struct View {
        let manifest: BaseManifest
        /// Rises with each change of the manifest.
        let version: UInt64
        /// Rises when the base is replaced or closed, which ends the work on it.
        let generation: UInt64
    }

    private struct State {
        var manifest: BaseManifest
        var version: UInt64 = 0
        var generation: UInt64 = 0
        /// The newest round, with the late time of the oldest one that is not finished.
        var round: CleaningRound
        /// The earliest late time among the rounds that came after the one that is being carried out.
        var nextLateTime: Int64 = .max
        var isStoring: Bool = false
        /// False while the files are replaced, and once the partition is closed.
        var isOpen: Bool = true

        var isDue: Bool { round.goal != manifest.finished }

        /// The newest round. With `isFinished`, it has the late time that applies after the running round has finished.
        func newestRound(isFinished: Bool) -> CleaningRound {
            isFinished ? CleaningRound(round.goal, time: round.time, lateTime: nextLateTime) : round
        }
    }

    let folder: BaseFolder
    let counters: CleaningCounters
    private let log: SegmentedLog
    private let state: Mutex<State>
    /// Held while files in the folder change. Lock order: this one, then those of the log and of `state`.
    private let files: Mutex<Void> = Mutex(())
    /// Lets a partition that has never had a round skip the lock.
    private let isUsed: Atomic<Bool>

    /// Opens the base in front of a log that was just opened. Blocks.
    package init(_ folder: BaseFolder, before log: SegmentedLog, counters: CleaningCounters) throws(SegmentedLogError) {
        let manifest = try folder.recover(before: log)
        (self.folder, self.log, self.counters) = (folder, log, counters)
        state = Mutex(State(manifest: manifest ?? BaseManifest(), round: manifest?.round ?? CleaningRound()))
        isUsed = Atomic(manifest != nil)
    }

    /// Whether the partition has or gets a manifest.
    var exists: Bool { isUsed.load(ordering: .acquiring) }

    var view: View { state.withLock { View(manifest: $0.manifest, version: $0.version, generation: $0.generation) } }

    /// The stored start offset, and the end of the offsets that are read from the base, if there are any.
    var bounds: (start: UInt64, end: UInt64?) {
        guard exists else { return (0, nil) }
        return state.withLock { ($0.manifest.start, $0.manifest.holdsOffsets ? $0.manifest.end : nil) }
    }

    /// The first offset that the log must keep.
    /// - Parameter retained: the first offset that retention keeps, read before this call.
    func firstOffsetInLog(retained: UInt64) -> UInt64 {
        guard exists else { return retained }
        return state.withLock { state in
            let manifest = state.manifest
            // The manifest that is being stored may hold offsets that are not retained any more.
            return manifest.holdsOffsets ? manifest.end : state.isStoring ? 0 : max(retained, manifest.start)
        }
    }

    // MARK: Rounds

    /// Records a committed round. Safe on the host's thread.
    func note(_ next: CleaningRound) {
        isUsed.store(true, ordering: .releasing)
        state.withLock { state in
            let known = state.round.goal
            let goal = CleaningRound.Goal(
                end: max(known.end, next.goal.end), tombstonesEnd: max(known.tombstonesEnd, next.goal.tombstonesEnd))
            guard goal != known else { return }
            let lateTime = state.isDue ? min(state.round.lateTime, next.lateTime) : next.lateTime
            state.round = CleaningRound(goal, time: max(next.time, state.round.time), lateTime: lateTime)
            state.nextLateTime = min(state.nextLateTime, next.lateTime)
        }
    }

    /// The round that this replica has yet to finish.
    var dueRound: CleaningRound? { exists ? state.withLock { $0.isDue && $0.isOpen ? $0.round : nil } : nil }

    /// Returns the due round to the cleaner, which carries it out.
    func beginRound() -> CleaningRound? {
        state.withLock { state in
            state.nextLateTime = .max
            return state.isDue ? state.round : nil
        }
    }

    // MARK: Reading

    /// Reads the batches that end after `offset`: about `bytes` of one file, and none if only holes are left. Blocks.
    /// - Returns: the batches and the base's end; nil if the offset is not the base's.
    /// - Throws: `outOfRange` while the base is replaced.
    func batches(from offset: UInt64, bytes: Int) throws(SegmentedLogError) -> (batches: [SparseBatch], end: UInt64)? {
        while true {
            let (manifest, version, isOpen) = state.withLock { ($0.manifest, $0.version, $0.isOpen) }
            guard isOpen else { throw Self.replaced }
            guard manifest.holdsOffsets, offset < manifest.end else { return nil }
            do throws(SegmentedLogError) {
                let batches = try manifest.file(from: offset)?.batches(
                    from: offset, bytes: bytes, in: folder.path, folder.fileSystem)
                return (batches ?? [], manifest.end)
            } catch {
                // Each retry needs another change of the base, so the loop ends.
                if state.withLock({ $0.version }) == version { throw error }
            }
        }
    }

    /// Checks about `bytesMax` bytes of the files from `position` on, as the device holds them. Blocks.
    /// - Returns: the bytes read; nil if all files were read.
    /// - Throws: `outOfRange` while the base is replaced.
    func scrub(_ position: inout ScrubPosition, bytesMax: Int) throws(SegmentedLogError) -> Int? {
        let (files, generation, isOpen) = state.withLock { ($0.manifest.files, $0.generation, $0.isOpen) }
        guard isOpen else { throw Self.replaced }
        let next = position.next(of: files) {
            ScrubPosition.File(number: $0.number, edition: UInt64($0.checksum), byteCount: $0.byteCount)
        }
        guard let next else { return nil }
        do throws(SegmentedLogError) {
            return try next.scrub(&position, bytesMax: bytesMax, in: folder.path, folder.fileSystem)
        } catch {
            let now = view
            guard now.generation == generation else { throw Self.replaced }
            // The cleaner takes a file out of the manifest before it deletes it.
            if now.manifest.files.contains(where: { $0.number == next.number }) { throw error }
            return 0
        }
    }

    private static let replaced: SegmentedLogError = SegmentedLogError(
        .outOfRange, "the partition's files are being replaced or removed")

    // MARK: Changes

    /// Runs `body` while nothing else changes the files. Blocks.
    /// - Throws: `outOfRange` if the base is closed, or is no longer that of `generation`.
    func exclusively(
        generation: UInt64? = nil, _ body: () throws(SegmentedLogError) -> Void
    ) throws(SegmentedLogError) {
        try files.withLock { _ throws(SegmentedLogError) in
            guard state.withLock({ $0.isOpen && $0.generation == generation ?? $0.generation }) else {
                throw Self.replaced
            }
            try body()
        }
    }

    /// Stores a changed manifest with the newest round and start offset, and then deletes the files that it no longer
    /// names. Blocks.
    /// - Parameter start: returns the partition's start offset.
    func commit(
        generation: UInt64? = nil, start: () -> UInt64,
        _ change: (inout BaseManifest) throws(SegmentedLogError) -> Void = { _ in }
    ) throws(SegmentedLogError) {
        try exclusively(generation: generation) { () throws(SegmentedLogError) in
            let old = state.withLock { state in
                state.isStoring = true
                return state.manifest
            }
            defer { state.withLock { $0.isStoring = false } }
            var new = old
            try change(&new)
            let written = new.files
            let isFinished = new.finished != old.finished
            new.note(start: start(), round: state.withLock { $0.newestRound(isFinished: isFinished) })
            assert(new.start >= old.start && new.end >= old.end, "the bounds of a base never fall")
            guard new != old else { return }
            // The manifest must not name offsets that a power cut could remove from the log.
            if new.start != old.start || new.round != old.round, log.durableIndex < log.lastIndex { try log.sync() }
            try onDisk { () throws(FileIOError) in try folder.store(new) }
            state.withLock { state in
                (state.manifest, state.round) = (new, state.newestRound(isFinished: isFinished))
                state.version += 1
            }
            let names = Set((old.files + written).map(\.name)).subtracting(new.files.map(\.name))
            // If this fails, the next start removes the file.
            for name in names.sorted() { try? folder.fileSystem.remove("\(folder.path)/\(name)") }
        }
    }

    /// Stores the manifest again if its file is damaged or missing, and then returns its path. Blocks.
    func mendManifest() throws(SegmentedLogError) -> String? {
        guard exists else { return nil }
        return try files.withLock { _ throws(SegmentedLogError) in
            let (manifest, isOpen) = state.withLock { ($0.manifest, $0.isOpen) }
            guard isOpen, manifest != BaseManifest() else { return nil }
            do throws(SegmentedLogError) {
                if try folder.readManifest(in: folder.path, on: folder.fileSystem.device) != nil { return nil }
            } catch {
                guard error.isUnreadable else { throw error }
            }
            try onDisk { () throws(FileIOError) in try folder.store(manifest) }
            return "\(folder.path)/\(BaseFolder.manifestName)"
        }
    }

    /// Links the files into a checkpoint's folder. Blocks.
    /// - Parameter start: the partition's start offset.
    /// - Returns: the manifest of the checkpoint. Later trims are entries behind its end.
    func link(into target: String, start: UInt64) throws(SegmentedLogError) -> BaseManifest {
        var manifest = BaseManifest()
        try exclusively { () throws(SegmentedLogError) in
            let round: CleaningRound
            (manifest, round) = state.withLock { ($0.manifest, $0.round) }
            manifest.note(start: min(start, manifest.end), round: round)
            try onDisk { () throws(FileIOError) in
                for file in manifest.files {
                    try folder.fileSystem.link("\(folder.path)/\(file.name)", to: "\(target)/\(file.name)")
                }
            }
        }
        return manifest
    }

    /// Replaces the base with that of a received snapshot. Blocks.
    /// - Parameter rest: replaces the log. Nobody reads or changes the base until it has returned.
    func install(from incoming: String, rest: () throws(SnapshotFailure) -> Void) throws(SnapshotFailure) {
        try files.withLock { _ throws(SnapshotFailure) in
            invalidate()
            let manifest: BaseManifest?
            do throws(SegmentedLogError) {
                manifest = try folder.install(from: incoming)
            } catch {
                throw SnapshotFailure("\(error)")
            }
            // Without the manifest, the new log's beginning would look like the partition's.
            state.withLock {
                ($0.manifest, $0.round) = (manifest ?? BaseManifest(), manifest?.round ?? CleaningRound())
            }
            if manifest != nil { isUsed.store(true, ordering: .releasing) }
            try rest()
            state.withLock { ($0.version, $0.isOpen) = ($0.version + 1, true) }
        }
    }

    /// Ends all use of the files, before the folder is deleted or opened again. Blocks until a change has ended.
    package func close() { files.withLock { _ in invalidate() } }

    private func invalidate() {
        state.withLock { ($0.isOpen, $0.version, $0.generation) = (false, $0.version + 1, $0.generation + 1) }
    }
}
