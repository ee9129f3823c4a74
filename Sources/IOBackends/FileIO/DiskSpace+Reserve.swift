// The reserve is the last part of a disk. New data stays out of it, so that deletions have space to work in. Logs and
// stores share these thresholds; Docs/Decisions/0022-the-way-out-of-a-full-disk.md has the reasons.

extension DiskSpace {
    package static let reserveBytesMax: UInt64 = 256 << 20

    /// The reserve: 1/20 of the disk, up to ``reserveBytesMax``.
    package var reserveBytes: UInt64 { min(Self.reserveBytesMax, totalBytes / 20) }

    /// Whether the reserve is near, so that dead data is worth removing at almost any cost.
    package var isTight: Bool { freeBytes < 2 * reserveBytes }

    /// The size limit of a file that is written in order to free other files. The remaining space is kept for logs,
    /// whose writes must not fail.
    package var scratchBytes: UInt64 { freeBytes(beyond: reserveBytes / 8) }

    /// The size limit of a purge's output. Flushes may leave no scratch space, and only a purge can win it back.
    package var purgeBytes: UInt64 { max(scratchBytes, freeBytes / 2) }

    /// The free bytes that remain after `bytes` more are used.
    package func freeBytes(beyond bytes: UInt64) -> UInt64 { freeBytes - min(freeBytes, bytes) }

    /// The space after `bytes` more are used.
    package func using(_ bytes: UInt64) -> DiskSpace {
        DiskSpace(freeBytes: freeBytes(beyond: bytes), totalBytes: totalBytes)
    }
}

/// Is told the free space that a background writer finds, on that writer's thread. Options can hold it, as it compares
/// by identity.
package final class DiskSpaceObserver: Sendable, Hashable {
    package let note: @Sendable (DiskSpace) -> Void

    package init(_ note: @escaping @Sendable (DiskSpace) -> Void) { self.note = note }

    package static func == (left: DiskSpaceObserver, right: DiskSpaceObserver) -> Bool { left === right }

    package func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
}
