// Trims the prefix of a log that the state's files cover. A background thread deletes whole segments. It closes the
// newest one for that only when disk space is needed.
import Raft
import SegmentedLog

struct LogTrimmer {
    private let source: SnapshotSource
    private(set) var isTrimming = false
    private(set) var nextCheck: UInt64 = 0
    /// While disk space is low, the trimmer checks the log again and again. This is the applied index at the last of
    /// those checks, and the largest size of the log or the state at any of them. A follower that is still behind that
    /// index is stuck, and a state far below that size shows that a snapshot would free the follower's disk.
    private var seen: (applied: LogIndex, bytesMax: UInt64) = (0, 0)

    init(source: SnapshotSource) { self.source = source }

    /// Whether it is time to check the log. Also schedules the next check.
    mutating func isDue(now: UInt64) -> Bool {
        guard now >= nextCheck else { return false }
        postpone(now: now)
        return !isTrimming
    }

    /// Delays the next check by one interval.
    mutating func postpone(now: UInt64) { nextCheck = now + source.settings.compactionInterval }

    /// Notes the group's position and size, and returns what the earlier checks have seen.
    mutating func record(applied: LogIndex, bytes: UInt64) -> (applied: LogIndex, bytesMax: UInt64) {
        exchange(&seen, with: (applied, max(bytes, seen.bytesMax)))
    }

    /// Trims the entries before `bound`, as far as the state's files cover them.
    /// - Parameter closesSegment: whether to close the active segment if it has such entries.
    mutating func trim(
        _ log: SegmentedLog, before bound: LogIndex, closesSegment: Bool = false, members: MembershipHistory,
        into effects: inout SnapshotEffects
    ) {
        guard closesSegment || log.canTrim(before: bound) else { return }
        assert(!isTrimming, "one trim runs at a time")
        isTrimming = true
        let store = source.store
        effects.tasks.append(
            SnapshotTask(group: source.group) {
                var failure: SnapshotFailure?
                do throws(SegmentedLogError) {
                    if closesSegment { try log.closeSegment(before: bound) }
                    do throws(SnapshotFailure) {
                        // Without a flush, a store that rarely fills its memtable would retain an unbounded log.
                        if store.flushed.index + 1 < bound { try store.flush() }
                    } catch {
                        // The flush may need the space of the entries that the files cover already.
                        failure = error
                    }
                    let first = min(bound, store.flushed.index + 1)
                    if log.canTrim(before: first) {
                        // Store the membership before the entries that define it are deleted.
                        try store.membershipFile.store(
                            index: first - 1, membership: members.membership(asOf: first - 1))
                        try log.trim(before: first)
                    }
                } catch {
                    failure = SnapshotFailure("\(error)")
                }
                return SnapshotOutcome(content: .trimmed(failure))
            })
    }

    /// Ends a trim. A failure only costs disk space, and the next check tries again.
    mutating func trimmed(_ failure: SnapshotFailure?, into effects: inout SnapshotEffects) {
        isTrimming = false
        if let failure {
            effects.problems.append(
                (.trimFailed, "\(source.group): the log can't be trimmed: \(failure)"))
        }
    }
}
