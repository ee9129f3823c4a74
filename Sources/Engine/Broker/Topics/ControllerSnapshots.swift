// Saves the controller's state beside its log. This shortens replay, allows log compaction, and gives lagging members a
// snapshot. The file must never cover entries that a power cut could remove from the log. File operations block and
// must not run on the host's thread.
package import Base
package import Cluster
package import FileIO
package import Raft
package import SegmentedLog
import Synchronization

/// The snapshots of the controller's group; see ``SnapshotFolder`` for the files.
package final class ControllerSnapshots: SnapshotStore {
    /// Bytes of log kept for lagging members; a member that lags further receives the state. Beyond this size, the
    /// state is saved and older segments are deleted, about once per this many bytes of commands.
    package static let logRetainedBytes: UInt64 = 1 << 20
    /// Bytes of a segment of the controller's log.
    package static let segmentBytesMax: UInt64 = 256 << 10

    /// The file system that holds the log folder.
    package let fileSystem: any FileSystem
    /// The file that stores the group's membership.
    package let membershipFile: MembershipFile
    private let view: ControllerView
    private let log: SegmentedLog
    private let saved: Mutex<SnapshotPoint>
    /// Held while the state's file is replaced.
    private let files = Mutex(())

    /// Creates the store for the controller's log. `view` must hold the saved state, or the initial one if none exists.
    package init(view: ControllerView, log: SegmentedLog, membershipFile: MembershipFile, fileSystem: any FileSystem) {
        self.view = view
        self.log = log
        self.membershipFile = membershipFile
        self.fileSystem = fileSystem
        saved = Mutex(view.snapshot.point)
    }

    private var folder: SnapshotFolder { Self.folder(log.path, fileSystem) }
    private static func folder(_ path: String, _ fileSystem: any FileSystem) -> SnapshotFolder {
        SnapshotFolder(path: path, fileName: ControllerSnapshot.fileName, fileSystem: fileSystem)
    }

    /// The name of the snapshot format.
    package var format: String { "controller" }
    /// The folder for received snapshot files.
    package var incomingFolder: String { folder.incoming }
    /// Always false: ``SnapshotFolder/recover(_:fileSystem:)`` removes leftovers at startup.
    package var mayHaveLeftovers: Bool { false }
    /// The last entry that the state file covers.
    package var flushed: SnapshotPoint { saved.withLock { $0 } }
    /// Bytes of log kept for lagging members.
    package var logRetainedBytesMax: UInt64 { Self.logRetainedBytes }
    /// Keeps the whole log until feature level 2, because older members can't install a snapshot.
    package var firstIndexKept: LogIndex? {
        view.current.featureLevel >= FeatureLevel.topicPlacement ? nil : 1
    }

    /// Saves the state durably if it is newer than the file. Syncs the log first if needed.
    package func flush() throws(SnapshotFailure) {
        try files.withLock { (_) throws(SnapshotFailure) in
            let snapshot = view.snapshot
            if snapshot.point.index > flushed.index { try save(snapshot) }
        }
    }

    private func save(_ snapshot: ControllerSnapshot) throws(SnapshotFailure) {
        let bytes = try Self.encode(snapshot)
        do {
            if log.durableIndex < snapshot.point.index { try log.sync() }
            try fileSystem.replaceFile(folder.file, with: bytes)
        } catch {
            throw SnapshotFailure("\(error)")
        }
        saved.withLock { $0 = snapshot.point }
    }

    private static func encode(_ snapshot: ControllerSnapshot) throws(SnapshotFailure) -> [UInt8] {
        let bytes = snapshot.encoded
        guard bytes.count <= ControllerSnapshot.bytesMax else {
            throw SnapshotFailure(
                "the controller's state has \(bytes.count) bytes, but the limit is "
                    + "\(ControllerSnapshot.bytesMax): delete topics")
        }
        return bytes
    }

    // MARK: to another member

    /// Writes the current state to a checkpoint folder for sending.
    package func checkpoint(_ number: UInt64) throws(SnapshotFailure) -> SnapshotCheckpoint {
        let snapshot = view.snapshot
        guard snapshot.point.index > 0 else {
            throw SnapshotFailure("the controller has applied nothing yet, so no snapshot is needed")
        }
        return try folder.checkpoint(number, try Self.encode(snapshot), at: snapshot.point)
    }

    /// Does nothing: a transfer only reads its checkpoint.
    package func sending(_ isUnderWay: Bool) {}

    // MARK: from another member

    /// Validates the received files, and deletes them if they are unusable.
    package func check(_ manifest: SnapshotManifest) throws(SnapshotFailure) {
        do throws(SnapshotFailure) {
            _ = try Self.received(manifest, in: folder)
        } catch {
            // The same files would fail again.
            try? fileSystem.removeTree(incomingFolder)
            throw error
        }
    }

    private static func received(
        _ manifest: SnapshotManifest, in folder: SnapshotFolder
    ) throws(SnapshotFailure) -> ControllerSnapshot {
        let bytes = try folder.received(manifest) ?? []
        let snapshot: ControllerSnapshot
        do throws(ControllerSnapshotError) {
            snapshot = try ControllerSnapshot(encoded: bytes, from: folder.incoming)
        } catch {
            throw SnapshotFailure("the received files are refused: \(error)")
        }
        guard snapshot.point == manifest.point else {
            throw SnapshotFailure(
                "the received files are refused: the state ends at entry \(snapshot.point.index), the snapshot at "
                    + "\(manifest.point.index)")
        }
        return snapshot
    }

    /// Replaces the state, the membership and the log with a received snapshot.
    package func install(_ manifest: SnapshotManifest, log: SegmentedLog) throws(SnapshotFailure) {
        try files.withLock { (_) throws(SnapshotFailure) in
            let snapshot = try Self.received(manifest, in: folder)
            try folder.decide(manifest)
            try folder.finish(manifest, with: snapshot.encoded, log: log, membershipFile: membershipFile)
            saved.withLock { $0 = manifest.point }
            view.replace(by: snapshot)
        }
    }

    /// Completes a snapshot installation that a crash interrupted. May be repeated.
    package static func finishInstall(
        _ manifest: SnapshotManifest, log: SegmentedLog, membershipFile: MembershipFile, fileSystem: any FileSystem
    ) throws(SnapshotFailure) {
        let folder = folder(log.path, fileSystem)
        let snapshot = try received(manifest, in: folder)
        try folder.finish(manifest, with: snapshot.encoded, log: log, membershipFile: membershipFile)
    }
}

/// The whole state is in memory, so its one file is mended like metadata.
extension ControllerSnapshots {
    package var duplicatesLog: Bool { false }
    package var stateBytes: UInt64 { 0 }
    package var stateFolder: String? { nil }

    package func scrub(_ position: inout ScrubPosition, bytesMax: Int) -> Int? { nil }

    package func mendMetadata() throws -> [String] {
        try files.withLock { _ in
            let bytes = try fileSystem.scrubFile(folder.file, bytesMax: ControllerSnapshot.bytesMax)
            let isWhole = bytes.map { (try? ControllerSnapshot(encoded: $0, from: folder.file)) != nil }
            let snapshot = view.snapshot
            guard !(isWhole ?? (flushed.index == 0)), snapshot.point.index > 0 else { return [] }
            try save(snapshot)
            return [folder.file]
        }
    }
}
