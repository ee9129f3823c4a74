// Checks this node's partitions every few seconds, off the host's thread. A leader proposes to remove records beyond
// the age or size limit; every replica applies that (PrefixTrim.swift) and deletes its own files. Only closed segments
// can be deleted, so every replica also closes an active segment that is too old or fully trimmed. It must never remove
// records that a topic's settings keep. The leader of a compacted partition also proposes its rounds of cleaning here.
package import Cluster
import FileIO
import Raft
import Records
import SegmentedLog
import Synchronization

/// Keeps the partitions of a node within their topics' bounds.
package final class Retention: Sendable {
    /// Nanoseconds between retention checks.
    package static let interval: UInt64 = 5_000_000_000

    /// The most bytes of one partition whose age a check compares with `min.compaction.lag.ms`. The rest waits for the
    /// next check.
    private static let lagBytesPerCheck: Int = 512 * 1024 * 1024

    /// Cached batch timestamps of a partition, so that a segment is not scanned at every check.
    private struct KnownTimes {
        var ages = SegmentAges()
        var planner: RoundPlanner = RoundPlanner()
        /// Nil while the active segment has no records.
        var active: ActiveSegment?
    }
    private struct State {
        var nextCheck: UInt64 = 0
        var times: [GroupID: KnownTimes] = [:]
        var growth: TopicGrowth = TopicGrowth()
    }
    private let state = Mutex(State())
    /// Allows one check at a time.
    private let isChecking = Atomic<Bool>(false)
    private let topics: TopicTable
    private let statuses: StatusTable
    private let inbox: HostInbox
    private let blocking: any BlockingExecutor

    /// Creates the retention task of a node. It reads logs on `blocking`.
    package init(topics: TopicTable, statuses: StatusTable, inbox: HostInbox, blocking: any BlockingExecutor) {
        self.topics = topics
        self.statuses = statuses
        self.inbox = inbox
        self.blocking = blocking
    }

    /// Starts a check of all partitions if one is due. Returns at once. Call it several times a second.
    /// - Parameters:
    ///   - now: monotonic nanoseconds.
    ///   - time: milliseconds since 1970.
    ///   - isAgreed: whether a majority has this time. If not, only the limits of size apply.
    ///   - disk: for the warning that topics fill it.
    package func poll(now: UInt64, time: Int64, isAgreed: Bool = true, disk: DiskWatermark? = nil) {
        let isDue = state.withLock { state in
            guard now >= state.nextCheck else { return false }
            state.nextCheck = now + Self.interval
            return true
        }
        guard isDue, !isChecking.exchange(true, ordering: .acquiringAndReleasing) else { return }
        let isTaken = blocking.offer { [self] in
            checkPartitions(now: now, time: time, isAgreed: isAgreed)
            if let space = disk?.space { checkGrowth(on: space) }
            isChecking.store(false, ordering: .releasing)
        }
        if !isTaken { isChecking.store(false, ordering: .releasing) }
    }

    private func checkGrowth(on space: DiskSpace) {
        let sizes = Dictionary(topics.partitions.map { ($0.topic, $0.diskBytes) }, uniquingKeysWith: +)
        guard let warning = state.withLock({ $0.growth.warning(sizes: sizes, space: space) }) else { return }
        inbox.diagnostics.report(.diskFilling, warning)
    }

    private func checkPartitions(now: UInt64, time: Int64, isAgreed: Bool) {
        let known = state.withLock { $0.times }
        var held: [GroupID: KnownTimes] = [:]
        for partition in topics.partitions {
            guard let topic = topics.record(partition.topic), topic.group(of: partition.number) == partition.group
            else {
                continue
            }
            var times = known[partition.group] ?? KnownTimes()
            let segments = partition.log.extents
            times.ages.begin(segments, now: now, time: time)
            times.active = Self.active(among: segments, of: partition, known: times.active, topic.settings, time: time)
            // A new leader learns first what is committed.
            let status = statuses.status(of: partition.group)
            let leads = status?.role == .leader && partition.appliedTerm == status?.term
            if leads, topic.settings.deletes {
                var policy = RetentionPolicy(topic.settingsInForce)
                if !isAgreed { policy.milliseconds = nil }
                removeRecords(of: partition, policy, &times.ages, time: time)
            }
            // A round stores its time, and removes records and tombstones by it.
            if topic.settings.compacts, isAgreed {
                clean(partition, leads: leads, topic.settings, &times, time: time)
            }
            // A backup may have kept the log when the cleaner was done with it.
            if segments.count > 1, segments[0].endOffset <= partition.baseEnd { resumeTrimming(of: partition.group) }
            closeSegment(of: partition, segments, topic.settingsInForce, times.active, time: time)
            held[partition.group] = times
        }
        state.withLock { state in
            state.times = held
            if held.values.contains(where: \.ages.isUnfinished) { state.nextCheck = now }
        }
    }

    /// Proposes to remove the records beyond the retention limits, of a partition that this node leads.
    private func removeRecords(
        of partition: Partition, _ policy: RetentionPolicy, _ ages: inout SegmentAges, time: Int64
    ) {
        let (start, end) = (partition.logStartOffset, partition.highWatermark)
        let (segments, baseEnd) = (partition.extents, partition.baseEnd)
        let expired = Self.expiredEnd(ofBase: partition, policy, time: time)
        let kept = policy.firstOffsetKept(of: segments, highWatermark: end, time: time) { segment in
            guard segment.endOffset > baseEnd else { return segment.endOffset <= expired ? 0 : nil }
            return ages.time(of: segment, in: partition, policy)
        }
        let first = max(kept ?? 0, expired)
        guard first > start else { return }
        // The part that the size limit alone would remove.
        let tooMuch = RetentionPolicy(milliseconds: nil, bytes: policy.bytes).firstOffsetKept(
            of: segments, highWatermark: end, time: time, newestTime: { _ in nil })
        let (removals, log) = (topics.removals, inbox.diagnostics)
        // If the proposal fails, the next check repeats it.
        PrefixTrim(offset: first).propose(to: partition.group, through: inbox) { result in
            guard case .success = result else { return }
            removals.count(.size, in: partition, from: start, to: tooMuch ?? start, of: segments, reportingTo: log)
            removals.count(.age, in: partition, from: start, to: first, of: segments, reportingTo: log)
        }
    }

    /// The end of the expired batches at the start of the base. Its files join old records with new ones, so they are
    /// not removed whole.
    private static func expiredEnd(ofBase partition: Partition, _ policy: RetentionPolicy, time: Int64) -> UInt64 {
        let (start, end) = (partition.logStartOffset, partition.baseEnd)
        guard start < end, policy.milliseconds != nil else { return start }
        var (expired, last) = (start, start)
        let isBaseExpired = policy.isExpired(partition.base?.view.manifest.round.time, at: time)
        partition.visitTimes(in: start..<end, bytesMax: SegmentAges.bytesPerCheck) { newest, _, next in
            last = next
            // A batch without a usable timestamp counts as old as the newest round, or is removed with the next batch
            // that expires.
            let hasTime = SegmentAges.counts(newest, arrival: time)
            if hasTime ? policy.isExpired(newest, at: time) : isBaseExpired { expired = next }
            return expired == next || !hasTime
        }
        let hasMore = partition.base?.view.manifest.file(from: last) != nil
        return expired == last && !hasMore ? end : expired
    }

    /// Proposes a round of cleaning if this node leads, has finished the last round, and another is due.
    ///
    /// A follower with a full disk drops the entries in front of its leader's rounds, so it cleans by itself. That
    /// removes no tombstone, and the replicas are equal again after the leader's next round.
    private func clean(
        _ partition: Partition, leads: Bool, _ settings: TopicSettings, _ times: inout KnownTimes, time: Int64
    ) {
        guard leads || inbox.diskRoom == .full, let base = partition.base, base.dueRound == nil,
            let cleanable = try? partition.cleanableEnd()
        else { return times.planner.skip(end: partition.highWatermark) }
        let first = min(max(partition.baseEnd, partition.logStartOffset), partition.highWatermark)
        let end = max(first, cleanable)
        let spared = times.active.flatMap { $0.isSpared(by: settings, at: time) ? $0.firstOffset : nil }
        let input = RoundPlanner.Input(
            manifest: base.view.manifest, dirty: first..<end, leftoverBytes: partition.log.bytes(in: 0..<first),
            isDiskTight: inbox.diskBudget.isTight, time: time, spared: spared)
        let round = times.planner.plan(input, settings, bytes: partition.dirtyBytes) { offsets, body in
            partition.visitTimes(in: offsets, bytesMax: Self.lagBytesPerCheck) { newest, _, end in body(newest, end) }
        }
        guard let round else { return }
        if leads {
            round.propose(to: partition.group, through: inbox)
        } else {
            base.note(CleaningRound(.init(end: round.goal.end)))
        }
    }

    /// Starts a new segment when the active one is fully trimmed or too old.
    private func closeSegment(
        of partition: Partition, _ segments: [SegmentedLog.Extent], _ settings: TopicSettings,
        _ age: ActiveSegment?, time: Int64
    ) {
        guard let active = segments.last, active.holdsRecords else { return }
        if partition.logStartOffset < active.endOffset {
            // If no record can expire, a compacted partition leaves this to the round that cleans the segment.
            guard !settings.compacts || settings.deletes && settings.retentionMilliseconds != nil,
                age?.isOlder(than: settings.segmentMilliseconds, at: time) == true
            else { return }
        }
        // The next append reports a write failure.
        guard (try? partition.log.beginSegment()) == true else { return }
        resumeTrimming(of: partition.group)
    }

    private func resumeTrimming(of group: GroupID) {
        inbox.post(.run { $0.noteSegmentClosed(of: group) }, lane: .control)
    }

    /// What is known of the active segment now; nil if it has no records.
    private static func active(
        among segments: [SegmentedLog.Extent], of partition: Partition, known: ActiveSegment?,
        _ settings: TopicSettings, time: Int64
    ) -> ActiveSegment? {
        guard let segment = segments.last, segment.holdsRecords else { return nil }
        var active = ActiveSegment(firstOffset: segment.firstOffset, seen: time)
        if let known, known.firstOffset == segment.firstOffset, known.seen <= time { active = known }
        if active.firstTime == nil, settings.segmentMilliseconds != nil || settings.compacts {
            active.firstTime = firstTime(of: segment, in: partition.log, time: time)
        }
        return active
    }

    /// The timestamp of a segment's first batch, or `time` if that does not count. Nil if the batch can't be read.
    private static func firstTime(of segment: SegmentedLog.Extent, in log: SegmentedLog, time: Int64) -> Int64? {
        var first: Int64?
        log.visitBatches(in: segment.firstOffset..<segment.endOffset, bytesMax: 1) { batch, _ in
            first = batch.newestTimestamp
            return false
        }
        return first.map { SegmentAges.counts($0, arrival: time) ? $0 : time }
    }
}
