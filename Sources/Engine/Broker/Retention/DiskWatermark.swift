// Refuses new records and keys while the node's disk is nearly full. The reserved space is for prefix trims, elections
// and store files, so the node keeps serving reads and accepts writes again once space is free. Followers may use half
// of the reserve for entries from leaders with more space, and 7/8 if their group has no majority without them.
package import Cluster
package import FileIO
import Synchronization

/// Knows whether a disk has free space for more records.
package final class DiskWatermark: Sendable {
    /// The space reserved for the node's own writes. Small disks reserve 1/20 of their size.
    package static let reservedBytesMax: UInt64 = DiskSpace.reserveBytesMax
    /// Nanoseconds between checks while the disk has plenty of space.
    package static let interval: UInt64 = 250_000_000
    /// Nanoseconds between checks while less than 1 GiB is free. A fast disk could fill up within the longer interval.
    package static let intervalWhileLow: UInt64 = 50_000_000
    static let nearFactor: UInt64 = 4

    /// The last 1/`lastPart` of the reserve is only for the node's own writes.
    private static let lastPart: UInt64 = 8

    private let fileSystem: any FileSystem
    private let directory: String
    private let blocking: any BlockingExecutor
    private let nextCheck = Atomic<UInt64>(0)
    /// Allows one check at a time, so that a hung disk blocks only one thread.
    private let isChecking = Atomic<Bool>(false)
    private let isLow = Atomic<Bool>(false)
    private let isNearlyLow = Atomic<Bool>(false)
    private let lastSpace = Mutex<DiskSpace?>(nil)

    private let inbox: HostInbox?
    private let unwrittenBytes: @Sendable () -> Int

    /// Creates a monitor for the disk of the data folder `directory`.
    ///
    /// While the disk is nearly full, the groups of `inbox` refuse commands that add data.
    /// - Parameter unwrittenBytes: what the node's stores hold only in memory. It counts as used.
    package init(
        directory: String, fileSystem: any FileSystem, blocking: any BlockingExecutor, inbox: HostInbox?,
        unwrittenBytes: @escaping @Sendable () -> Int
    ) {
        self.unwrittenBytes = unwrittenBytes
        self.inbox = inbox
        self.directory = directory
        self.fileSystem = fileSystem
        self.blocking = blocking
    }

    /// The error for producers while the disk is nearly full; nil otherwise.
    var refusal: RequestError? {
        guard isLow.load(ordering: .relaxed) else { return nil }
        return .unavailable(
            "the disk of \(directory) is nearly full; records are refused until space is freed: remove old records "
                + "(retention.ms, retention.bytes, Server topics delete-records) or other files")
    }

    /// The result of the last successful check; nil if there was none.
    package var space: DiskSpace? { lastSpace.withLock { $0 } }

    /// Starts a check if one is due. Returns at once.
    /// - Parameter now: monotonic nanoseconds.
    package func poll(now: UInt64) {
        guard now >= nextCheck.load(ordering: .relaxed), !isChecking.exchange(true, ordering: .acquiring) else {
            return
        }
        let pause = isNearlyLow.load(ordering: .relaxed) ? Self.intervalWhileLow : Self.interval
        nextCheck.store(now + pause, ordering: .relaxed)
        blocking.run { [self] in
            defer { isChecking.store(false, ordering: .releasing) }
            let unwritten = UInt64(unwrittenBytes())
            // The next write reports a failing disk.
            let found = try? fileSystem.space(at: directory)
            // Renew the disk budget last, so that commands which wait for it see the result of this check.
            defer { inbox?.diskBudget.renew(found?.using(unwritten)) }
            guard let space = found?.using(unwritten) else { return }
            lastSpace.withLock { $0 = found }
            let reserved = space.reserveBytes
            isNearlyLow.store(space.freeBytes < Self.nearFactor * Self.reservedBytesMax, ordering: .relaxed)
            note(isLow: space.freeBytes < reserved, space)
            inbox?.followerReserve.store(
                space.freeBytes - min(space.freeBytes, reserved / Self.lastPart), ordering: .relaxed)
            noteFollowerSpace(space.freeBytes - min(space.freeBytes, reserved / 2), space)
        }
    }

    private func noteFollowerSpace(_ capacity: UInt64, _ space: DiskSpace) {
        guard let inbox, inbox.followerRoom.exchange(capacity, ordering: .relaxed) > 0, capacity == 0 else { return }
        inbox.diagnostics.report(
            .diskFull,
            "\(free(space)): this node refuses new records and keys as a follower too; it still votes and serves the "
                + "data that it has, and catches up once space is free")
    }

    private func free(_ space: DiskSpace) -> String {
        "\(space.freeBytes >> 20) of \(space.totalBytes >> 20) MiB are free on the disk of \(directory)"
    }

    private func note(isLow now: Bool, _ space: DiskSpace) {
        guard isLow.exchange(now, ordering: .relaxed) != now, let inbox else { return }
        inbox.isDiskLow.store(now, ordering: .relaxed)
        if now {
            inbox.diagnostics.report(
                .diskLow,
                "\(free(space)): new records and keys are refused until space is free; reads, deletions and "
                    + "retention continue")
        } else {
            inbox.diagnostics.report(.diskHasRoom, "\(free(space)): records and keys are accepted again")
        }
    }
}
