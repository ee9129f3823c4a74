// The interface to a state machine's files, for trimming its log and sending snapshots. Blocking calls never run on the
// host's thread.
package import Base
package import FileIO
package import Raft
package import SegmentedLog

/// The files behind a state machine. The throwing methods block, and calls may overlap: snapshot tasks, the log writer
/// and backups run on different threads.
package protocol SnapshotStore: AnyObject, Sendable {
    /// The file system that holds the files.
    var fileSystem: any FileSystem { get }
    /// The name of the storage format. A member with another format can't use the files.
    var format: String { get }
    /// The folder for received files. It is on the same file system as the state, so that they can replace it.
    var incomingFolder: String { get }
    /// Whether the incoming folder may hold files from before a restart. They are removed after a while.
    var mayHaveLeftovers: Bool { get }
    /// The newest entry that the files cover. Any thread.
    var flushed: SnapshotPoint { get }
    /// The file that stores the membership as of the log's start.
    var membershipFile: MembershipFile { get }

    /// A cap on ``SnapshotSettings/logRetainedBytes``. A small state, which is quick to send, can lower it.
    var logRetainedBytesMax: UInt64 { get }

    /// The first entry to keep; nil if the log is trimmed by size. Any thread may read it; it does not block.
    var firstIndexKept: LogIndex? { get }

    /// Writes everything applied so far to files.
    func flush() throws(SnapshotFailure)

    /// Makes a checkpoint in a folder of its own; `number` tells it from earlier ones.
    func checkpoint(_ number: UInt64) throws(SnapshotFailure) -> SnapshotCheckpoint

    /// Tells the store whether a snapshot is being sent, so that it can defer other disk I/O. Any thread may call it;
    /// it does not block.
    func sending(_ isUnderWay: Bool)

    /// Validates every byte of the files in ``incomingFolder``, without changing them or the state.
    /// - Throws: if the files can't be read or can't replace the state. Bad files are removed, so that a retry does not
    ///   reuse them.
    func check(_ manifest: SnapshotManifest) throws(SnapshotFailure)

    /// Replaces the state with the checked files in ``incomingFolder`` and restarts `log` after the snapshot.
    /// Durable on return; after a crash at any moment the node opens with either the old state and log or the new ones.
    func install(_ manifest: SnapshotManifest, log: SegmentedLog) throws(SnapshotFailure)

    /// Whether the files hold a second copy of what the log says. The log then gives way when disk space is needed.
    var duplicatesLog: Bool { get }
    /// About the space that the files take. Any thread may read it; it does not block.
    var stateBytes: UInt64 { get }
    /// The folder of the files, unless it is the log's.
    var stateFolder: String? { get }

    /// Checks about `bytesMax` bytes from `position` on, as the device holds them, because the files are written once
    /// and may lie unread for long. Blocks.
    /// - Returns: the bytes read; nil if all files were read.
    /// - Throws: if the bytes were not found whole. ``SnapshotFailure/isDamage`` says whether the files are the cause.
    func scrub(_ position: inout ScrubPosition, bytesMax: Int) throws(SnapshotFailure) -> Int?

    /// Checks the small files that only a start reads, and rewrites the damaged ones from memory. Blocks.
    /// - Returns: their paths.
    func mendMetadata() throws -> [String]
}

extension SnapshotStore {
    /// By default, only the snapshot settings limit the retained log.
    package var logRetainedBytesMax: UInt64 { .max }
    /// By default, the log is trimmed by size.
    package var firstIndexKept: LogIndex? { nil }
    /// By default, leftover files may exist.
    package var mayHaveLeftovers: Bool { true }
}

/// A checkpoint on disk.
package struct SnapshotCheckpoint: Hashable, Sendable {
    /// The folder that holds the checkpoint's files.
    package var folder: String
    /// The last entry that the files cover.
    package var point: SnapshotPoint
    /// Offset of the next record after `point`; 0 where entries hold no records.
    package var nextOffset: UInt64
    /// The files in the folder.
    package var files: [SnapshotManifest.File]
    /// Describes an existing checkpoint.
    package init(folder: String, point: SnapshotPoint, nextOffset: UInt64 = 0, files: [SnapshotManifest.File]) {
        self.folder = folder
        self.point = point
        self.nextOffset = nextOffset
        self.files = files
    }
}

/// An error of a snapshot task.
package struct SnapshotFailure: Error, Sendable, CustomStringConvertible {
    /// A message that gives the cause.
    package var description: String
    /// The bytes that the disk lacks for a snapshot, if that is the cause.
    var lackingBytes: UInt64?
    /// Whether a scrub has found a file altered, missing or unreadable (EIO). Other failures prove nothing.
    package var isDamage: Bool = false
    /// Whether the device has refused a read. Unlike wrong bytes, that may pass.
    package var mayPass: Bool = false

    /// Creates a failure with a message.
    package init(_ description: String) { self.description = description }

    package init(_ description: String, isDamage: Bool, mayPass: Bool) {
        (self.description, self.isDamage, self.mayPass) = (description, isDamage, mayPass)
    }
}

/// A group's background task: it reads, writes or checks snapshot files, or trims the log.
package struct SnapshotTask: Sendable {
    /// The number of independent tasks worth running at once: the disk writes one chunk while a thread prepares the
    /// next.
    package static let independentMax = 2

    /// The group that submitted the task.
    package let group: GroupID
    /// Whether the task may run concurrently with other tasks and overtake them.
    package let isIndependent: Bool
    /// Sends an encoded message to a member on the snapshot lane. May drop it; must not block.
    package typealias Send = (_ message: [UInt8], _ peer: NodeID) -> Void
    private let body: @Sendable (Send) -> SnapshotOutcome

    init(group: GroupID, isIndependent: Bool = false, _ body: @escaping @Sendable () -> SnapshotOutcome) {
        self.init(group: group, isIndependent: isIndependent, sending: { _ in body() })
    }

    init(group: GroupID, isIndependent: Bool = false, sending body: @escaping @Sendable (Send) -> SnapshotOutcome) {
        self.group = group
        self.isIndependent = isIndependent
        self.body = body
    }

    /// Runs the task. Call it on a thread that may block, in submission order unless the task is independent.
    /// - Parameter send: sends a chunk on the same thread, while it is still in the CPU cache.
    package func perform(_ send: Send) -> SnapshotOutcome { body(send) }
}

/// How a ``SnapshotTask`` ended. Goes back to the group that asked for it.
package struct SnapshotOutcome: Sendable {
    enum Content: Sendable {
        case trimmed(SnapshotFailure?)
        case checkpointed(Result<SnapshotCheckpoint, SnapshotFailure>)
        /// A chunk was read and sent; the bytes of its message.
        case sent(transfer: UInt64, attempt: Int, Result<Int, SnapshotFailure>)
        /// The `IncomingFiles` identify the attempt. Outcomes of earlier attempts are ignored, even within one
        /// transfer.
        case prepared(IncomingFiles, Result<[UInt64], SnapshotFailure>)
        case written(IncomingFiles, Result<Int, SnapshotFailure>)
        case verified(IncomingFiles, SnapshotFailure?)
        /// A folder that is not needed any more.
        case removed(SnapshotFailure?)
        case scrubbed(ScrubStep)
        /// Whether there were damaged copies to remove.
        case discardedCopies(Result<Bool, SnapshotFailure>)
    }
    let content: Content
}

/// The installation of a received snapshot, as part of a ``StorageRequest``.
package struct SnapshotInstall: Sendable {
    var store: any SnapshotStore
    var manifest: SnapshotManifest

    func perform(log: SegmentedLog) throws(SnapshotFailure) {
        try store.install(manifest, log: log)
    }
}
