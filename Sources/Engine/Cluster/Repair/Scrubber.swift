// Reads the node's replicas from the device, one after another, slowly and without end. Without it, damage to old data
// would be found only when it is needed, and by then the other copies may be damaged too. A replica is also checked on
// request, at the rate of snapshots. One step runs at a time, as a snapshot task.
import Raft
import SegmentedLog

final class Scrubber: HostPart {
    /// The pause after a pass is this many times as long as the pass.
    static let restFactor: UInt64 = 10
    /// The least bytes that a step counts as, for its seek.
    private static let stepBytesMin: Int = 64 << 10
    /// Nanoseconds before a step that has failed is repeated. An error may pass, and a trim or a compaction may replace
    /// a file in the middle of a read. Damage is still there the second time.
    private static let repeatDelay: UInt64 = 1_000_000_000
    /// The checks that take turns. A large replica then delays no small one, and many checks don't all end last.
    private static let concurrentChecks: Int = 4
    /// Nanoseconds after it was queued in which a check begins anew for a later request. Replicas meet their faults
    /// together, and the peers would otherwise wait for two passes.
    private static let restartTime: UInt64 = 5_000_000_000

    /// One pass over one replica.
    private struct Job {
        weak var group: Group?
        /// Whether the pass was requested, and is no part of the regular round.
        let isCheck: Bool
        var queuedAt: UInt64 = 0
        /// The next step, and when the first one began.
        var progress: (step: ScrubStep, began: UInt64, installCount: Int)?
        /// When a step that has failed is repeated.
        var repeatAt: UInt64?

        /// Whether a snapshot has replaced the files, so that the step's position is invalid.
        var isOutdated: Bool {
            group?.snapshots.map { $0.isInstalling || $0.installCount != progress?.installCount ?? $0.installCount }
                ?? true
        }
    }

    let context: HostContext
    private let groups: GroupTable
    /// At most one for each replica. They go before the regular round.
    private var checks: [Job] = []
    private var regular: Job?
    /// The job whose step runs. It is in neither of the above meanwhile.
    private var reading: Job?
    /// The times before which the next step of the round, and that of a check, must not begin.
    private var nextStep: UInt64?
    private var nextCheckStep: UInt64 = 0
    /// The nanoseconds that the round has taken at its rate, and its last replica so far.
    private var round: (time: UInt64, last: GroupID)?

    init(context: HostContext, groups: GroupTable) { (self.context, self.groups) = (context, groups) }

    var hasChecks: Bool { !checks.isEmpty || reading?.isCheck == true }

    /// Queues a pass over a replica, unless one is queued or runs, or the last one has only just failed.
    func check(_ group: Group) {
        guard now >= group.evidence.nextCheck, group.snapshots != nil else { return }
        group.evidence.beginCheck()
        checks.append(Job(group: group, isCheck: true, queuedAt: now))
    }

    /// Whether a pass that began at `time` or later has found a replica whole. If not, one is queued: ask again.
    func proves(_ group: Group, since time: UInt64) -> Bool {
        guard group.damage == nil, group.halt == nil else { return false }
        if group.evidence.isWhole(since: time) { return true }
        group.evidence.noteNeed(ofPassSince: time)
        check(group)
        return false
    }

    /// Begins the next step, if it is due.
    func tick() {
        // The outcome of a removed group's step still comes, and is ignored.
        if let job = reading, job.group.map(groups.isRunning) != true { reading = nil }
        guard reading == nil, var job = nextJob() else { return }
        guard let group = job.group, groups.isRunning(group), let snapshots = group.snapshots else { return }
        guard !job.isOutdated else { return end(job, of: group, resting: Self.repeatDelay) }
        let needed = group.evidence.neededSince
        if job.isCheck, job.repeatAt == nil, job.progress?.began ?? 0 < needed, needed < job.queuedAt + Self.restartTime
        {
            job.progress = nil
        }
        let progress = job.progress ?? (ScrubStep(through: group.core.durableIndex), now, snapshots.installCount)
        job.progress = progress
        reading = job
        let (step, log, store) = (progress.step, group.log.file, snapshots.source.store)
        let metadata = ReplicaMetadata(of: group)
        snapshots.submit(
            SnapshotTask(group: group.id) { SnapshotOutcome(content: .scrubbed(step.next(log, store, metadata))) })
    }

    private func nextJob() -> Job? {
        let due = nextStep ?? now + settings.snapshots.scrubPause
        nextStep = due
        if let place = checks.firstIndex(where: { now >= $0.repeatAt ?? 0 }) {
            return now >= nextCheckStep ? checks.remove(at: place) : nil
        }
        guard now >= max(due, regular?.repeatAt ?? 0) else { return nil }
        return regular.take() ?? (settings.snapshots.scrubBytesPerSecond.value > 0 ? continueRound() : nil)
    }

    private func continueRound() -> Job? {
        let rest = groups.withSnapshots.lazy.filter { group in self.round.map { group.id > $0.last } ?? true }
        if let group = rest.min(by: { $0.id < $1.id }) {
            round = (round?.time ?? 0, group.id)
            return Job(group: group, isCheck: false)
        }
        HostCounters.add(to: context.counters.scrubPasses)
        nextStep = now + max(settings.snapshots.scrubPause, Self.restFactor * (round?.time ?? 0))
        round = nil
        return nil
    }

    /// Takes the outcome of a step. Returns the verdict and the beginning of a pass that has ended.
    func finish(_ step: ScrubStep, of group: Group) -> (verdict: ScrubVerdict, began: UInt64)? {
        guard var job = reading, job.group === group, let began = job.progress?.began else { return nil }
        reading = nil
        pace(after: step, of: job)
        report(step.mended, of: group)
        guard !job.isOutdated else {
            end(job, of: group, resting: Self.repeatDelay)
            return nil
        }
        if let verdict = step.verdict, verdict == .whole || job.repeatAt != nil {
            end(job, of: group, resting: verdict == .whole ? 0 : Self.repeatDelay)
            if verdict == .whole { group.evidence.noteWhole(since: began) } else { group.evidence.doubt(now: now) }
            group.evidence.note(hasWrongBytes: verdict != .whole && !step.mayPass)
            return (verdict, began)
        }
        if step.verdict == nil { job.progress?.step = step }
        job.repeatAt = step.verdict == nil ? nil : now + Self.repeatDelay
        if job.isCheck { checks.insert(job, at: min(checks.count, Self.concurrentChecks - 1)) } else { regular = job }
        return nil
    }

    private func end(_ job: Job, of group: Group, resting time: UInt64) {
        if job.isCheck { group.evidence.endCheck(restingUntil: now + time) }
    }

    private func pace(after step: ScrubStep, of job: Job) {
        HostCounters.add(UInt64(step.byteCount), to: context.counters.scrubbedBytes)
        let rate = (job.isCheck ? settings.snapshots.bytesPerSecond : settings.snapshots.scrubBytesPerSecond).value
        // A rate that has just become 0 lets this replica's scrub end at the default rate.
        let cost =
            UInt64(max(step.byteCount, Self.stepBytesMin)) * 1_000_000_000
            / (rate > 0 ? rate : SnapshotSettings.usualScrubRate)
        if job.isCheck {
            // Others wait for a check, so it makes up for the time that it has waited for a tick.
            nextCheckStep = max(nextCheckStep, now - min(now, settings.tickInterval)) + cost
        } else {
            nextStep = now + cost
            round?.time += cost
        }
    }

    private func report(_ mended: Result<[String], any Error>, of group: Group) {
        var name: String { context.callbacks.nameOfGroup(group.id) }
        switch mended {
        case .success(let paths):
            for path in paths {
                context.diagnostics.report(
                    .damagedReplica, "\(name): the scrub has found damage in \(path); it is rewritten from memory")
            }
            if paths.contains(group.log.hardStateFile.path) { groups.noteUnsealed(group) }
        case .failure(let error):
            context.diagnostics.report(
                .logReadFailed,
                "\(name): the scrub can't check or repair a file, and tries again in its next pass: \(error)")
        }
    }
}
