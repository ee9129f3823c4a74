// Entries that are read back from disk: for followers that lag, and for the state machine after a restart.
package import Raft
package import SegmentedLog

/// A request for entries that are no longer in memory.
package struct LogFetch: Sendable {
    /// The reason for a read: to replicate entries to a follower, or to apply them.
    package enum Purpose: Hashable, Sendable { case replication, apply }
    /// The group that needs the entries.
    package var group: GroupID
    /// The reason for this read.
    package var purpose: Purpose
    /// The log to read from.
    package var log: SegmentedLog
    /// The first entry to read.
    package var from: LogIndex
    /// The last entry to read, if the size limit allows.
    package var through: LogIndex
    /// The size limit of the read, in bytes.
    package var maxBytes: Int
    /// The member that the entries are for, if they are to be replicated.
    var follower: NodeID?
    /// Counts the entries against the memory budget, from the moment at which they are read.
    let grant: MemoryGrant

    /// Reads the entries. Call it on a thread that may block.
    package func perform() -> LogFetchResult {
        do throws(SegmentedLogError) {
            let frames = try log.read(from: from, through: through, maxBytes: maxBytes)
            grant.resize(to: frames.memoryBytes)
            return LogFetchResult(fetch: self, frames: frames, failure: nil)
        } catch {
            return LogFetchResult(
                fetch: self, frames: FrameBatch(), failure: "\(error)", scope: FailureScope(reading: error))
        }
    }
}

/// The result of a ``LogFetch``.
package struct LogFetchResult: Sendable {
    /// The request that this result answers.
    package var fetch: LogFetch
    /// The entries read; empty after a failure.
    package var frames: FrameBatch
    /// The error message, or nil on success.
    package var failure: String?
    /// The scope of the failure. A failed read never stops the node.
    var scope = FailureScope.group(passes: true)
}
