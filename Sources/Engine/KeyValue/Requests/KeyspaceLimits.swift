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
    /// The size of a page of a range, unless it has only one record. A list of keys with no limit may fill the answer.
    package static let pageBytesMax: Int = 4 * 1024 * 1024
    /// The keys of ranges that a command of the log visits, and the keys that one page visits.
    package static let keysWalkedMax: Int = 262_144
    /// The keys of ranges that a read outside the log visits or counts.
    package static let keysWalkedByReadMax: Int = 100_000_000
    /// The keys that a transaction deletes, expired ones included.
    package static let keysDeletedMax: Int = 65_536
    /// The keys and values that a transaction reads.
    package static let readBytesMax: Int = 1024 * 1024 * 1024
    /// The keys and values that a transaction writes.
    package static let writtenBytesMax: Int = 64 * 1024 * 1024
    /// The expired keys after which a page with a limit ends, and that a read reports.
    package static let expiredKeysMax: Int = 1024
    /// A lease's time to live, as in etcd.
    package static let leaseSecondsMax: Int64 = 9_000_000_000
}
