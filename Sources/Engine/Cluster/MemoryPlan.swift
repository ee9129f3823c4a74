// How a node divides its memory among its queues. Each queue also has a bound of its own, and takes the lower of the
// two. The store gets a quarter by default; what is left holds the program, its connections and the page cache.

/// The most bytes that each queue of a node may hold.
package struct MemoryPlan: Hashable, Sendable {
    package static let unlimited: MemoryPlan = MemoryPlan(totalBytes: .max)

    /// What the process may use.
    package let totalBytes: Int

    package init(totalBytes: Int) { self.totalBytes = totalBytes }

    /// Requests in the buffers of connections.
    package var inputBytes: Int { totalBytes / 8 }
    /// Answers that clients have not read.
    package var outputBytes: Int { totalBytes / 8 }
    /// Writes that are not answered yet. Each is in memory up to three times. The share exceeds what connections read
    /// before they take turns, so that their writes are slowed and not refused.
    package var proposalBytes: Int { totalBytes / 12 }
    /// The newest entries of the logs.
    package var tailBytes: Int { totalBytes / 16 }
    /// The newest changes of keys, for watches.
    package var changeBytes: Int { totalBytes / 32 }
}
