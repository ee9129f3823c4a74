// The hash log's index knows only the newest version of a key. While a view lives, each write first notes for it where
// the key's version was, so taking a view copies nothing. A note holds its file open, so merges can't harm it.
import Base
internal import Synchronization

final class HashLogView: StoreView {
    private let store: HashLogStore
    private let number: UInt64
    /// All keys that the view may have, ascending; read when a range outside the reserved keys first needs them.
    private let allKeys: Mutex<[[UInt8]]?> = Mutex(nil)
    let unreservedKeyCount: Int?

    /// The keys that a walk takes from the index under one lock.
    private static let keysPerStep: Int = 128

    init(_ store: HashLogStore) {
        self.store = store
        (number, unreservedKeyCount) = store.log.state.withLock {
            ($0.openView(), $0.index.count - $0.reservedKeys.count)
        }
    }

    deinit {
        _ = store.log.state.withLock { [number] in $0.closeView(number) }
    }

    /// Reads the store's state, or the one that it had before it was cleared.
    private func withState<Value: Sendable>(_ body: (borrowing HashLogState) -> Value) -> Value {
        store.log.state.withLock { state in
            guard let detached = state.detachedViews[number] else { return body(state) }
            return detached.state.withLock { body($0) }
        }
    }

    func get(_ key: [UInt8]) throws(StorageError) -> [UInt8]? {
        try key.withRawBytes { (bytes) throws(StorageError) in
            let place: RecordPlace = withState { state in
                if let noted = state.replaced[number]?[key] { return noted }
                return state.place(of: bytes)
            }
            return try place.value(of: bytes)
        }
    }

    func forEach(
        from: [UInt8], to: [UInt8]?, _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
    ) throws(StorageError) {
        guard let to, !isBefore(from, ReservedKeys.prefix), !isBefore(ReservedKeys.end, to) else {
            let keys = try readAllKeys()
            _ = try visit(keys[keys.partitioningIndex { !isBefore($0, from) }...], before: to, body)
            return
        }
        var start = from
        while isBefore(start, to) {
            let (keys, end) = reservedKeys(from: start)
            guard try visit(keys[...], before: to, body) else { return }
            start = end
        }
    }

    func start(ofLast count: Int, from: [UInt8], to: [UInt8]?) -> [UInt8] { from }

    /// Visits those of the keys that the view has. Returns false if the walk is over.
    private func visit(
        _ keys: ArraySlice<[UInt8]>, before end: [UInt8]?,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
    ) throws(StorageError) -> Bool {
        for key in keys {
            if let end, !isBefore(key, end) { return false }
            guard let value = try get(key) else { continue }
            guard key.withUnsafeBytes({ key in value.withUnsafeBytes { body(key, $0) } }) else { return false }
        }
        return true
    }

    /// The reserved keys that the view may have from `start` to an end that this call chooses.
    private func reservedKeys(from start: [UInt8]) -> (keys: [[UInt8]], end: [UInt8]) {
        let (present, changed) = withState {
            ($0.reservedKeys.keys(from: start, limit: Self.keysPerStep), $0.changedKeys(since: number))
        }
        let end = present.count == Self.keysPerStep ? present[present.count - 1] + [0] : ReservedKeys.end
        return (union(present, changed.filter { !isBefore($0, start) && isBefore($0, end) }), end)
    }

    private func readAllKeys() throws(StorageError) -> [[UInt8]] {
        if let known = allKeys.withLock({ $0 }) { return known }
        let snapshot = withState { $0.snapshot() }
        // Read the changed keys after the slots, so that they include every key that was deleted before the slots were
        // copied.
        let changed = withState { $0.changedKeys(since: number) }
        let keys = union(try snapshot.sortedKeys(where: { _ in true }).map { $0.key }, changed)
        allKeys.withLock { $0 = keys }
        return keys
    }

    private func union(_ sorted: [[UInt8]], _ others: [[UInt8]]) -> [[UInt8]] {
        others.isEmpty ? sorted : Set(sorted).union(others).sorted(by: isBefore)
    }

    private func isBefore(_ one: [UInt8], _ other: [UInt8]) -> Bool {
        one.withUnsafeBytes { one in other.withUnsafeBytes { compare(one, $0) < 0 } }
    }
}
