// Reads the node's replicas one after another, slowly and without end. Without it, damage to old data would be found
// only when it is needed, and by then the other copies may be damaged too. One step runs at a time, as a snapshot task.
import Raft
import SegmentedLog

final class Scrubber: HostPart {
    /// The pause after a pass is this many times as long as the pass.
    private static let restFactor: UInt64 = 10
    /// The least bytes that a step counts as, for its seek.
    private static let stepBytesMin: Int = 64 << 10
    /// Nanoseconds before a replica that was suspected may again be read ahead of the regular pass.
    private static let suspicionInterval: UInt64 = 60_000_000_000

    /// The scrub of one replica.
    private struct Job {
        let id: GroupID
        weak var group: Group?
        var step: ScrubStep
        let isUrgent: Bool
        let installCount: Int?

        /// Whether a snapshot has replaced the files, so that the step's position is invalid. The snapshot's files were
        /// checked on arrival.
        var isOutdated: Bool { group?.snapshots.map { $0.isInstalling || $0.installCount != installCount } ?? true }
    }

    let context: HostContext
    private let groups: GroupTable
    /// The queued scrubs. The first one runs next. Only the last one may belong to the regular pass.
    private var jobs: [Job] = []
    private var isReading: Bool = false
    /// The times before which the next step of the pass, and the next urgent one, must not begin.
    private var nextStep: UInt64?
    private var nextUrgentStep: UInt64 = 0
    /// The nanoseconds that the pass has taken at its rate, and its last replica so far.
    private var pass: (time: UInt64, last: GroupID)?
    private var suspected: [GroupID: UInt64] = [:]

    init(context: HostContext, groups: GroupTable) { (self.context, self.groups) = (context, groups) }

    /// Reads a replica now, at the rate of snapshots.
    func suspect(_ group: Group) {
        suspected = suspected.filter { now < $0.value + Self.suspicionInterval }
        guard suspected[group.id] == nil else { return }
        suspected[group.id] = now
        jobs.insert(job(for: group, isUrgent: true), at: isReading ? 1 : 0)
    }

    private func job(for group: Group, isUrgent: Bool) -> Job {
        Job(
            id: group.id, group: group, step: ScrubStep(through: group.applier.applied), isUrgent: isUrgent,
            installCount: group.snapshots?.installCount)
    }

    /// Begins the next step, if it is due.
    func tick() {
        if let job = jobs.first, job.group.map(groups.isRunning) != true {
            // The outcome of a running step still comes, and is ignored.
            (jobs, isReading) = (Array(jobs.dropFirst()), false)
        }
        let due = nextStep ?? now + settings.snapshots.scrubPause
        nextStep = due
        guard !isReading, now >= (jobs.first?.isUrgent == true ? nextUrgentStep : due) else { return }
        if jobs.isEmpty, settings.snapshots.scrubBytesPerSecond.value > 0 { continuePass() }
        guard let job = jobs.first, let group = job.group, let snapshots = group.snapshots else { return }
        guard !job.isOutdated else { return jobs.removeFirst(1) }
        let (step, log, store) = (job.step, group.log.file, snapshots.source.store)
        let metadata = ReplicaMetadata(of: group)
        isReading = true
        snapshots.submit(
            SnapshotTask(group: job.id) { SnapshotOutcome(content: .scrubbed(step.next(log, store, metadata))) })
    }

    private func continuePass() {
        let rest = groups.withSnapshots.lazy.filter { group in self.pass.map { group.id > $0.last } ?? true }
        if let group = rest.min(by: { $0.id < $1.id }) {
            pass = (pass?.time ?? 0, group.id)
            return jobs.append(job(for: group, isUrgent: false))
        }
        HostCounters.add(to: context.counters.scrubPasses)
        nextStep = now + max(settings.snapshots.scrubPause, Self.restFactor * (pass?.time ?? 0))
        pass = nil
    }

    /// Takes the outcome of a step, and returns the damage that it has found.
    func finish(_ step: ScrubStep, of group: Group) -> (part: ReplicaPart, reason: String)? {
        guard isReading, let job = jobs.first, job.group === group else { return nil }
        isReading = false
        if step.isLast { jobs.removeFirst() } else { jobs[0].step = step }
        HostCounters.add(UInt64(step.byteCount), to: context.counters.scrubbedBytes)
        let rate = (job.isUrgent ? settings.snapshots.bytesPerSecond : settings.snapshots.scrubBytesPerSecond).value
        let cost = UInt64(max(step.byteCount, Self.stepBytesMin)) * 1_000_000_000
        // A rate that has just become 0 lets this replica's scrub end at the default rate.
        let next = now + cost / (rate > 0 ? rate : SnapshotSettings.usualScrubRate)
        if job.isUrgent {
            nextUrgentStep = next
        } else {
            nextStep = next
            pass?.time += next - now
        }
        report(step.mended, of: group)
        return job.isOutdated ? nil : step.finding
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
