// Settings for log retention, snapshot transfers and the scrub.

/// Tuning of log compaction and of snapshot transfer. Times in nanoseconds.
package struct SnapshotSettings: Sendable {
    /// Bytes of log kept for lagging members, even if the state's files cover them. Only whole segments are deleted.
    package var logRetainedBytes: UInt64 = 256 << 20
    /// Bytes of log that a leader keeps for a live member that lags further. A snapshot transfer may keep more.
    package var logRetainedForLiveBytes: UInt64 = 1 << 30
    /// The interval between checks for log segments to trim.
    package var compactionInterval: UInt64 = 1_000_000_000
    /// The size of a chunk in bytes. Each chunk passes through several threads, so smaller chunks have more overhead.
    package var chunkBytes = 512 << 10
    /// The largest single disk write of a chunk, in bytes. A small sync has to wait for the writes queued before it.
    package var writeBytes = 512 << 10
    /// The unacknowledged bytes at which the sender stops issuing chunks.
    ///
    /// A small window keeps chunks in the CPU cache and the disk's queue short. The default sustains ``bytesPerSecond``
    /// at a round-trip time of 20 ms.
    package var windowBytes = 3 << 20
    /// The send rate limit in bytes per second. Each group applies it separately.
    package let bytesPerSecond = AdjustableLimit(128 << 20)
    /// Bytes of buffered writes between two syncs of a received file, which keeps each sync short.
    package var syncBytes: UInt64 = 8 << 20
    /// Silence after which the offer is repeated.
    package var retryInterval: UInt64 = 1_000_000_000
    /// Silence after which the sender gives a transfer up. The receiver waits twice as long.
    package var timeout: UInt64 = 10_000_000_000
    /// How long a checkpoint is kept for the next member that needs it, or for the next try; the same for received
    /// files.
    package var checkpointLifetime: UInt64 = 30_000_000_000
    /// The rate at which the node reads its files to find damage, in bytes per second; 0 turns that off.
    package let scrubBytesPerSecond: AdjustableLimit = AdjustableLimit(usualScrubRate)
    /// Nanoseconds before the first pass of the scrub, and the shortest pause between two passes.
    package var scrubPause: UInt64 = 30_000_000_000
    /// A fiftieth of a slow SSD's rate. A terabyte then takes a day and a half.
    static let usualScrubRate: UInt64 = 8 << 20

    /// Creates the default settings.
    package init() {}
}
