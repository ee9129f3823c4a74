// Carries out the rounds of a node's partitions, one partition at a time, so that one map of keys is in memory. It
// works in steps on its own executor and may rest between them. A partition that fails must not stop the others.
package import Cluster
import FileIO
import SegmentedLog
import Synchronization

/// What a node's cleaner has done since the start. Totals only grow.
package final class CleaningCounters: Sendable {
    private let rounds: Atomic<UInt64> = Atomic(0)
    private let read: Atomic<UInt64> = Atomic(0)
    private let written: Atomic<UInt64> = Atomic(0)
    private let failures: Atomic<UInt64> = Atomic(0)
    private let applies: Atomic<UInt64> = Atomic(0)
    private let clock: Atomic<Int64> = Atomic(0)

    package init() {}

    /// The rounds that this node's replicas have finished, the bytes that those read and wrote, and failed attempts.
    package var totals: (rounds: UInt64, readBytes: UInt64, writtenBytes: UInt64, failures: UInt64) {
        (
            rounds.load(ordering: .relaxed), read.load(ordering: .relaxed), written.load(ordering: .relaxed),
            failures.load(ordering: .relaxed)
        )
    }

    /// The time of the cleaner's last poll, in milliseconds since 1970.
    var time: Int64 { clock.load(ordering: .relaxed) }
    /// Rises whenever a partition applies entries.
    var activity: UInt64 { applies.load(ordering: .relaxed) }

    func countApply() { applies.wrappingAdd(1, ordering: .relaxed) }
    func count(read bytes: Int) { read.add(UInt64(bytes), ordering: .relaxed) }
    func count(written bytes: UInt64) { written.add(bytes, ordering: .relaxed) }
    fileprivate func countRound() { rounds.add(1, ordering: .relaxed) }
    fileprivate func countFailure() { failures.add(1, ordering: .relaxed) }
    fileprivate func set(time: Int64) { clock.store(time, ordering: .relaxed) }
}

/// The cleaner of a node.
package final class LogCleaner: Sendable {
    /// The bounds of a pass.
    package struct Limits: Sendable {
        let keysMax: Int
        fileprivate(set) var offsetsMax: UInt64 = KeyMap.offsetsMax
        /// The bytes that one step of a pass reads.
        let stepBytes: Int
        /// The size at which a file of the base is closed, so a file can be one batch larger. The cleaner lowers it to
        /// a quarter of the disk's reserve.
        let fileBytes: UInt64

        package init(keysMax: Int? = nil, stepBytes: Int = 4 << 20, fileBytes: UInt64 = 32 << 20) {
            (self.keysMax, self.stepBytes, self.fileBytes) = (keysMax ?? KeyMap.keysMax, stepBytes, fileBytes)
        }
    }

    /// Where and how fast the cleaner works.
    package struct Options: Sendable {
        /// Runs a step, and may rest afterwards on the same thread. `load` says how busy the node is.
        package typealias Pace = @Sendable (_ step: () -> Void, _ load: () -> Load) -> Void

        /// Runs the steps; nil: where the broker reads.
        let executor: (any BlockingExecutor)?
        let limits: Limits
        let pace: Pace

        package init(
            on executor: (any BlockingExecutor)? = nil, limits: Limits = Limits(),
            pace: @escaping Pace = { step, _ in step() }
        ) {
            (self.executor, self.limits, self.pace) = (executor, limits, pace)
        }
    }

    /// The figures that decide how long the cleaner pauses after a step.
    package struct Load {
        /// Changes whenever the node writes for its clients.
        package let activity: UInt64
        /// How much cleaning can wait: 1 while it is not urgent, falling to 0 when it is urgent.
        package let slack: Double
    }

    private struct Work {
        var pass: CleaningPass?
        /// When partitions whose round has failed are tried again, in monotonic nanoseconds.
        var retries: [GroupID: UInt64] = [:]
    }

    /// Nanoseconds between two searches for work.
    static let interval: UInt64 = 250_000_000
    /// Nanoseconds before a failed round is tried again. The node logs `cleaning_failed`, and meanwhile cleans other
    /// partitions.
    static let retryDelay: UInt64 = 10_000_000_000
    /// The cleaner stops resting when the records that wait for it take this share of the free disk space.
    private static let urgentShare: Double = 0.25
    /// It also stops resting when a round will be late in this many milliseconds.
    private static let urgentMilliseconds: Int64 = 240_000

    private let topics: TopicTable
    private let statuses: StatusTable
    private let inbox: HostInbox
    private let disk: DiskWatermark
    private let executor: any BlockingExecutor
    private let options: Options
    private let work: Mutex<Work> = Mutex(Work())
    /// Counts the pass that runs.
    private let grant: MemoryGrant
    private let isWorking: Atomic<Bool> = Atomic(false)
    /// The clock at the last search for work.
    private let now: Atomic<UInt64> = Atomic(0)
    private let slack: Mutex<Double> = Mutex(1)

    init(
        topics: TopicTable, statuses: StatusTable, inbox: HostInbox, disk: DiskWatermark,
        blocking: any BlockingExecutor, options: Options
    ) {
        (self.topics, self.statuses, self.inbox, self.disk, self.options) = (topics, statuses, inbox, disk, options)
        executor = options.executor ?? blocking
        grant = MemoryGrant(for: .maintenance, in: inbox.memory)
    }

    /// Starts the work if there is any. Returns at once. Call it several times a second, from one thread.
    /// - Parameters:
    ///   - now: monotonic nanoseconds.
    ///   - time: milliseconds since 1970.
    func poll(now: UInt64, time: Int64) {
        topics.cleaning.set(time: time)
        guard now >= self.now.load(ordering: .relaxed) + Self.interval else { return }
        self.now.store(now, ordering: .relaxed)
        let due = topics.partitions.filter(\.needsCleaner)
        guard !due.isEmpty else { return }
        slack.withLock { $0 = slack(of: due, time: time) }
        if !isWorking.exchange(true, ordering: .acquiringAndReleasing) { schedule() }
    }

    private func slack(of due: [Partition], time: Int64) -> Double {
        let isUrgent = due.contains { $0.base?.dueRound?.lateTime ?? .max < time + Self.urgentMilliseconds }
        guard !isUrgent, disk.space?.isTight != true else { return 0 }
        let dirty = due.reduce(0.0) { $0 + Double($1.dirtyBytes(before: .max)) }
        return max(1 - dirty / (Self.urgentShare * Double(disk.space?.freeBytes ?? .max) + 1), 0)
    }

    private func schedule() {
        let isTaken = executor.offer { [self] in
            var hasWorked = false
            options.pace(
                { hasWorked = work.withLock { step(&$0) } },
                {
                    let commands = inbox.counters.committedCommands.load(ordering: .relaxed)
                    return Load(activity: topics.cleaning.activity &+ commands, slack: slack.withLock { $0 })
                })
            if hasWorked { schedule() } else { isWorking.store(false, ordering: .releasing) }
        }
        if !isTaken { isWorking.store(false, ordering: .releasing) }
    }

    /// Returns false if there was nothing to do.
    private func step(_ work: inout Work) -> Bool {
        defer { grant.resize(to: work.pass?.byteCount ?? 0) }
        guard let partition = work.pass?.partition ?? nextPartition(&work), let base = partition.base else {
            return false
        }
        do throws(SegmentedLogError) {
            if work.pass == nil {
                guard let round = partition.possibleRound == nil ? nil : base.beginRound(),
                    round.goal.end <= partition.highWatermark
                else {
                    try base.commit { partition.logStartOffset }
                    resumeTrimming(of: partition)
                    return true
                }
                work.pass = try CleaningPass(round, of: partition, base, limits: limits(for: partition, base))
            }
            if try work.pass?.step(time: topics.cleaning.time) == true { resumeTrimming(of: partition) }
            guard let (round, endsRound) = work.pass.flatMap({ $0.isDone ? ($0.round, $0.endsRound) : nil }) else {
                return true
            }
            // Two maps must not be in memory together.
            work.pass = nil
            if endsRound {
                topics.cleaning.countRound()
            } else {
                work.pass = try CleaningPass(round, of: partition, base, limits: limits(for: partition, base))
            }
        } catch {
            fail(partition, error, &work)
        }
        return true
    }

    /// The partition whose round is oldest.
    private func nextPartition(_ work: inout Work) -> Partition? {
        let now = now.load(ordering: .relaxed)
        work.retries = work.retries.filter { $0.value > now }
        return topics.partitions
            .filter { $0.needsCleaner && work.retries[$0.group] == nil && statuses.outage(of: $0.group) == nil }
            .min { $0.possibleRound?.time ?? .min < $1.possibleRound?.time ?? .min }
    }

    /// A file is at most a quarter of the disk's reserve, so that it can be written again on a full disk. It is as
    /// small as the topic's segments, unless the base would then have very many. The map fits the memory that
    /// maintenance may take now. A smaller map costs more passes, and gives the same records in the end.
    private func limits(for partition: Partition, _ base: PartitionBase) -> Limits {
        let (limits, segmentBytes) = (options.limits, topics.record(partition.topic)?.settings.segmentBytes ?? .max)
        let bytes = min(max(segmentBytes, base.view.manifest.byteCount / 256), (disk.space?.reserveBytes ?? .max) / 4)
        let memory = inbox.memory
        let available = max(memory.availableBytes(for: .maintenance) + grant.bytes, memory.shareBytes(of: .maintenance))
        // The remaining memory is for the reads and the output of a step.
        let map = KeyMap.capacity(bytes: available - min(available / 2, 1 << 20))
        var fitted = Limits(
            keysMax: min(limits.keysMax, map.keys), stepBytes: min(limits.stepBytes, max(available / 8, 4096)),
            fileBytes: min(limits.fileBytes, max(bytes, 64 * 1024)))
        fitted.offsetsMax = map.offsets
        return fitted
    }

    private func resumeTrimming(of partition: Partition) {
        inbox.post(.run { [group = partition.group] in $0.noteSegmentClosed(of: group) }, lane: .control)
    }

    private func fail(_ partition: Partition, _ error: SegmentedLogError, _ work: inout Work) {
        let isOvertaken = work.pass?.isOvertaken ?? (error.code == .outOfRange)
        work.pass?.abandon()
        work.pass = nil
        work.retries[partition.group] = now.load(ordering: .relaxed) + (isOvertaken ? Self.interval : Self.retryDelay)
        guard !isOvertaken else { return }
        topics.cleaning.countFailure()
        inbox.diagnostics.report(.cleaningFailed, "\(partition.title) can't be cleaned, and is tried again: \(error)")
        if error.isUnreadable { check(partition, because: "\(error)") }
    }

    private func check(_ partition: Partition, because reason: String) {
        inbox.post(.run { [group = partition.group] in $0.noteDamage(of: group, reason) }, lane: .control)
    }
}

extension Partition {
    /// The due round, once this replica has its records and their markers. A snapshot can bring a round ahead of them.
    fileprivate var possibleRound: CleaningRound? {
        base?.dueRound.flatMap { $0.goal.end <= knownOffsets?.stableOffset ?? highWatermark ? $0 : nil }
    }

    /// Whether a round is due, or retention has removed records of the base.
    fileprivate var needsCleaner: Bool {
        guard let base, base.exists else { return false }
        let (start, end) = base.bounds
        return possibleRound != nil || end != nil && start < firstOffsetKept
    }
}
