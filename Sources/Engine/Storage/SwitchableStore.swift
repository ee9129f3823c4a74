// Installing a received snapshot replaces a store while it is in use. Callers only see the state jump forward. Running
// reads finish on the old files.
package import Base
internal import Synchronization

/// A store that forwards every call to a replaceable inner store.
///
/// Each call briefly takes a lock to get the current store.
package final class SwitchableStore: Sendable {
    private struct State: Sendable {
        var current: any StorageEngine
        var isSwitching = false
        var isHidden: Bool = false
        var observer: (@Sendable (any StorageEngine) throws(StorageError) -> Void)?
    }
    private let state: Mutex<State>

    /// Creates a wrapper that initially forwards to `store`.
    package init(_ store: any StorageEngine) {
        state = Mutex(State(current: store))
    }

    /// The store that currently receives the calls.
    package var current: any StorageEngine { state.withLock { $0.current } }

    /// Closes the current store and continues with the one that `open` returns.
    ///
    /// Until then, reads see the old state. If `open` throws, the old store stays closed: reads work, writes fail.
    package func replace(_ open: () throws(StorageError) -> any StorageEngine) throws(StorageError) {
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
    package var readable: (any StorageEngine)? { state.withLock { $0.isHidden ? nil : $0.current } }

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
    package func observeReplacement(_ observer: @escaping @Sendable (any StorageEngine) throws(StorageError) -> Void) {
        state.withLock { $0.observer = observer }
    }

    /// Whether `store` is the current one, and is not being replaced.
    private func keeps(_ store: any StorageEngine) -> Bool {
        state.withLock { !$0.isSwitching && $0.current === store }
    }

    /// Runs a step of maintenance. If it fails while the store is being replaced, there was nothing to do.
    private func maintain(_ step: (any StorageEngine) throws(StorageError) -> Bool) throws(StorageError) -> Bool {
        let store = current
        do throws(StorageError) {
            return try step(store)
        } catch {
            guard keeps(store) else { return false }
            throw error
        }
    }
}

extension SwitchableStore: StorageEngine {
    package var applied: LogPosition { current.applied }
    package var flushed: LogPosition { current.flushed }
    package var lastSequence: UInt64 { current.lastSequence }
    package var appliesInMemory: Bool { current.appliesInMemory }
    package var keepsOrder: Bool { current.keepsOrder }
    package var canDeleteEveryKey: Bool { current.canDeleteEveryKey }
    package var needsBackpressure: Bool { current.needsBackpressure }
    package var maintenanceSlack: Double { current.maintenanceSlack }
    package var memory: StoreMemory { current.memory }
    package var activity: StoreActivity { current.activity }

    package func get(_ key: [UInt8]) throws(StorageError) -> [UInt8]? { try current.get(key) }
    package func get(_ key: UnsafeRawBufferPointer) throws(StorageError) -> [UInt8]? { try current.get(key) }
    package func prefetch(_ keys: [[UInt8]]) { current.prefetch(keys) }
    package func view() -> any StoreView { current.view() }
    package func storeSnapshot() -> any StoreSnapshot { current.storeSnapshot() }
    package func stateHash() throws(StorageError) -> UInt64 { try current.stateHash() }
    package func writeDelayNanoseconds(bytes: Int) -> UInt64 { current.writeDelayNanoseconds(bytes: bytes) }
    package func skipSequences(through last: UInt64) throws(StorageError) { try current.skipSequences(through: last) }
    package func flush() throws(StorageError) { try current.flush() }
    package func export(to target: String) throws(StorageError) -> StoreExport { try current.export(to: target) }
    package func mendMetadata() throws(StorageError) -> String? { try current.mendMetadata() }
    package func close() { current.close() }

    /// A replacement does not inherit the setting.
    package func putOffCompaction(_ isPutOff: Bool) { current.putOffCompaction(isPutOff) }

    package func apply(_ batch: WriteBatch, at position: LogPosition) throws(StorageError) -> UInt64 {
        try current.apply(batch, at: position)
    }

    package func apply(borrowed batch: BorrowedBatch, at position: LogPosition) throws(StorageError) -> UInt64 {
        try current.apply(borrowed: batch, at: position)
    }

    package func withValueInMemory(of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        current.withValueInMemory(of: key, body)
    }

    package func withValuesInMemory(
        of keys: UnsafeBufferPointer<UnsafeRawBufferPointer>, _ body: (UnsafeRawBufferPointer?) -> Bool
    ) -> Int {
        current.withValuesInMemory(of: keys, body)
    }

    package func scan(from: [UInt8], to: [UInt8]?, limit: Int) throws(StorageError) -> [KeyValue] {
        try current.scan(from: from, to: to, limit: limit)
    }

    package func performMaintenance() throws(StorageError) -> Bool {
        try maintain { (store) throws(StorageError) in try store.performMaintenance() }
    }

    package func performFlush() throws(StorageError) -> Bool {
        try maintain { (store) throws(StorageError) in try store.performFlush() }
    }

    package func performCompaction() throws(StorageError) -> Bool {
        try maintain { (store) throws(StorageError) in try store.performCompaction() }
    }

    package func scrub(_ position: inout ScrubPosition, bytesMax: Int) throws(StorageError) -> Int? {
        let store = current
        let outcome = Result { () throws(StorageError) in try store.scrub(&position, bytesMax: bytesMax) }
        guard keeps(store) else { throw .readOnly("the store is being replaced") }
        return try outcome.get()
    }
}
