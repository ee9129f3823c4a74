// Tells errors from damage. A failed read is only a suspicion, and starts a pass of the scrub over the device. A pass
// that fails marks the replica as damaged, and a later one that finds it whole takes the mark away. Nothing here gives
// up a file that holds the only copy of an entry (Docs/Decisions/0034-a-cluster-heals-itself.md).
import Raft

final class Diagnosis: HostPart {
    /// Nanoseconds between two looks at the suspected replicas, and before an entry is first applied again.
    private static let interval: UInt64 = 50_000_000
    /// The longest pause before an entry is applied again, in nanoseconds.
    private static let retryPauseMax: UInt64 = 5_000_000_000
    /// The pause between two passes over one replica, in nanoseconds. It grows with the age of a mark.
    private static let checkPauses: ClosedRange<UInt64> = 1_000_000_000...30_000_000_000
    /// Reads may go on failing although passes find the files whole, as with a stale descriptor or a bad page of the
    /// cache. After so many of those passes the replica is opened again, and after so many it counts as damaged.
    private static let passesBeforeReopening: Int = 3
    private static let passesBeforeMark: Int = 5
    /// Nanoseconds without an error after which those passes are forgotten.
    private static let memory: UInt64 = 120_000_000_000
    /// Nanoseconds after which a replica counts as damaged whose damaged log was not trimmed. A store's files cover no
    /// entry after its last command, and a full disk may prevent their flush.
    private static let trimTime: UInt64 = 10_000_000_000

    /// An entry that could not be applied.
    private struct Stop {
        /// The last entry before it.
        let applied: LogIndex
        var failures: Int = 0
        /// Nil while an attempt runs, or if the state machine can't repeat the entry.
        var retryAt: UInt64?
        /// Whether a pass has found the files whole since the last failure.
        var isCleared: Bool = false
    }

    private struct Suspicion {
        weak var group: Group?
        /// The newest error, and its time.
        var error: (reason: String, time: UInt64) = ("", 0)
        /// Whether an error waits for the verdict of a pass.
        var isOpen: Bool = false
        /// The earliest time of the next pass.
        var nextCheck: UInt64 = 0
        /// The passes that have found the files whole after an error.
        var wholePasses: Int = 0
        var markedAt: UInt64 = 0
        var stop: Stop?
        /// The damage of a log that is being trimmed, and when that must be done.
        var trim: (reason: String, due: UInt64)?
        var reopensFor: String?
    }

    let context: HostContext
    private let groups: GroupTable
    private let scrubber: Scrubber
    private var suspicions: [GroupID: Suspicion] = [:]
    private var nextLook: UInt64 = 0

    init(context: HostContext, groups: GroupTable, scrubber: Scrubber) {
        (self.context, self.groups, self.scrubber) = (context, groups, scrubber)
    }

    /// The count of passes outlives the opening of the same files.
    private subscript(group: Group) -> Suspicion {
        get {
            guard let known = suspicions[group.id] else { return Suspicion(group: group) }
            if known.group === group { return known }
            return Suspicion(group: group, error: known.error, wholePasses: known.wholePasses)
        }
        set { suspicions[group.id] = newValue }
    }

    /// Forgets the errors of files that are replaced.
    func forget(_ id: GroupID) { suspicions[id] = nil }

    private func report(_ kind: Diagnostics.Kind, _ text: String, of group: Group) {
        context.diagnostics.report(kind, "\(context.callbacks.nameOfGroup(group.id)): \(text)")
    }

    // MARK: errors

    /// Has a replica's files checked, because a read has failed.
    func suspect(_ group: Group, because reason: String) {
        self[group].error = (reason, now)
        group.evidence.noteFailedRead(now: now)
        guard !self[group].isOpen, group.damage == nil, self[group].trim == nil else { return }
        self[group].isOpen = true
        group.evidence.doubt(now: now)
        report(.logReadFailed, "\(reason); the replica's files are checked", of: group)
        nextLook = now
    }

    /// Stops applying entries after a failed read. The replica halts, unless the entry is applied at the next attempt.
    func stop(_ group: Group, after failure: StateMachineFailure) {
        suspect(group, because: failure.description)
        var stop =
            self[group].stop.flatMap { $0.applied == group.applier.applied ? $0 : nil }
            ?? Stop(applied: group.applier.applied)
        if stop.isCleared { self[group].reopensFor = failure.description }
        let pause = min(Self.interval << min(2 * stop.failures, 16), Self.retryPauseMax)
        stop.retryAt = failure.isRepeatable ? now + pause : nil
        (stop.failures, stop.isCleared) = (stop.failures + 1, false)
        self[group].stop = stop
        group.applier.pause(in: group, isStateIntact: failure.isRepeatable)
        if group.halt == nil, stop.failures > 1 || !failure.isRepeatable {
            group.setHalt(because: "it can't apply entries: \(failure)")
        }
    }

    // MARK: verdicts

    /// Draws the conclusion from a pass of the scrub that began at `began`.
    func judge(_ verdict: ScrubVerdict, of group: Group, began: UInt64) {
        let rest = Scrubber.restFactor * (now - began)
        switch verdict {
        case .unknown(let reason):
            report(.logReadFailed, "the scrub can't check the replica, and tries again later: \(reason)", of: group)
        case .damagedLog(let reason) where mayTrim(group):
            trimLog(of: group, because: "the scrub has found damage: \(reason)")
            self[group].nextCheck = now + max(Self.checkPauses.lowerBound, rest)
        case .damagedLog(let reason), .damagedState(let reason):
            mark(group, because: "the scrub has found damage: \(reason)")
            let age = min(now - self[group].markedAt, Self.checkPauses.upperBound)
            self[group].nextCheck = now + max(Self.checkPauses.lowerBound, age, min(rest, 2 * age))
        case .whole:
            guard suspicions[group.id]?.group === group, group.evidence.isWhole(since: began) else { return }
            self[group].nextCheck = now + max(Self.checkPauses.lowerBound, now - began)
            self[group].trim = nil
            group.snapshots?.keepLog()
            if acquit(group) { return }
            self[group].nextCheck = now + max(Self.checkPauses.upperBound, rest)
        }
    }

    /// Handles a pass that has found the files whole. Returns false if the replica counts as damaged all the same.
    private func acquit(_ group: Group) -> Bool {
        let (reason, lastError) = self[group].error
        if exchange(&self[group].isOpen, with: false) {
            self[group].wholePasses += 1
            if self[group].wholePasses == Self.passesBeforeReopening { self[group].reopensFor = reason }
            if self[group].wholePasses >= Self.passesBeforeMark {
                mark(group, because: "its reads keep failing: \(reason)")
                return false
            }
        } else if group.damage != nil {
            let keepsFailing =
                self[group].wholePasses >= Self.passesBeforeMark && now < lastError + Self.checkPauses.upperBound
            guard !group.isDivergent, !keepsFailing || group.halt != nil else { return false }
            group.setDamage(nil)
            report(.logReadFailed, "the scrub has found the replica whole again", of: group)
        }
        guard let stop = self[group].stop else { return true }
        if stop.retryAt == nil, group.applier.isPaused { self[group].reopensFor = reason }
        if stop.retryAt != nil { self[group].stop?.retryAt = now }
        self[group].stop?.isCleared = true
        return true
    }

    /// Has a replica rebuilt that has applied entries which its group has lost. It could never follow again.
    func noteDivergence(of group: Group) {
        guard !group.isDivergent else { return }
        group.noteDivergence()
        mark(group, because: "acknowledged writes are lost, as the leader lacks entries that are committed here")
    }

    private func mark(_ group: Group, because reason: String) {
        (self[group].isOpen, self[group].trim) = (false, nil)
        guard group.damage == nil else { return }
        self[group].markedAt = now
        group.setDamage(reason)
        report(.damagedReplica, reason, of: group)
        context.request(.mend, for: group.id)
    }

    /// Whether the state, which the pass has found whole, can take the place of the log.
    private func mayTrim(_ group: Group) -> Bool {
        // Below that level the controller keeps its whole log.
        group.machine.replay == .everyEntry && group.halt == nil && group.damage == nil
            && (group.id != .controller || inbox.allows(FeatureLevel.topicPlacement))
    }

    private func trimLog(of group: Group, because reason: String) {
        self[group].isOpen = false
        guard self[group].trim == nil else { return }
        group.snapshots?.discardLog(through: group.core.lastIndex)
        self[group].trim = (reason, now + Self.trimTime)
        report(.damagedReplica, "\(reason); the log is trimmed past the damage", of: group)
    }

    // MARK: time

    /// Takes the next steps. Returns the replicas that are to be opened again with their files, and the reasons.
    func tick() -> [(id: GroupID, reason: String)] {
        guard !suspicions.isEmpty, now >= nextLook else { return [] }
        nextLook = now + Self.interval
        suspicions = suspicions.filter { _, suspicion in
            if now < suspicion.error.time + Self.memory { return true }
            guard let group = suspicion.group, groups.isRunning(group) else { return false }
            return suspicion.isOpen || suspicion.stop != nil || suspicion.trim != nil || group.damage != nil
        }
        return suspicions.keys.sorted().compactMap { id in
            guard let group = groups[id] else { return nil }
            watchStop(of: group)
            watchTrim(of: group)
            let isDoubted = self[group].isOpen || self[group].trim != nil || group.damage != nil && !group.isDivergent
            if isDoubted, now >= self[group].nextCheck { scrubber.check(group) }
            return self[group].reopensFor.take().map { (id, $0) }
        }
    }

    private func watchStop(of group: Group) {
        guard let stop = self[group].stop else { return }
        if group.applier.applied > stop.applied {
            self[group].stop = nil
            group.setHalt(because: nil)
        } else if let due = stop.retryAt, now >= due {
            self[group].stop?.retryAt = nil
        } else {
            return
        }
        group.applier.resume(in: group)
    }

    private func watchTrim(of group: Group) {
        guard let (reason, due) = self[group].trim else { return }
        guard group.snapshots?.isLogDamaged == true else { return self[group].trim = nil }
        // The controller's state covers every entry, and it can't be rebuilt while the node runs.
        let canBeRebuilt = group.core.voters.count > 1 && group.id != .controller
        if group.halt != nil || now >= due && canBeRebuilt { return mark(group, because: reason) }
        // While the disk is nearly full, the log may have the only copy of what the store could not flush.
        guard now >= due, group.id != .controller, !context.diskBudget.isTight else { return }
        self[group].trim = (reason, now + RepairCase.operatorDelay)
        let name = context.callbacks.nameOfGroup(group.id)
        let state = "no other replica has its log, which can't be trimmed past the damage before the next write"
        report(.damagedReplica, "\(reason); \(state): \(context.callbacks.remedy(name, .acceptLoss))", of: group)
        context.diagnostics.note(Advice(replica: name, remedy: .acceptLoss))
    }
}
