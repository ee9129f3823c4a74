// Decides how a running replica is repaired, and when (Docs/Decisions/0034-a-cluster-heals-itself.md).
//
// - A damaged log is trimmed, if the state's files can cover its entries. That needs no peer.
// - Any other damage has the replica rebuilt from its peers. A leader first hands over, and a follower waits until its
//   leader can spare it. So the last leader always keeps its files, and damaged replicas take turns.
// - A replica whose disk lacks free space for a snapshot gives up its damaged copies, and then its old state.
import FileIO
import Raft
import SegmentedLog

/// The files of a replica that are damaged.
package enum ReplicaPart: Sendable {
    case log, state
}

/// The operator's options when a group can't repair itself.
package enum Remedy: Sendable {
    /// Continue without the data that these files have lost.
    case acceptLoss(ReplicaPart)
    /// Give the replica up, although the intact replicas are older.
    case rebuild
    /// Restore a backup, because no other replica has any data.
    case restore
}

/// A request from a part of a group to the host's ``Repairs``.
enum RepairRequest: Equatable {
    /// A snapshot of this leader can't be made, or its files were refused.
    case verify
    /// This leader can't read the entries that a follower needs.
    case unreadableEntries
    /// The disk lacks this many bytes for a snapshot; nil if it is full, and drops the entries that rebuild the
    /// replica.
    case freeSpace(bytes: UInt64?)
}

final class Repairs: HostPart {
    /// Nanoseconds between two checks of the replicas that wait for a repair.
    private static let interval: UInt64 = 250_000_000
    /// A leader that can't send its files hands over again after this many nanoseconds, which double up to the maximum.
    private static let resignPauseMin: UInt64 = 1_000_000_000
    private static let resignPauseMax: UInt64 = 60_000_000_000
    /// Nanoseconds for which a replica waits for a leader that can repair it before it asks for the operator. It asks
    /// again at the same interval.
    private static let leaderlessTime: UInt64 = 10_000_000_000
    /// Nanoseconds after which a replica is rebuilt whose damaged log was not trimmed. A store's files cover no entry
    /// after its last command, and a full disk may prevent their flush.
    private static let trimTime: UInt64 = 10_000_000_000

    /// The state of a replica that needs a repair.
    private struct Case {
        weak var group: Group?
        /// When the damage was found.
        var damagedSince: UInt64?
        /// The damage of a log that is being trimmed, and when that must be done.
        var trim: (reason: String, due: UInt64)?
        var refusedSnapshots: Int = 0
        var resignations: Int = 0
        var nextResignation: UInt64 = 0
        /// While its damaged copies are removed: the bytes that its disk lacks, or 0 if that is unknown.
        var lackingBytes: UInt64?
        var nextRemoval: UInt64 = 0
        var leaderlessSince: UInt64?
        /// Since when all voters of a damaged replica have been available, so that an intact one could have taken over.
        var attendedSince: UInt64?
    }

    let context: HostContext
    private let groups: GroupTable
    private let leaderships: Leaderships
    private let liveness: Liveness
    private let scrubber: Scrubber
    private var cases: [GroupID: Case] = [:]
    private var nextCheck: UInt64 = 0

    init(context: HostContext, groups: GroupTable, leaderships: Leaderships, liveness: Liveness, scrubber: Scrubber) {
        self.liveness = liveness
        (self.context, self.groups, self.leaderships, self.scrubber) = (context, groups, leaderships, scrubber)
    }

    private subscript(group: Group) -> Case {
        get { cases[group.id].flatMap { $0.group === group ? $0 : nil } ?? Case(group: group) }
        set { cases[group.id] = newValue }
    }

    /// Watches a replica that has lost entries until it has them again.
    func watchRecovery(of group: Group) { self[group].leaderlessSince = now }

    func noteDamage(of group: Group, in part: ReplicaPart, _ reason: String) {
        let name = context.callbacks.nameOfGroup(group.id)
        // Older versions can't install the controller's snapshot.
        let mayTrim = group.id != .controller || inbox.allows(FeatureLevel.topicPlacement)
        if part == .log, group.machine.replay == .everyEntry, mayTrim, let snapshots = group.snapshots {
            snapshots.discardLog(through: group.core.lastIndex)
            if self[group].trim == nil { self[group].trim = (reason, now + Self.trimTime) }
            return context.diagnostics.report(.damagedReplica, "\(name): \(reason); the log is trimmed past the damage")
        }
        let isAlone = group.core.voters == [member.id] && !canReplay(group)
        let remedy =
            isAlone ? "; no other replica has it: " + context.callbacks.remedy(group.id, .acceptLoss(part)) : ""
        context.diagnostics.report(.damagedReplica, "\(name): \(reason)\(remedy)")
        mark(group, because: reason)
    }

    /// Has a replica rebuilt that has applied entries which its group has lost. It could never follow again.
    func noteDivergence(of group: Group) {
        guard group.damage == nil else { return }
        // The controller can't be rebuilt while the node runs.
        let remedy = group.id == .controller ? ": " + context.callbacks.remedy(group.id, .rebuild) : ""
        noteDamage(
            of: group, in: .state,
            "acknowledged writes are lost, as the leader lacks entries that are committed here" + remedy)
    }

    private func mark(_ group: Group, because reason: String) {
        guard group.damage == nil else { return }
        group.noteDamage(reason)
        (self[group].damagedSince, nextCheck) = (now, now)
    }

    /// Whether the store of a single node can be rebuilt from its own log.
    private func canReplay(_ group: Group) -> Bool {
        group.machine.replay == .everyEntry && group.log.file.firstIndex == 1
            && context.members.current.voters.count == 1
    }

    /// Takes the next steps. Returns the replicas that are to be rebuilt now, with the reasons.
    func tick() -> [(id: GroupID, reason: String)] {
        for (id, request) in context.drainRepairRequests() {
            if let group = groups[id] { handle(request, of: group) }
        }
        guard !cases.isEmpty, now >= nextCheck else { return [] }
        nextCheck = now + Self.interval
        cases = cases.filter { $0.value.group.map(groups.isRunning) == true }
        return cases.keys.sorted().compactMap { id in
            guard let group = groups[id] else { return nil }
            watchLeader(of: group)
            watchTrim(of: group)
            watchVoters(of: group)
            return group.damage.flatMap { isTimeToRebuild(group) ? (id, $0) : nil }
        }
    }

    private func isTimeToRebuild(_ group: Group) -> Bool {
        guard group.core.role != .leader else {
            if group.core.voters == [member.id] { return canReplay(group) }
            resign(from: group)
            return false
        }
        // The read wakes a sleeping group. The leader's statement that it can spare this replica counts only once the
        // leader has had time to hear from the other members.
        if group.core.isAsleep || group.sparedAt + Self.interval < now {
            inbox.post(.read(group.id, ReadRequest(patience: Self.interval) { _ in }))
        }
        return group.sparedAt
            >= max((self[group].damagedSince ?? now) + 2 * Self.interval, now - min(now, Self.interval))
    }

    /// Hands over to each other voter in turn, because the first choice may be damaged too.
    private func resign(from group: Group) {
        let (count, others) = (self[group].resignations, group.core.voters.filter { $0 != member.id })
        guard now >= self[group].nextResignation, !group.isTransferring, !others.isEmpty else { return }
        if count > 0, let next = group.core.successor(where: { $0 == others[count % others.count] }) {
            group.step(.transferLeadership(to: next))
        } else if !leaderships.resign(from: group) {
            return
        }
        self[group].resignations += 1
        self[group].nextResignation = now + min(Self.resignPauseMin << min(count, 16), Self.resignPauseMax)
    }

    private func watchTrim(of group: Group) {
        guard let (reason, due) = self[group].trim else { return }
        guard group.snapshots?.isLogDamaged == true else { return self[group].trim = nil }
        // The controller's state covers every entry, and it can't be rebuilt while the node runs.
        if now >= due, group.core.voters.count > 1, group.id != .controller { mark(group, because: reason) }
    }

    private func watchLeader(of group: Group) {
        guard let since = self[group].leaderlessSince else { return }
        guard group.core.isRecovering else { return self[group].leaderlessSince = nil }
        // Before the host's first turn its time is 0.
        guard group.core.leader == nil, since > 0 else { return self[group].leaderlessSince = now }
        guard now >= since + Self.leaderlessTime else { return }
        self[group].leaderlessSince = now
        let name = context.callbacks.nameOfGroup(group.id)
        // This replica votes for any intact replica that has its entries, so accepting a loss would change nothing.
        let hasNothingToAccept = group.core.lastEverHeld?.index == group.core.lastIndex
        context.diagnostics.report(
            .damagedReplica,
            hasNothingToAccept
                ? "\(name) waits for an intact replica to lead it. Start all nodes with a replica, and read their "
                    + "logs. If all of them say this, no intact replica is left: restore a backup"
                : "\(name) has no leader, and this replica may have lost entries that the others lack. Start all nodes "
                    + "with a replica. If it then has no leader either, those entries are gone: "
                    + context.callbacks.remedy(group.id, .acceptLoss(.log)))
    }

    private func watchVoters(of group: Group) {
        guard group.damage != nil else { return }
        guard group.core.voters.allSatisfy({ liveness.isAlive($0) && !context.lowMembers.contains($0) }) else {
            return self[group].attendedSince = nil
        }
        guard self[group].attendedSince == nil else { return }
        // The voter that has come back may be the intact one.
        (self[group].attendedSince, self[group].resignations, self[group].nextResignation) = (now, 0, now)
    }

    /// Asks for the operator if a follower still needs this leader's damaged files, after all others had time to lead.
    private func noteUnservedFollower(of group: Group) {
        guard group.core.role == .leader, let since = self[group].attendedSince, now >= since + Self.leaderlessTime
        else { return }
        self[group].attendedSince = now
        let name = context.callbacks.nameOfGroup(group.id)
        context.diagnostics.report(.damagedReplica, "\(name) is damaged on this node; \(advice(forLastCopy: group))")
    }

    /// The advice to the operator about a damaged leader that no follower can replace.
    func advice(forLastCopy group: Group) -> String {
        let hasHeir = group.core.hasOtherCandidate
        return "no intact replica has all its entries: "
            + context.callbacks.remedy(group.id, hasHeir ? .rebuild : .restore)
    }

    // MARK: snapshots

    private func handle(_ request: RepairRequest, of group: Group) {
        switch request {
        case .unreadableEntries:
            noteUnservedFollower(of: group)
        case .verify:
            noteUnservedFollower(of: group)
            scrubber.suspect(group)
            self[group].refusedSnapshots += 1
            // Whatever is wrong with these files, another member has its own copy to send.
            if self[group].refusedSnapshots.isMultiple(of: 3), group.core.role == .leader { resign(from: group) }
        case .freeSpace(let bytes):
            guard self[group].lackingBytes == nil, now >= self[group].nextRemoval, let snapshots = group.snapshots
            else {
                return
            }
            (self[group].lackingBytes, self[group].nextRemoval) = (bytes ?? 0, now + Self.interval)
            let store = snapshots.source.store
            let folders =
                [group.log.file.path] + [(store as? any ScrubbedSnapshotStore)?.stateFolder].compactMap(\.self)
            snapshots.submit(SnapshotTask(group: group.id) { Self.removeCopies(of: folders, store.fileSystem) })
        }
    }

    private static func removeCopies(of folders: [String], _ fileSystem: any FileSystem) -> SnapshotOutcome {
        do throws(FileIOError) {
            var wereAny = false
            for folder in folders where try DamagedFolder.removeCopies(of: folder, fileSystem: fileSystem) {
                wereAny = true
            }
            return SnapshotOutcome(content: .discardedCopies(.success(wereAny)))
        } catch {
            return SnapshotOutcome(content: .discardedCopies(.failure(SnapshotFailure("\(error)"))))
        }
    }

    /// Takes the outcome of a removal of copies. Returns a reason if the replica must now give up its own files.
    func finishRemoval(_ result: Result<Bool, SnapshotFailure>, of group: Group) -> String? {
        let (lacking, name) = (self[group].lackingBytes.take() ?? 0, context.callbacks.nameOfGroup(group.id))
        switch result {
        case .failure(let failure):
            context.diagnostics.report(.removalFailed, "\(name): its old, damaged copies can't be deleted: \(failure)")
        case .success(true):
            context.diagnostics.report(
                .damagedReplica, "\(name): its old, damaged copies are deleted to free disk space for the rebuild")
        case .success(false):
            let state = (group.machine.snapshotStore as? any ScrubbedSnapshotStore)?.stateBytes ?? 0
            let own = group.log.file.extents.reduce(state) { $0 + $1.byteCount }
            // A leader is sending a newer state, so nothing in these files is needed.
            guard lacking > 0, lacking <= own, group.core.lastIndex > 0, group.core.role != .leader else { return nil }
            return "it needs a snapshot, and its disk lacks free space for the snapshot beside the old state"
        }
        return nil
    }
}
