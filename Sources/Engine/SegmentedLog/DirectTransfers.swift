// Counts the large transfers of this process's logs by their way, so that a fallback to the page cache shows.
package import Synchronization

/// Totals in bytes, which only grow.
package enum DirectTransfers {
    /// Large appends that have bypassed the page cache, and those that could not.
    package static let written: Atomic<UInt64> = Atomic(0)
    package static let writtenToCache: Atomic<UInt64> = Atomic(0)
    /// Consumers' windows that have bypassed it.
    package static let read: Atomic<UInt64> = Atomic(0)
}
