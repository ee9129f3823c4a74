// The bounds of requests about keys. Replicas check them while they apply the log, so they are constants: a replica
// with other bounds would refuse other commands. Changing one needs a feature level.

/// Bounds of one ``KeyspaceRequest``.
package enum KeyspaceLimits {
    /// The comparisons and steps of a transaction, in both branches and in nested transactions.
    package static let stepsMax: Int = 65_536
    /// How deep transactions nest. The outermost has depth 1.
    package static let depthMax: Int = 16
    /// The ``KeyspaceRequest/byteCount`` of a request.
    package static let requestBytesMax: Int = 24 * 1024 * 1024
    /// The size of an encoded answer.
    package static let answerBytesMax: Int = 24 * 1024 * 1024
    /// The size of a page of a range. A full page names the key at which the next page begins. A page always holds at
    /// least one record. A list of keys without a limit may fill the answer, and so may a whole transaction's range.
    package static let pageBytesMax: Int = 4 * 1024 * 1024
    /// The keys that a transaction visits in ranges while it is applied from the log; more are refused as too large.
    /// One page also ends after this many keys.
    package static let keysWalkedMax: Int = 262_144
    /// The keys that a read outside the log visits or counts in ranges; more are refused as too large.
    package static let keysWalkedByReadMax: Int = 100_000_000
    /// The keys that a transaction deletes, expired ones included.
    package static let keysDeletedMax: Int = 65_536
    /// The bytes of keys and values that a transaction reads; more are refused as too large.
    package static let readBytesMax: Int = 1024 * 1024 * 1024
    /// The bytes of keys and values that a transaction writes; more are refused as too large.
    package static let writtenBytesMax: Int = 64 * 1024 * 1024
    /// A page with a limit ends after it has met this many expired keys, and names the next page. A read also reports
    /// at most this many expired keys for deletion; a long read reports up to ``keysDeletedMax``.
    package static let expiredKeysMax: Int = 1024
    /// The longest time to live of a lease, as in etcd. A longer one is refused as too large.
    package static let leaseSecondsMax: Int64 = 9_000_000_000
}
