// Snapshots serve long reads, such as comparing replicas. Reading one must never block writers or show later writes.

/// A consistent, read-only view of a store, from ``KeyValueStore/storeSnapshot()``.
public protocol StoreSnapshot: Sendable {
    /// Hashes all keys and values in key order. Reads the whole snapshot and blocks on the disk.
    /// - Parameters:
    ///   - prefix: keys that begin with it go into a hash of their own. An empty prefix matches no key.
    ///   - isCancelled: polled periodically; returning true stops the hashing.
    /// - Returns: nil if cancelled.
    func hash(apart prefix: [UInt8], unless isCancelled: () -> Bool) throws(StorageError) -> StoreHash?
}

extension StoreSnapshot {
    /// Hashes all keys and values, without cancellation. Keys that begin with `prefix` are hashed separately.
    public func hash(apart prefix: [UInt8]) throws(StorageError) -> StoreHash {
        guard let hash = try hash(apart: prefix, unless: { false }) else {
            preconditionFailure("hashing that is never cancelled returns a hash")
        }
        return hash
    }

    /// The number of entries between two cancellation checks.
    static var entriesPerCheck: UInt64 { 1024 }
}

/// A digest for comparing replicas. It depends only on keys and values, not on the engine or its files.
public struct StoreHash: Hashable, Sendable {
    /// The hash of the entries whose keys do not begin with the prefix.
    public var keys: UInt64 = 0
    /// The hash of the entries whose keys begin with the prefix.
    public var apart: UInt64 = 0
    /// The number of keys that do not begin with the prefix.
    public var count: UInt64 = 0

    /// Creates the digest of an empty store.
    public init() {}

    mutating func add(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, apart prefix: [UInt8]) {
        if key.count >= prefix.count, key.prefix(prefix.count).elementsEqual(prefix), !prefix.isEmpty {
            Self.mix(&apart, key, value)
        } else {
            Self.mix(&keys, key, value)
            count += 1
        }
    }

    /// The order matters, so that a value under the wrong key shows.
    static func mix(_ hash: inout UInt64, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        hash = (hash &* 0x9e37_79b9_7f4a_7c15) ^ keyHash(key)
        hash = (hash &* 0x9e37_79b9_7f4a_7c15) ^ keyHash(value)
    }
}
