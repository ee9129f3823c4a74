// A view lets several reads see one moment of a store. Taking one is cheap, and it never makes a writer wait for a
// reader. It stays readable when the store is closed or replaced.

/// A store's rows at one moment, with whole batches only. Any thread may read it.
///
/// It keeps memtables and files alive, so it should live for one request.
package protocol StoreView: Sendable {
    /// The value of a key, or nil.
    func get(_ key: [UInt8]) throws(StorageError) -> [UInt8]?

    /// Visits the rows from `from` to `to` (excluded; nil for no end) in ascending order, until `body` returns false.
    /// The bytes are valid until `body` returns. It may read the view.
    /// - Complexity: on the hash log, a range that is not within ``ReservedKeys`` reads every key, once for each view.
    func forEach(
        from: [UInt8], to: [UInt8]?, _ body: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool
    ) throws(StorageError)

    /// The number of keys outside ``ReservedKeys``, if the engine knows it without a walk.
    var unreservedKeyCount: Int? { get }
}

/// The keys that a store's owner keeps for its own rows. Every engine can walk them in order.
package enum ReservedKeys {
    package static let prefix: [UInt8] = [0x00, 0xFF] + Array("strata".utf8) + [0x00]
    /// The first key after the reserved keys.
    package static let end: [UInt8] = prefix.dropLast() + [0x01]

    package static func contains(_ key: UnsafeRawBufferPointer) -> Bool {
        key.first == 0 && key.starts(with: prefix)
    }
}

extension KeyValueStore {
    /// Returns a view of the applied state. Any thread may call it.
    ///
    /// A store from outside this module can't pin a state, so each read of its view sees the newest state.
    package func view() -> any StoreView {
        if let store = self as? SwitchableStore { return store.current.view() }
        if let store = self as? LSMStore { return LSMView(store) }
        if let store = self as? HashLogStore { return HashLogView(store) }
        return ScanningView(store: self)
    }

    /// Whether the cost of a range depends on its rows, not on the size of the store.
    package var keepsOrder: Bool {
        if let store = self as? SwitchableStore { return store.current.keepsOrder }
        return !(self is HashLogStore)
    }

    /// Whether a range delete of all keys can be applied.
    package var canDeleteEveryKey: Bool {
        if let store = self as? SwitchableStore { return store.current.canDeleteEveryKey }
        return (self as? HashLogStore)?.canDeleteAll ?? true
    }
}

/// Reads any store through the calls of ``KeyValueStore``.
private struct ScanningView: StoreView {
    let store: any KeyValueStore

    private static let rowsPerScan: Int = 64

    var unreservedKeyCount: Int? { nil }

    func get(_ key: [UInt8]) throws(StorageError) -> [UInt8]? { try store.get(key) }

    func forEach(
        from: [UInt8], to: [UInt8]?, _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
    ) throws(StorageError) {
        var start = from
        while true {
            let rows = try store.scan(from: start, to: to, limit: Self.rowsPerScan)
            for row in rows {
                guard row.key.withUnsafeBytes({ key in row.value.withUnsafeBytes { body(key, $0) } }) else { return }
            }
            guard rows.count == Self.rowsPerScan, let last = rows.last else { return }
            start = last.key + [0]
        }
    }
}
