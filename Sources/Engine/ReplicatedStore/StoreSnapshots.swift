// An outgoing snapshot is a checkpoint made of hard links. An incoming snapshot replaces the store's folder; a crash at
// any step leaves either the old or the new store. These calls block, so use threads that may block.
package import Base
package import Cluster
package import FileIO
package import Raft
package import SegmentedLog
package import Storage

/// Creates and installs Raft snapshots of a state machine's key-value store.
///
/// `directory` holds the store in `<engine>`, received files in `<engine>.incoming`, and outgoing files in
/// `checkpoint-<n>`.
///
/// An installation commits by writing the manifest to `<engine>.install`. It then removes the old folder, renames the
/// received one, stores the membership, resets the log and removes the manifest. If a node finds the manifest at
/// startup, recovery completes the remaining steps.
package final class StoreSnapshots: SnapshotStore {
    /// The file system that holds the store and its snapshots.
    package let fileSystem: any FileSystem
    private let directory: String
    private let kind: StorageEngineKind
    private let options: StoreOptions
    private let store: SwitchableStore
    /// The file in which an installation stores the snapshot's membership.
    package let membershipFile: MembershipFile
    /// A cap on `SnapshotSettings.logRetainedBytes`. The log itself may be larger.
    package let logRetainedBytesMax: UInt64
    private let checkContent: @Sendable (any StorageEngine) throws(StorageError) -> Void

    /// Creates the snapshot support for a store whose folder is in `directory`.
    ///
    /// `logRetainedBytesMax` caps `SnapshotSettings.logRetainedBytes`. `check` must throw if the state machine can't
    /// read its state from a received store.
    package init(
        store: SwitchableStore, membershipFile: MembershipFile, directory: String, kind: StorageEngineKind,
        options: StoreOptions, fileSystem: any FileSystem, logRetainedBytesMax: UInt64 = .max,
        check: @escaping @Sendable (any StorageEngine) throws(StorageError) -> Void
    ) {
        self.logRetainedBytesMax = logRetainedBytesMax
        checkContent = check
        self.store = store
        self.membershipFile = membershipFile
        self.directory = directory
        self.kind = kind
        self.options = options
        self.fileSystem = fileSystem
    }

    /// The snapshot format, which is the storage engine's name.
    package var format: String { kind.rawValue }
    /// The folder that receives the files of an incoming snapshot.
    package var incomingFolder: String { Self.incoming(directory, kind) }
    /// The newest log entry that the store's files cover.
    package var flushed: SnapshotPoint {
        let flushed = store.flushed
        return SnapshotPoint(index: flushed.index, term: flushed.term)
    }

    private static func incoming(_ directory: String, _ kind: StorageEngineKind) -> String {
        "\(directory)/\(kind.rawValue).incoming"
    }

    private static func marker(_ directory: String, _ kind: StorageEngineKind) -> String {
        "\(directory)/\(kind.rawValue).install"
    }

    private static let checkpointPrefix = "checkpoint-"

    /// A folder in `directory` that is removed whenever the replica is opened.
    package static func scratchFolder(_ name: String, in directory: String) -> String {
        "\(directory)/\(checkpointPrefix)\(name)"
    }

    /// Holds a manifest of the most files that a snapshot can have.
    private static let markerBytesMax: Int = 64 << 20

    /// Makes all applied entries durable in the store's files.
    package func flush() throws(SnapshotFailure) {
        do throws(StorageError) {
            try store.flush()
        } catch {
            throw SnapshotFailure("\(error)")
        }
    }

    /// Exports the store to the folder `checkpoint-<number>` and lists its files with sizes and checksums.
    package func checkpoint(_ number: UInt64) throws(SnapshotFailure) -> SnapshotCheckpoint {
        let folder = "\(directory)/\(Self.checkpointPrefix)\(number)"
        do {
            try fileSystem.removeTree(folder)
            let export = try store.export(to: folder)
            var files: [SnapshotManifest.File] = []
            for name in try fileSystem.list(folder) {
                if let known = export.knownFiles.first(where: { $0.name == name }) {
                    files.append(.init(name: name, byteCount: known.byteCount, checksum: known.checksum))
                } else {
                    files.append(try SnapshotManifest.File(name, in: folder, fileSystem))
                }
            }
            return SnapshotCheckpoint(
                folder: folder, point: SnapshotPoint(index: export.position.index, term: export.position.term),
                files: files)
        } catch {
            try? fileSystem.removeTree(folder)
            throw SnapshotFailure("\(error)")
        }
    }

    /// Postpones compaction while a snapshot is being sent, and resumes it afterwards.
    package func sending(_ isUnderWay: Bool) { store.putOffCompaction(isUnderWay) }

    /// Validates the received files by opening them as a store, with little memory, and reading all entries.
    /// - Complexity: O(bytes) of the received files.
    package func check(_ manifest: SnapshotManifest) throws(SnapshotFailure) {
        let scratch = Self.scratchFolder("received", in: directory)
        do throws(StorageError) {
            try ReceivedStore.check(
                manifest.files.map(\.name), in: incomingFolder, scratch: scratch, kind: kind, fileSystem: fileSystem,
                options: options
            ) { (store) throws(StorageError) in
                let flushed = store.flushed
                guard flushed == LogPosition(index: manifest.point.index, term: manifest.point.term) else {
                    throw .corruption(
                        path: incomingFolder, position: 0,
                        detail: "the store ends at entry \(flushed.index) of term \(flushed.term), the snapshot at "
                            + "\(manifest.point.index) of term \(manifest.point.term)")
                }
                try checkContent(store)
            }
        } catch {
            // A local I/O error does not prove that the files are bad, so they are kept.
            if case .io = error {} else { try? fileSystem.removeTree(incomingFolder) }
            throw SnapshotFailure("the received files are refused: \(error)")
        }
    }

    /// Replaces the store with the received files and resets `log` to continue after the snapshot.
    package func install(_ manifest: SnapshotManifest, log: SegmentedLog) throws(SnapshotFailure) {
        do {
            try fileSystem.replaceFile(Self.marker(directory, kind), with: manifest.fileBytes)
            try store.replace { () throws(StorageError) in
                do throws(FileIOError) {
                    try Self.switchFolders(directory, kind, fileSystem)
                } catch {
                    throw .io(error)
                }
                return try openStore(
                    kind: kind, directory: "\(directory)/\(kind.rawValue)", fileSystem: fileSystem, options: options)
            }
            let flushed = store.flushed
            guard flushed == LogPosition(index: manifest.point.index, term: manifest.point.term) else {
                throw SnapshotFailure(
                    "the received files end at entry \(flushed.index), the snapshot at \(manifest.point.index); "
                        + "restore this node's data folder")
            }
            try Self.finish(manifest, log, membershipFile, directory, kind, fileSystem)
        } catch {
            throw SnapshotFailure("\(error)")
        }
    }

    /// Puts the received folder in the place of the store's. Does nothing when that was done before.
    private static func switchFolders(
        _ directory: String, _ kind: StorageEngineKind, _ fileSystem: any FileSystem
    ) throws(FileIOError) {
        let (folder, received) = ("\(directory)/\(kind.rawValue)", incoming(directory, kind))
        guard try fileSystem.exists(received) else { return }
        try fileSystem.removeTree(folder)
        try fileSystem.syncDirectory(directory)
        try fileSystem.rename(received, to: folder)
        try fileSystem.syncDirectory(directory)
    }

    private static func finish(
        _ manifest: SnapshotManifest, _ log: SegmentedLog, _ membershipFile: MembershipFile, _ directory: String,
        _ kind: StorageEngineKind, _ fileSystem: any FileSystem
    ) throws {
        let point = manifest.point
        try membershipFile.store(index: point.index, membership: manifest.membership)
        // The reset may have finished before a crash. No entry is appended until the manifest is removed.
        if log.firstIndex != point.index + 1 || log.term(at: point.index) != point.term {
            try log.reset(to: point.index, term: point.term, nextOffset: manifest.nextOffset)
        }
        try fileSystem.remove(marker(directory, kind))
        try fileSystem.syncDirectory(directory)
    }

    // MARK: when a node starts

    /// Completes an interrupted folder replacement and removes old checkpoints. Call it before opening the store.
    /// - Returns: the manifest to pass to `finishRecovery`, or nil if no installation was interrupted.
    package static func recover(
        directory: String, kind: StorageEngineKind, fileSystem: any FileSystem
    ) throws(SnapshotFailure) -> SnapshotManifest? {
        do throws(FileIOError) {
            for name in try fileSystem.list(directory) where name.hasPrefix(checkpointPrefix) {
                try fileSystem.removeTree("\(directory)/\(name)")
            }
            let path = marker(directory, kind)
            guard let bytes = try fileSystem.readFile(path, bytesMax: markerBytesMax) else { return nil }
            guard let manifest = SnapshotManifest(fileBytes: bytes) else {
                throw FileIOError(
                    operation: .read, path: path, reason: .other,
                    detail: "the file is not a valid snapshot manifest; restore this node's data folder")
            }
            // A killed process may have renamed it without making the name durable.
            try fileSystem.syncDirectory(directory)
            try switchFolders(directory, kind, fileSystem)
            return manifest
        } catch {
            throw SnapshotFailure("\(error)")
        }
    }

    /// Completes an interrupted installation: stores the membership and resets `log` to continue after the snapshot.
    ///
    /// Reopen the log afterwards, because the results of its earlier recovery are stale.
    package static func finishRecovery(
        _ manifest: SnapshotManifest, log: SegmentedLog, membershipFile: MembershipFile, directory: String,
        kind: StorageEngineKind, fileSystem: any FileSystem
    ) throws(SnapshotFailure) {
        do {
            try finish(manifest, log, membershipFile, directory, kind, fileSystem)
        } catch {
            throw SnapshotFailure("\(error)")
        }
    }
}

extension StoreSnapshots {
    package var duplicatesLog: Bool { true }
    package var stateBytes: UInt64 { store.activity.fileBytes + UInt64(store.memory.unwrittenBytes) }
    package var stateFolder: String? { "\(directory)/\(kind.rawValue)" }

    package func mendMetadata() throws -> [String] { try store.mendMetadata().map { [$0] } ?? [] }

    package func scrub(_ position: inout ScrubPosition, bytesMax: Int) throws(SnapshotFailure) -> Int? {
        do throws(StorageError) {
            return try store.scrub(&position, bytesMax: bytesMax)
        } catch {
            let isUnreadable = if case .io(let cause) = error { cause.reason == .device } else { false }
            throw SnapshotFailure("\(error)", isDamage: error.isDamage || isUnreadable, mayPass: isUnreadable)
        }
    }
}
