// The one error of the log: what happened, where in which file, and what a person can do about it.
public import FileIO

/// A failed operation on a log or on a hard state file.
public struct SegmentedLogError: Error, Sendable, Hashable, CustomStringConvertible {
    /// The kinds of failure.
    public enum Code: Sendable, Hashable {
        /// Bytes that were durable are not what was written. Never repaired by guessing.
        case corruption
        /// The log is missing, or holds less than what was recorded as durable: its files were deleted, cut or
        /// replaced.
        case incomplete
        /// Bytes from outside (a peer, a caller) are not a sequence of frames.
        case invalidFrames
        /// The batch does not continue the log (index, term or offset).
        case notContiguous
        /// A frame or a segment would exceed its limit.
        case tooLarge
        /// The log does not hold that index or offset: trimmed away, or not written yet.
        case outOfRange
        /// Written by a newer version, or opened with other options than it was made with.
        case unsupported
        /// An earlier change or sync failed or met corruption, so the file's content is unknown.
        case poisoned
        /// An I/O call failed; see `cause`.
        case disk
    }

    /// Whether files are missing, truncated, replaced or altered, as opposed to an I/O error.
    public var isDamage: Bool { code == .corruption || code == .incomplete }

    /// Whether a read has met damage, or a sector that the device can't deliver. The latter may pass.
    package var isUnreadable: Bool { isDamage || cause?.reason == .device }

    /// The kind of failure.
    public var code: Code
    /// The problem and its remedy, in words. May be empty if there is a `cause`.
    public var message: String
    /// The file, empty when the error is about bytes in memory.
    public var path: String
    /// Position in the file or in the bytes given.
    public var offset: UInt64?
    /// The underlying I/O error, if any.
    public var cause: FileIOError?
    /// Whether the disk was too full to reserve space or create a segment. An append can then be retried.
    public internal(set) var isRepeatable = false

    /// Creates an error that is not repeatable.
    public init(_ code: Code, _ message: String, path: String = "", offset: UInt64? = nil, cause: FileIOError? = nil) {
        self.code = code
        self.message = message
        self.path = path
        self.offset = offset
        self.cause = cause
    }

    /// The message with its cause or its location.
    public var description: String {
        if let cause { return message.isEmpty ? cause.description : "\(message): \(cause)" }
        var place = path
        if let offset { place += (place.isEmpty ? "byte " : " at byte ") + String(offset) }
        return place.isEmpty ? message : "\(place): \(message)"
    }
}

/// Runs a disk operation and turns its error into the log's.
package func onDisk<Result>(_ operation: () throws(FileIOError) -> Result) throws(SegmentedLogError) -> Result {
    do throws(FileIOError) {
        return try operation()
    } catch {
        throw SegmentedLogError(.disk, "", path: error.path, cause: error)
    }
}

/// Runs an operation that allocates disk space before a write. If the disk is full, the error is repeatable.
func makingSpace<Result>(_ operation: () throws(FileIOError) -> Result) throws(SegmentedLogError) -> Result {
    do throws(SegmentedLogError) {
        return try onDisk(operation)
    } catch {
        var error = error
        error.isRepeatable = error.cause?.isLackOfSpace == true
        throw error
    }
}

extension FileIOError {
    /// Excludes syncs: a sync that runs out of space may have lost earlier writes.
    var isLackOfSpace: Bool { reason == .noSpace && operation != .sync && operation != .syncDirectory }
}
