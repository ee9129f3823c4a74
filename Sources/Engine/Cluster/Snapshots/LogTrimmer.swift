// Trims the prefix of a log that the state's files cover. A background thread deletes whole segments, but never the
// newest one.
import Raft
import SegmentedLog

struct LogTrimmer {
    private let source: SnapshotSource
    private(set) var isTrimming = false
    private(set) var nextLook: UInt64 = 0

    init(source: SnapshotSource) { self.source = source }

    /// Whether it is time to check the log. Also schedules the next check.
    mutating func isDue(now: UInt64) -> Bool {
        guard now >= nextLook else { return false }
        postpone(now: now)
        return !isTrimming
    }

    /// Delays the next check by one interval.
    mutating func postpone(now: UInt64) { nextLook = now + source.settings.compactionInterval }

    /// Trims the entries before `bound`, as far as the state's files cover them.
    mutating func trim(
        _ log: SegmentedLog, before bound: LogIndex, members: MembershipHistory, into effects: inout SnapshotEffects
    ) {
        guard log.canTrim(before: bound) else { return }
        isTrimming = true
        let store = source.store
        effects.tasks.append(
            SnapshotTask(group: source.group) {
                do throws(SnapshotFailure) {
                    // Without a flush, a store that rarely fills its memtable would retain an unbounded log.
                    if store.flushed.index + 1 < bound { try store.flush() }
                    let first = min(bound, store.flushed.index + 1)
                    do throws(SegmentedLogError) {
                        // Store the membership before the entries that define it are deleted.
                        try store.membershipFile.store(
                            index: first - 1, membership: members.membership(asOf: first - 1))
                        try log.trim(before: first)
                    } catch {
                        throw SnapshotFailure("\(error)")
                    }
                    return SnapshotOutcome(content: .trimmed(nil))
                } catch {
                    return SnapshotOutcome(content: .trimmed(error))
                }
            })
    }

    /// A failure costs space only; the next look tries again.
    mutating func trimmed(_ failure: SnapshotFailure?, into effects: inout SnapshotEffects) {
        isTrimming = false
        if let failure {
            effects.problems.append(
                (.trimFailed, "\(source.group): the log can't be trimmed: \(failure)"))
        }
    }
}
