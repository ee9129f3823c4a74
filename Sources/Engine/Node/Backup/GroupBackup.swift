// Streams one group for a backup: its snapshot files and, for a partition, the log's committed frames. It reads one
// chunk at a time, at the caller's pace. Blocks; never reads on the host's thread.
import Base
package import Cluster
import FileIO
package import Raft
import SegmentedLog
import Synchronization

/// A backup of one group as of one entry. Its checkpoint stays on disk until this object is released.
package final class GroupBackup: Sendable {
    /// The name of the file with a partition's log, a sequence of `u32 length | frames`.
    package static let framesName = "frames"
    /// The maximum size of a chunk.
    package static let chunkBytes = 1 << 20

    /// A chunk of a file. The chunks of each file arrive in order.
    package struct Chunk: Sendable {
        /// The file's name.
        package var file: String
        /// The file's next bytes.
        package var bytes: [UInt8]
    }

    /// Keeps a partition's entries from being cleaned away for as long as it lives.
    final class LogHold: Sendable {
        private let release: @Sendable () -> Void

        init(release: @escaping @Sendable () -> Void) { self.release = release }

        deinit { release() }
    }

    private struct Progress {
        /// Files of the checkpoint that are not read to their end.
        var files: ArraySlice<SnapshotManifest.File>
        /// Bytes read from the current file.
        var position: UInt64 = 0
        /// The next entry to read; nil: the group's log is not a part of the copy.
        var nextIndex: LogIndex?
        /// Read, and not handed out yet.
        var frames: ArraySlice<UInt8> = []
        /// The running CRC-32C of the current file.
        var checksum: UInt32 = 0
        var finished: [SnapshotManifest.File] = []
    }

    /// The snapshot format: `partition`, `controller` or a storage engine's name.
    package let format: String
    /// The last entry that the state's files cover, or the one in front of a partition's log.
    package let point: SnapshotPoint
    /// Offset of the next record after `point`.
    package let nextOffset: UInt64
    /// The last entry that the copy covers.
    package let lastIndex: LogIndex

    private let folder: String?
    private let fileSystem: any FileSystem
    private let log: SegmentedLog
    private let hold: LogHold?
    private let progress: Mutex<Progress>

    /// - Parameters:
    ///   - checkpoint: nil for a partition whose log begins with its first entry.
    ///   - applied: the last entry to copy. It was applied when it was read, after the checkpoint was made.
    init(
        of store: any SnapshotStore, _ checkpoint: SnapshotCheckpoint?, log: SegmentedLog, hold: LogHold?,
        applied: LogIndex,
        fileSystem: any FileSystem
    ) {
        let point = checkpoint?.point ?? SnapshotPoint()
        let isLogData = store.format == Self.partitionFormat
        format = store.format
        self.point = point
        nextOffset = checkpoint?.nextOffset ?? 0
        lastIndex = isLogData ? max(applied, point.index) : point.index
        folder = checkpoint?.folder
        self.fileSystem = fileSystem
        (self.log, self.hold) = (log, hold)
        progress = Mutex(Progress(files: (checkpoint?.files ?? [])[...], nextIndex: isLogData ? point.index + 1 : nil))
    }

    /// The snapshot format of a partition, whose log is its data.
    package static let partitionFormat = "partition"

    deinit {
        // If this fails, the node's next start removes the folder.
        if let folder { try? fileSystem.removeTree(folder) }
    }

    /// The files with their checksums; complete once ``next()`` has returned nil.
    package var files: [SnapshotManifest.File] { progress.withLock { $0.finished } }

    /// Reads the next chunk; nil at the end.
    /// - Throws: `SnapshotFailure` if a file is unreadable or damaged, or if retention removed unread entries. In the
    ///   last case, restart the backup.
    package func next() throws(SnapshotFailure) -> Chunk? {
        let result = progress.withLock { progress in
            Result { () throws(SnapshotFailure) -> Chunk? in
                if let file = progress.files.first { return try readFile(file, &progress) }
                return try readFrames(&progress)
            }
        }
        return try result.get()
    }

    private func readFile(_ file: SnapshotManifest.File, _ progress: inout Progress) throws(SnapshotFailure) -> Chunk {
        let count = Int(min(UInt64(Self.chunkBytes), file.byteCount - progress.position))
        let bytes: [UInt8]
        do throws(FileIOError) {
            bytes = try fileSystem.open("\(folder ?? "")/\(file.name)", .read).read(count: count, at: progress.position)
        } catch {
            throw SnapshotFailure("\(error)")
        }
        progress.checksum = bytes[...].checksum(after: progress.checksum)
        progress.position += UInt64(bytes.count)
        if progress.position == file.byteCount || bytes.count < count {
            guard progress.position == file.byteCount, progress.checksum == file.checksum else {
                throw SnapshotFailure(
                    "\(file.name) of \(format) is damaged on this node's disk: copy from another node")
            }
            progress.finished.append(file)
            progress.files.removeFirst()
            (progress.position, progress.checksum) = (0, 0)
        }
        return Chunk(file: file.name, bytes: bytes)
    }

    private func readFrames(_ progress: inout Progress) throws(SnapshotFailure) -> Chunk? {
        guard let next = progress.nextIndex else { return nil }
        if progress.frames.isEmpty, next <= lastIndex {
            do throws(SegmentedLogError) {
                let batch = try log.read(from: next, through: lastIndex, maxBytes: Self.chunkBytes)
                guard !batch.isEmpty else { throw SegmentedLogError(.outOfRange, "entry \(next) is not in the log") }
                var writer = ByteWriter()
                writer.write(counted: batch.bytes)
                progress.frames = writer.bytes[...]
                progress.nextIndex = batch.lastIndex + 1
            } catch {
                throw SnapshotFailure("\(error)")
            }
        }
        let bytes = Array(progress.frames.prefix(Self.chunkBytes))
        guard !bytes.isEmpty else {
            progress.finished.append(
                .init(name: Self.framesName, byteCount: progress.position, checksum: progress.checksum))
            progress.nextIndex = nil
            return nil
        }
        progress.frames = progress.frames.dropFirst(bytes.count)
        progress.position += UInt64(bytes.count)
        progress.checksum = bytes[...].checksum(after: progress.checksum)
        return Chunk(file: Self.framesName, bytes: bytes)
    }
}
