// The one error of the storage module. Corruption is named by file and position, because "corruption" alone helps
// nobody.
public import FileIO
internal import Memory
internal import SegmentedLog

/// Why a storage call failed.
public enum StorageError: Error, Hashable, Sendable {
    /// The disk refused a call. After one of these on a write the store may be read-only; see ``readOnly(_:)``.
    case io(FileIOError)
    /// Bytes on disk are not what was written. `position` is the byte offset in the file, or 0 if it is not known.
    case corruption(path: String, position: UInt64, detail: String)
    /// A file or a part of the log that the store needs is missing.
    case missingFile(path: String)
    /// The folder was written by another version of Strata.
    case unsupportedVersion(path: String, found: UInt32, supported: UInt32)
    /// A key exceeds ``StorageLimits/keyBytesMax``.
    case keyTooLong(bytes: Int)
    /// A value exceeds ``StorageLimits/valueBytesMax``.
    case valueTooLong(bytes: Int)
    /// The write batch is malformed or too large.
    case invalidBatch(String)
    /// A log entry was applied again or out of order.
    case staleEntry(index: UInt64, applied: UInt64)
    /// The store was closed, or an earlier failure stopped writing. Reads go on, writes don't.
    case readOnly(String)
    /// The allocator has no memory left.
    case outOfMemory(String)
    /// The store has run out of sequence or file numbers and can't apply more entries.
    ///
    /// Normal use never gets there, but a store received from a peer may claim such numbers.
    case exhausted(String)
}

extension StorageError: CustomStringConvertible {
    /// A message that says what happened. It names no remedy for damage: only the store's owner knows of other copies.
    public var description: String {
        switch self {
        case .io(let error): error.description
        case .corruption(let path, let position, let detail): "\(path) is corrupt at byte \(position): \(detail)"
        case .missingFile(let path): "\(path) is missing"
        case .unsupportedVersion(let path, let found, let supported):
            "\(path) has format version \(found), this build reads version \(supported); use the build that wrote it"
        case .keyTooLong(let bytes): "a key of \(bytes) bytes is too long; the limit is \(StorageLimits.keyBytesMax)"
        case .valueTooLong(let bytes):
            "a value of \(bytes) bytes is too long; the limit is \(StorageLimits.valueBytesMax)"
        case .invalidBatch(let detail): "not a write batch: \(detail)"
        case .staleEntry(let index, let applied):
            "log entry \(index) was applied before (the store is at \(applied)); apply each entry once, in order"
        case .readOnly(let cause):
            "the store is read-only since an earlier failure (\(cause)); fix the disk and restart the node"
        case .outOfMemory(let detail), .exhausted(let detail): detail
        }
    }
}

/// Runs a disk call, turning its error into this module's.
@inline(__always)  // a plain do/catch by another name
func disk<Result: ~Copyable>(
    _ call: () throws(FileIOError) -> Result
) throws(StorageError) -> Result {
    do throws(FileIOError) {
        return try call()
    } catch {
        throw .io(error)
    }
}

extension StorageError {
    static let closed: StorageError = .readOnly("the store was closed")

    /// A write was not made because it would leave the logs on the same disk no space.
    static func exceedsScratchSpace(in directory: String) -> StorageError {
        .io(FileIOError(operation: .write, path: directory, reason: .noSpace, detail: "the disk is nearly full"))
    }

    /// True when the call can be made again once there is space: no sync failed, so nothing was lost.
    package var isOnlyLackOfSpace: Bool {
        guard case .io(let cause) = self else { return false }
        return cause.reason == .noSpace && cause.operation != .sync && cause.operation != .syncDirectory
    }

    /// The error that later writes get after this one has stopped writing. Read errors stay as they are, because they
    /// affect only this store. Others become `readOnly`, because the disk's content is unknown.
    var ofLaterWrites: StorageError {
        switch self {
        case .corruption, .missingFile, .readOnly: self
        case .io(let error) where [.read, .map, .size, .list, .exists].contains(error.operation): self
        default: .readOnly(description)
        }
    }

    init(_ error: MemoryError) {
        self = .outOfMemory(error.description)
    }

    init(_ error: SegmentedLogError) {
        self =
            switch (error.code, error.cause) {
            case (.disk, let cause?): .io(cause)
            case (.poisoned, _): .readOnly(error.message)
            case (.corruption, _):
                .corruption(path: error.path, position: error.offset ?? 0, detail: error.message)
            case (.incomplete, _), (.outOfRange, _): .missingFile(path: "\(error.path) (\(error.message))")
            // The frames' magic ends with the version.
            case (.unsupported, _): .unsupportedVersion(path: error.path, found: 2, supported: 1)
            default: .invalidBatch(error.description)
            }
    }
}

/// Runs a call of an allocator, turning its error into this module's.
func allocating<Result>(_ call: () throws(MemoryError) -> Result) throws(StorageError) -> Result {
    do throws(MemoryError) { return try call() } catch { throw StorageError(error) }
}

/// Runs a call of the log, turning its error into this module's.
@inline(__always)  // as disk(_:)
func onLog<Result>(_ call: () throws(SegmentedLogError) -> Result) throws(StorageError) -> Result {
    do throws(SegmentedLogError) {
        return try call()
    } catch {
        throw StorageError(error)
    }
}

/// Bounds of keys and values.
public enum StorageLimits {
    /// The maximum key size: 64 KiB.
    public static let keyBytesMax = 64 * 1024
    /// The maximum key size of a row that the store's owner derives from a key, whose bytes escaping may double.
    package static let rowKeyBytesMax: Int = 2 * keyBytesMax + 1024
    /// The maximum value size: 64 MiB.
    public static let valueBytesMax = 64 * 1024 * 1024
    /// The exclusive limit of operations in one batch: half the range of the 32-bit count field.
    public static let batchOperationsMax = 1 << 31
    /// No store reaches this number of files, entries or bytes. A stored value this large means corruption.
    static let countMax: UInt64 = 1 << 62
}
