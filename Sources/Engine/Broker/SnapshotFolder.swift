// Snapshots whose state is one small file beside the log: a partition's producer table or the controller's state. A
// crash at any step of an installation leaves either the old state and log or the new ones. The file's content is
// opaque here. All methods block.
package import Cluster
package import FileIO
import Raft
import SegmentedLog

/// The snapshot files in a log's folder: the state file, `incoming` for received files and `checkpoint-<n>` for files
/// being sent.
///
/// An installation first writes the manifest to `install`; this is its commit point. It then replaces the state, the
/// membership and the log, and deletes the manifest. A node that finds the manifest at startup repeats these steps.
package struct SnapshotFolder: Sendable {
    /// The log's folder.
    let path: String
    /// The state file's name, also in checkpoints and in `incoming`.
    let fileName: String
    let fileSystem: any FileSystem

    /// The controller's state is the largest of these files.
    static let fileBytesMax: Int = ControllerSnapshot.bytesMax
    private static let incomingName = "incoming"
    private static let checkpointPrefix = "checkpoint-"
    private static func marker(_ path: String) -> String { "\(path)/install" }

    var file: String { "\(path)/\(fileName)" }
    var incoming: String { "\(path)/\(Self.incomingName)" }

    /// Writes the state to a folder of its own, from which it is sent.
    func checkpoint(
        _ number: UInt64, _ bytes: [UInt8], at point: SnapshotPoint, nextOffset: UInt64 = 0
    ) throws(SnapshotFailure) -> SnapshotCheckpoint {
        try checkpoint(number) { target in
            (bytes, SnapshotCheckpoint(folder: target, point: point, nextOffset: nextOffset, files: []))
        }
    }

    /// Writes a checkpoint that has further files beside the state.
    /// - Parameter fill: puts the further files into the folder, and returns the state and the checkpoint without the
    ///   state's file.
    func checkpoint(
        _ number: UInt64, fill: (String) throws -> (state: [UInt8], checkpoint: SnapshotCheckpoint)
    ) throws(SnapshotFailure) -> SnapshotCheckpoint {
        let target = "\(path)/\(Self.checkpointPrefix)\(number)"
        do {
            try fileSystem.removeTree(target)
            try fileSystem.createDirectory(target)
            var (bytes, checkpoint) = try fill(target)
            try fileSystem.replaceFile("\(target)/\(fileName)", with: bytes)
            checkpoint.files.insert(try SnapshotManifest.File(fileName, in: target, fileSystem), at: 0)
            return checkpoint
        } catch {
            try? fileSystem.removeTree(target)
            throw SnapshotFailure("\(error)")
        }
    }

    /// The received state; nil when the snapshot has other files.
    /// - Parameter isFurther: whether a file may come beside the state.
    func received(
        _ manifest: SnapshotManifest, isFurther: (String) -> Bool = { _ in false }
    ) throws(SnapshotFailure) -> [UInt8]? {
        guard manifest.files.map(\.name).filter({ !isFurther($0) }) == [fileName] else { return nil }
        do throws(FileIOError) {
            return try fileSystem.readFile("\(incoming)/\(fileName)", bytesMax: Self.fileBytesMax)
        } catch {
            throw SnapshotFailure("\(error)")
        }
    }

    /// Commits to installing a received snapshot. Call ``finish(_:with:log:membershipFile:)`` next.
    func decide(_ manifest: SnapshotManifest) throws(SnapshotFailure) {
        do throws(FileIOError) {
            try fileSystem.replaceFile(Self.marker(path), with: manifest.fileBytes)
        } catch {
            throw SnapshotFailure("\(error)")
        }
    }

    /// Installs a snapshot whose manifest is written. May be repeated.
    /// - Parameter bytes: the received state.
    func finish(
        _ manifest: SnapshotManifest, with bytes: [UInt8], log: SegmentedLog, membershipFile: MembershipFile
    ) throws(SnapshotFailure) {
        let point = manifest.point
        do {
            try fileSystem.replaceFile(file, with: bytes)
            try membershipFile.store(index: point.index, membership: manifest.membership)
            // The reset may have happened before a crash. Nothing is appended until the manifest is deleted.
            if log.firstIndex != point.index + 1 || log.term(at: point.index) != point.term {
                try log.reset(to: point.index, term: point.term, nextOffset: manifest.nextOffset)
            }
            try fileSystem.remove(Self.marker(path))
            try fileSystem.syncDirectory(path)
            try fileSystem.removeTree(incoming)
        } catch {
            throw SnapshotFailure("\(error)")
        }
    }

    /// Removes checkpoints and received files that an earlier run left in a log's folder. Comes before the log is
    /// opened.
    /// - Returns: a snapshot whose installation was interrupted and has to be finished: by
    ///   ``PartitionSnapshots/finishInstall(_:of:log:membershipFile:fileSystem:)`` or
    ///   ``ControllerSnapshots/finishInstall(_:log:membershipFile:fileSystem:)``. The log's recovery result is obsolete
    ///   after that.
    package static func recover(
        _ folder: String, fileSystem: any FileSystem
    ) throws(SnapshotFailure) -> SnapshotManifest? {
        do throws(FileIOError) {
            guard try fileSystem.exists(folder) else { return nil }
            let names = try fileSystem.list(folder)
            for name in names where name.hasPrefix(checkpointPrefix) { try fileSystem.removeTree("\(folder)/\(name)") }
            let path = marker(folder)
            guard let bytes = try fileSystem.readFile(path, bytesMax: fileBytesMax) else {
                if names.contains(incomingName) { try fileSystem.removeTree("\(folder)/\(incomingName)") }
                return nil
            }
            guard let manifest = SnapshotManifest(fileBytes: bytes) else {
                throw FileIOError(
                    operation: .read, path: path, reason: .other,
                    detail: "it is not a valid manifest; restore this folder from a backup")
            }
            return manifest
        } catch {
            throw SnapshotFailure("\(error)")
        }
    }
}
