// Former names of this module's API, for programs that were written against them. Strata's own code must not use them.
public import FileIO
internal import Synchronization

/// How far a write has to get before it is acknowledged.
@available(*, deprecated, message: "use WriteDurability of FileIO; .none is now as durable as .process")
public enum Durability: UInt8, Sendable, Hashable, CaseIterable, Comparable {
    /// The same as `process`.
    case none
    /// Survives a crash of the process.
    case process
    /// Survives a power cut.
    case power

    /// Orders the levels from the weakest to the strongest.
    public static func < (one: Durability, other: Durability) -> Bool { one.rawValue < other.rawValue }
}

/// The options of a stand-alone store's log.
@available(*, deprecated, message: "use logSegmentBytes, groupBytesMax and waitSecondsMax of StandaloneOptions")
public struct WALOptions: Sendable, Hashable {
    /// See ``StandaloneOptions/logSegmentBytes``.
    public var fileBytes = StandaloneOptions().logSegmentBytes
    /// See ``StandaloneOptions/groupBytesMax``.
    public var groupBytesMax = StandaloneOptions().groupBytesMax
    /// See ``StandaloneOptions/waitSecondsMax``.
    public var waitSecondsMax = StandaloneOptions().waitSecondsMax

    /// Creates the default options.
    public init() {}
}

extension StandaloneOptions {
    /// The three options of the log as one value.
    @available(*, deprecated, message: "use logSegmentBytes, groupBytesMax and waitSecondsMax")
    public var wal: WALOptions {
        get {
            var wal = WALOptions()
            (wal.fileBytes, wal.groupBytesMax, wal.waitSecondsMax) = (logSegmentBytes, groupBytesMax, waitSecondsMax)
            return wal
        }
        set {
            (logSegmentBytes, groupBytesMax, waitSecondsMax) = (
                newValue.fileBytes, newValue.groupBytesMax, newValue.waitSecondsMax
            )
        }
    }
}

extension StandaloneStore {
    /// Writes a batch, and returns the sequence of its first operation.
    @available(*, deprecated, message: "pass a WriteDurability; .none is now as durable as .process")
    @discardableResult
    // `.process` and `.power` exist in both types, and must choose the current one.
    @_disfavoredOverload
    public func write(_ batch: WriteBatch, durability: Durability) throws(StorageError) -> UInt64 {
        try write(batch, durability: durability == .power ? WriteDurability.power : .process)
    }
}

extension StorageSalvage {
    /// Copies every readable key of a store into a new store.
    @available(*, deprecated, message: "pass logSegmentBytes instead of wal")
    public static func salvage(
        _ directory: String, to destination: String, fileSystem: any FileSystem, options: StoreOptions = StoreOptions(),
        wal: WALOptions
    ) throws(StorageError) -> SalvageReport {
        try salvage(
            directory, to: destination, fileSystem: fileSystem, options: options, logSegmentBytes: wal.fileBytes)
    }
}

/// The former name of ``StoreSnapshot``.
@available(*, deprecated, renamed: "StoreSnapshot")
public typealias FrozenStore = StoreSnapshot

extension KeyValueStore {
    /// Returns a snapshot of the applied state.
    @available(*, deprecated, renamed: "storeSnapshot()")
    public func freeze() -> any StoreSnapshot { storeSnapshot() }
}

/// One of several threads that insert into a skip list.
@available(*, deprecated, message: "a skip list has one writer at a time; call insert(key:sequence:kind:value:)")
public struct SkipListWriter: ~Copyable, Sendable {
    /// Makes the writers of all lists take turns. Readers need no lock.
    fileprivate static let lock = Mutex(())

    /// Creates a writer. The list draws the heights of its nodes itself, so `seed` has no effect.
    public init(_ list: borrowing SkipList, seed: UInt64) {}
}

extension SkipList {
    /// Inserts an entry while other threads do the same. Returns false if the list is full.
    @available(*, deprecated, message: "it takes a lock; call insert(key:sequence:kind:value:) from one thread")
    public func insertConcurrently(
        key: UnsafeRawBufferPointer, sequence: UInt64, kind: OperationKind, value: UnsafeRawBufferPointer,
        writer: borrowing SkipListWriter
    ) -> Bool {
        SkipListWriter.lock.withLock { _ in insert(key: key, sequence: sequence, kind: kind, value: value) }
    }
}
