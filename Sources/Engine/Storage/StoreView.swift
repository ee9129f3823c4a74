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

    /// Returns a key from which at least `count` rows lie before `to`, or else `from`. An engine that keeps order
    /// returns the last such key, at the cost of those rows.
    func start(ofLast count: Int, from: [UInt8], to: [UInt8]?) throws(StorageError) -> [UInt8]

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
