// What a node needs of a store beyond the public ``KeyValueStore``. No requirement has a default, so an engine can't
// fall back to another meaning by leaving one out.
package import Base

/// One of Strata's own stores.
package protocol StorageEngine: KeyValueStore {
    /// Whether the cost of a range depends on its rows, not on the size of the store.
    var keepsOrder: Bool { get }

    /// Whether a range delete of all keys can be applied.
    var canDeleteEveryKey: Bool { get }

    /// Returns a view of the applied state. Any thread may call it.
    func view() -> any StoreView

    /// Passes the newest values of `keys`, or nil, to `body` in their order. It stops at the first key that needs the
    /// disk, or for which `body` returns false. Unsafe: each value is valid only until `body` returns.
    /// - Returns: the number of values that `body` has taken.
    func withValuesInMemory(
        of keys: UnsafeBufferPointer<UnsafeRawBufferPointer>, _ body: (UnsafeRawBufferPointer?) -> Bool
    ) -> Int

    /// Applies a borrowed batch. Only the LSM engine does so without a copy.
    func apply(borrowed batch: BorrowedBatch, at position: LogPosition) throws(StorageError) -> UInt64

    /// Leaves out the sequences through `last`, unless the store has passed it, for a copy that must not repeat those
    /// of its original. It takes effect with the next applied entry, and is durable with that entry. Replaying a log
    /// does not repeat the jump, so the log must begin behind it.
    func skipSequences(through last: UInt64) throws(StorageError)

    /// Checks about `bytesMax` bytes from `position` on, as the device holds them.
    /// - Returns: the bytes read; nil if all files were read.
    /// - Throws: `readOnly`, and never damage, while the store is being replaced.
    func scrub(_ position: inout ScrubPosition, bytesMax: Int) throws(StorageError) -> Int?

    /// Checks the manifest or the checkpoint, and rewrites it from memory if it is damaged. Returns the damaged file.
    func mendMetadata() throws(StorageError) -> String?
}

/// Returns `last` if a store may skip to that sequence.
func skippable(_ last: UInt64) throws(StorageError) -> UInt64 {
    if last <= ReceivedStore.sequenceMax { return last }
    throw .exhausted("2^55 sequence numbers were used, which is the limit: copy the data into a new store")
}
