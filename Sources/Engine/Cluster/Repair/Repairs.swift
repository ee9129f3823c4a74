// The gate of every step by which this node gives up files: the side that asks. A replica that is damaged or closed, or
// whose disk lacks space for its rebuild, asks its peers until one grants the permission (see `Witness`). Without it
// the files stay, and the operator is called (Docs/Decisions/0034-a-cluster-heals-itself.md).
import FileIO
import Raft
import SegmentedLog

/// A request from a part of a group to the host's ``Repairs``.
enum RepairRequest: Equatable {
    /// The replica has just been marked as damaged, or has halted.
    case mend
    /// A snapshot of this leader can't be made, or its files were refused.
    case verify
    /// This leader can't read the entries that a follower needs.
    case unreadableEntries
    /// The disk lacks this many bytes for a snapshot; nil if it is full, and drops the entries that rebuild the
    /// replica.
    case freeSpace(bytes: UInt64?)
}

/// How a running replica is opened again.
enum Reopening {
    /// With its files.
    case unchanged
    /// With an empty store, if its log is whole from the first entry on.
    case replayed
    /// Empty, because a peer has granted the permission.
    case rebuilt
}

final class Repairs: HostPart {
    /// Nanoseconds between two requests of a replica.
    private static let interval: UInt64 = 250_000_000
    /// Nanoseconds without a peer's help after which a store is replayed from its own log.
    private static let replayDelay: UInt64 = 2_000_000_000
    /// Nanoseconds before a refused snapshot starts another pass, and before a replica that had no files to delete asks
    /// again.
    private static let longPause: UInt64 = 60_000_000_000

    let context: HostContext
    private let groups: GroupTable
    private let leaderships: Leaderships
    private let fence: FeatureFence
    private let scrubber: Scrubber
    private let witness: Witness
    private var cases: [GroupID: RepairCase] = [:]
    private var nextLook: UInt64 = 0

    init(
        context: HostContext, groups: GroupTable, leaderships: Leaderships, fence: FeatureFence, scrubber: Scrubber,
        witness: Witness
    ) {
        (self.context, self.groups, self.leaderships) = (context, groups, leaderships)
        (self.fence, self.scrubber, self.witness) = (fence, scrubber, witness)
    }

    private subscript(id: GroupID) -> RepairCase {
        get { cases[id] ?? RepairCase(now: now) }
        set { cases[id] = newValue }
    }

    /// Counts an attempt after which a replica stays closed. It asks only after the second, as an error may pass.
    func noteClosed(_ outage: GroupOutage) {
        self[outage.group].noteClosed(now: now)
        guard self[outage.group].closings == 2 else { return }
        context.diagnostics.report(.damagedReplica, "\(outage.name): \(outage.reason)")
    }

    /// Takes the next steps. Returns the stores that are to be replayed from their logs, with the reasons.
    func tick() -> [(id: GroupID, reason: String)] {
        for (id, request) in context.drainRepairRequests() {
            if let group = groups[id] { handle(request, of: group) }
        }
        guard !cases.isEmpty, now >= nextLook else { return [] }
        nextLook = now + Self.interval
        cases = cases.filter { now < $0.value.lastTrouble + Self.longPause }
        return cases.keys.sorted().compactMap { id in
            if let group = groups[id] { return attend(to: group).map { (id, $0) } }
            if let closed = groups.outages.closed(id) { attend(to: closed, id) }
            return nil
        }
    }

    // MARK: asking

    private func attend(to closed: ClosedReplica, _ id: GroupID) {
        guard self[id].closings > 1 else { return }
        let request = RebuildRequest(
            group: id, ticket: self[id].ticket(for: .closed, now: now), time: now, term: closed.term,
            logEnd: closed.logEnd, isServing: false, isRecovering: false)
        let peers = closed.peers ?? context.otherMembers
        send(request, to: peers)
        guard let remedy = dueRemedy(for: id, peers: peers, lastResort: closed.lastResort) else { return }
        let name = groups.outages.outage(of: id)?.name ?? context.callbacks.nameOfGroup(id)
        groups.advise(advise(remedy, for: name, "it stays closed"), about: id)
    }

    /// Returns a reason if the replica's store is to be replayed.
    private func attend(to group: Group) -> String? {
        let (id, peers) = (group.id, group.otherVoters)
        let need: RepairCase.Need? = group.damage != nil ? .damage : self[id].lacksSpace(now: now) ? .space : nil
        if group.damage != nil || group.halt != nil { resign(from: group) }
        guard let need else {
            self[id].endNeed(isTroubled: group.halt != nil, now: now)
            if self[id].hasReplayed, scrubber.proves(group, since: 0) { self[id].endReplay() }
            return nil
        }
        let request = RebuildRequest(
            group: id, ticket: self[id].ticket(for: need, now: now), time: now, term: group.core.term,
            logEnd: group.core.lastEverHeld, isServing: need == .damage && group.helpsToCommit,
            isRecovering: group.core.isRecovering)
        // The controller is rebuilt only at a start.
        if id != .controller || need == .space { send(request, to: peers) }
        guard let damage = group.damage else { return nil }
        if canReplay(group), self[id].beginsReplay(after: peers.isEmpty ? 0 : Self.replayDelay, now: now) {
            return damage
        }
        callOperator(for: group, peers: peers)
        return nil
    }

    private func send(_ request: RebuildRequest, to peers: [NodeID]) {
        for peer in peers where fence.canRead(FeatureLevel.rebuildPermissions, peer) { outbox.add(request, to: peer) }
    }

    private func canReplay(_ group: Group) -> Bool {
        group.machine.replay == .everyEntry && group.log.file.firstIndex == 1 && group.id != .controller
            && !group.isDivergent
    }

    /// Takes a peer's answer. Returns a reason if the running replica is to be rebuilt now.
    func note(_ answer: RebuildAnswer, from peer: NodeID) -> String? {
        let id = answer.group
        guard answer.time <= now, let need = cases[id]?.note(answer, from: peer, now: now),
            now - answer.time <= witness.permissionTime
        else { return nil }
        guard let group = groups[id] else {
            if need == .closed, groups.rebuildClosed(id) { cases[id] = nil }
            return nil
        }
        // Since the answer, this replica may have acknowledged entries of another leader.
        guard need != .closed, answer.term >= group.core.term, group.core.role != .leader else { return nil }
        // Only the reservation of the current leader keeps two serving replicas from leaving together.
        if need == .damage, group.helpsToCommit, peer != group.core.leader { return nil }
        if need == .space {
            removeCopies(of: group)
            return nil
        }
        cases[id] = nil
        return group.damage
    }

    // MARK: handing over

    /// Hands over to each fit voter in turn, because the first choice may be unable to lead. A halted leader also hands
    /// over to a damaged voter, which still serves.
    private func resign(from group: Group) {
        guard group.core.role == .leader else { return self[group.id].resetResignations() }
        let others = group.core.voters.filter { $0 != member.id }
        var fit = others.filter { !group.evidence.isTroubled($0, now: now) }
        if fit.isEmpty, group.halt != nil {
            fit = others.filter { self[group.id].verdict(of: $0, now: now) == .damaged }
        }
        handOver(group, toOneOf: fit)
    }

    private func handOver(_ group: Group, toOneOf fit: [NodeID]) {
        guard !fit.isEmpty, !group.isTransferring, let count = self[group.id].dueResignation(now: now) else { return }
        let choice = count == 0 ? leaderships.successor(of: group) : fit[count % fit.count]
        let successor =
            group.core.successor { $0 == choice && fit.contains($0) } ?? group.core.successor(where: fit.contains)
        guard let successor else { return }
        group.step(.transferLeadership(to: successor))
        self[group.id].noteResignation(now: now)
    }

    // MARK: the operator

    private func callOperator(for group: Group, peers: [NodeID]) {
        // A follower that needs a snapshot may refuse it for another reason before it has seen the damage.
        let first = group.log.file.firstIndex
        if group.core.role == .leader,
            group.core.progress.contains(where: { peers.contains($0.id) && $0.match + 1 < first })
        {
            self[group.id].noteUnservedFollower(now: now)
        }
        // Peers answer for a while before the operator is called. Without them, an error gets that time to pass.
        let isCertain = group.evidence.hasWrongBytes || group.isDivergent
        if peers.isEmpty || group.id == .controller, !isCertain, !self[group.id].isOverdue(now: now) { return }
        let isWhole = !group.isDivergent && group.evidence.isWhole(since: 0)
        // The mark on whole files ends by itself, so only a read that fails after the wait needs a person.
        if isWhole, !self[group.id].isDue(afterFailureAt: group.evidence.lastFailedRead, now: now) { return }
        var remedy: Remedy? =
            if peers.isEmpty {
                self[group.id].dueRemedy(.acceptLoss, now: now)
            } else if group.id == .controller {
                self[group.id].dueRemedy(group.isDivergent ? .rebuild : .restart, now: now)
            } else {
                dueRemedy(for: group.id, peers: peers, lastResort: .recover)
            }
        var state = peers.isEmpty ? "it is damaged, and no other replica has it" : "it is damaged on this node"
        if remedy != nil, isWhole {
            // No loss is advised while the device holds whole files.
            (remedy, state) = (.restart, "its files are whole, yet its reads keep failing; check the disk")
        }
        guard let remedy else { return }
        let name = context.callbacks.nameOfGroup(group.id)
        let advice = advise(remedy, for: name, state)
        if group.halt != nil, let damage = group.damage { group.setHalt(because: "\(damage); \(advice)") }
    }

    /// A group without a majority still lists a member that was removed. Nobody can start that one again.
    private func dueRemedy(for id: GroupID, peers: [NodeID], lastResort: Remedy) -> Remedy? {
        let left = peers.filter { !context.wasRemoved($0) || self[id].verdict(of: $0, now: now) != nil }
        return self[id].dueRemedy(peers: left, lastResort: lastResort, now: now)
    }

    private func advise(_ remedy: Remedy, for name: String, _ state: String) -> String {
        let words = context.callbacks.remedy(name, remedy)
        context.diagnostics.report(.damagedReplica, "\(name): \(state): \(words)")
        context.diagnostics.note(Advice(replica: name, remedy: remedy))
        return words
    }

    // MARK: snapshots

    private func handle(_ request: RepairRequest, of group: Group) {
        switch request {
        case .mend:
            self[group.id].noteTrouble(now: now)
            nextLook = now
        case .unreadableEntries:
            self[group.id].noteUnservedFollower(now: now)
        case .verify:
            self[group.id].noteUnservedFollower(now: now)
            let refusals = self[group.id].countRefusedSnapshot()
            if self[group.id].beginsCheck(every: Self.longPause, now: now) { scrubber.check(group) }
            // Whatever is wrong with these files, another member has its own copy to send.
            if refusals.isMultiple(of: 3), group.core.role == .leader {
                handOver(
                    group,
                    toOneOf: group.core.voters.filter { $0 != member.id && !group.evidence.isTroubled($0, now: now) })
            }
        case .freeSpace(let bytes):
            self[group.id].noteLack(ownFilesSuffice: bytes.map(group.holdsFiles) ?? false, now: now)
        }
    }

    private func removeCopies(of group: Group) {
        guard let snapshots = group.snapshots else { return }
        self[group.id].pauseRemovals(until: now + Self.longPause)
        let store = snapshots.source.store
        let folders = [group.log.file.path] + [store.stateFolder].compactMap(\.self)
        snapshots.submit(SnapshotTask(group: group.id) { Self.removeCopies(of: folders, store.fileSystem) })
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

    /// Takes the outcome of a removal of copies. Returns a reason if the replica must now give up its own files, which
    /// the same permission covers.
    func finishRemoval(_ result: Result<Bool, SnapshotFailure>, of group: Group) -> String? {
        let name = context.callbacks.nameOfGroup(group.id)
        switch result {
        case .failure(let failure):
            context.diagnostics.report(.removalFailed, "\(name): its old, damaged copies can't be deleted: \(failure)")
        case .success(true):
            self[group.id].pauseRemovals(until: now)
            context.diagnostics.report(
                .damagedReplica, "\(name): its old, damaged copies are deleted to free disk space for the rebuild")
        case .success(false):
            // A leader is sending a newer state, so nothing in these files is needed.
            guard self[group.id].ownFilesSuffice, group.core.role != .leader else { return nil }
            cases[group.id] = nil
            return "it needs a snapshot, and its disk lacks free space for the snapshot beside the old state"
        }
        return nil
    }
}

extension Group {
    /// The other members that may have all entries. A replica that is rebuilt may not know that its leader is a voter.
    var otherVoters: [NodeID] {
        Set(core.configuration.allVoters + [core.leader].compactMap(\.self)).subtracting([core.id]).sorted()
    }

    /// Whether the replica has entries, and its state and log take at least so many bytes.
    fileprivate func holdsFiles(of bytes: UInt64) -> Bool {
        let state = machine.snapshotStore?.stateBytes ?? 0
        return core.lastIndex > 0 && bytes <= log.file.extents.reduce(state) { $0 + $1.byteCount }
    }

    /// Whether commits may need this replica. One that has halted still stores and acknowledges entries.
    fileprivate var helpsToCommit: Bool {
        !core.isRecovering && !isDivergent && core.configuration.allVoters.contains(core.id)
    }
}
