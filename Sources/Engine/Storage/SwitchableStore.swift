// Installing a received snapshot replaces a store while it is in use. Callers only see the state jump forward. Running
// reads finish on the old files.
internal import Synchronization

/// A store that forwards every call to a replaceable inner store.
///
/// Each call briefly takes a lock to get the current store.
public final class SwitchableStore: KeyValueStore {
    private struct State: Sendable {
        var current: any KeyValueStore
        var isSwitching = false
        var isHidden: Bool = false
        var observer: (@Sendable (any KeyValueStore) throws(StorageError) -> Void)?
    }
    private let state: Mutex<State>

    /// Creates a wrapper that initially forwards to `store`.
    public init(_ store: any KeyValueStore) {
        state = Mutex(State(current: store))
    }

    /// The store that currently receives the calls.
    public var current: any KeyValueStore { state.withLock { $0.current } }

    /// Closes the current store and continues with the one that `open` returns.
    ///
    /// Until then, reads see the old state. If `open` throws, the old store stays closed: reads work, writes fail.
    public func replace(_ open: () throws(StorageError) -> any KeyValueStore) throws(StorageError) {
        let old = state.withLock { state in
            state.isSwitching = true
            return state.current
        }
        old.close()
        let new = try open()
        do throws(StorageError) {
            let observer = state.withLock { $0.observer }
            try observer?(new)
        } catch {
            new.close()
            throw error
        }
        state.withLock { $0 = State(current: new, isHidden: $0.isHidden, observer: $0.observer) }
    }

    /// The current store, for reads that serve a client; nil from ``discard()`` until ``reveal()``.
    package var readable: (any KeyValueStore)? { state.withLock { $0.isHidden ? nil : $0.current } }

    /// Closes the current store, because an empty one is to replace it. That one must not be read before it has caught
    /// up.
    package func discard() {
        state.withLock { state in
            (state.isSwitching, state.isHidden) = (true, true)
            return state.current
        }.close()
    }

    package func reveal() { state.withLock { $0.isHidden = false } }

    /// Sets the one observer, which sees each replacement before any reader does. If it throws, the replacement fails.
    package func observeReplacement(_ observer: @escaping @Sendable (any KeyValueStore) throws(StorageError) -> Void) {
        state.withLock { $0.observer = observer }
    }

    /// Applies one log entry and returns the sequence of its first operation.
    public func apply(_ batch: WriteBatch, at position: LogPosition) throws(StorageError) -> UInt64 {
        try current.apply(batch, at: position)
    }

    /// Whether the current store applies entries without disk access.
    public var appliesInMemory: Bool { current.appliesInMemory }

    /// Returns the newest value of `key`, or nil if there is none.
    public func get(_ key: [UInt8]) throws(StorageError) -> [UInt8]? { try current.get(key) }

    /// Returns the newest value of a key given as raw bytes, or nil if there is none.
    public func get(_ key: UnsafeRawBufferPointer) throws(StorageError) -> [UInt8]? { try current.get(key) }

    /// Passes the newest value of `key` to `body`, or returns false if that needs the disk.
    public func withValueInMemory(of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        current.withValueInMemory(of: key, body)
    }

    /// Reads what the keys' values need into memory.
    public func prefetch(_ keys: [[UInt8]]) { current.prefetch(keys) }

    /// Returns up to `limit` entries in key order, from `from` (included) to `to` (excluded; nil for no end).
    public func scan(from: [UInt8], to: [UInt8]?, limit: Int) throws(StorageError) -> [KeyValue] {
        try current.scan(from: from, to: to, limit: limit)
    }

    /// The newest applied log entry.
    public var applied: LogPosition { current.applied }
    /// The newest log entry that the current store's files cover.
    public var flushed: LogPosition { current.flushed }
    /// The sequence of the newest applied operation, or 0 if there is none.
    public var lastSequence: UInt64 { current.lastSequence }
    /// Whether writers should wait for maintenance to catch up.
    public var needsBackpressure: Bool { current.needsBackpressure }
    /// How much time the current store's maintenance has.
    public var maintenanceSlack: Double { current.maintenanceSlack }
    /// The current store's memory use.
    public var memory: StoreMemory { current.memory }
    /// The current store's file, compaction and cache statistics.
    public var activity: StoreActivity { current.activity }

    /// Returns how long to throttle writers after applying a batch of `bytes` bytes.
    public func writeDelayNanoseconds(bytes: Int) -> UInt64 { current.writeDelayNanoseconds(bytes: bytes) }

    /// Makes all applied entries durable.
    public func flush() throws(StorageError) { try current.flush() }

    /// Creates a durable copy of the current store at `target`.
    public func export(to target: String) throws(StorageError) -> StoreExport { try current.export(to: target) }

    /// Runs one maintenance step. Returns false if there was none, or if it failed while the store was replaced.
    public func performMaintenance() throws(StorageError) -> Bool {
        try maintain { (store) throws(StorageError) in try store.performMaintenance() }
    }

    /// Flushes one memtable of the current store; see ``performMaintenance()``.
    public func performFlush() throws(StorageError) -> Bool {
        try maintain { (store) throws(StorageError) in try store.performFlush() }
    }

    /// Runs one compaction step of the current store; see ``performMaintenance()``.
    public func performCompaction() throws(StorageError) -> Bool {
        try maintain { (store) throws(StorageError) in try store.performCompaction() }
    }

    private func maintain(_ step: (any KeyValueStore) throws(StorageError) -> Bool) throws(StorageError) -> Bool {
        let store = current
        do throws(StorageError) {
            return try step(store)
        } catch {
            guard keeps(store) else { return false }
            throw error
        }
    }

    /// Whether `store` is the current one, and is not being replaced.
    func keeps(_ store: any KeyValueStore) -> Bool { state.withLock { !$0.isSwitching && $0.current === store } }

    /// Postpones or resumes the current store's compaction. A replacement does not inherit the setting.
    public func putOffCompaction(_ isPutOff: Bool) { current.putOffCompaction(isPutOff) }

    /// Returns a hash of all live keys and values in key order. Reads the whole store.
    public func stateHash() throws(StorageError) -> UInt64 { try current.stateHash() }

    /// Returns a snapshot of the current store's applied state.
    public func storeSnapshot() -> any StoreSnapshot { current.storeSnapshot() }

    /// Closes the current store without flushing.
    public func close() { current.close() }
}
