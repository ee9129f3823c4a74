// Takes groups out of service on this node. A group that can't be opened or can't continue gets no more turns, and its
// requests fail with the reason. Other groups keep running. A failed write or sync stops the whole node instead; see
// `stop(because:)`.
import Raft

extension ClusterHost {
    /// Nanoseconds before the first attempt to reopen a group. The delay doubles up to ``ClusterHost/reopenDelayMax``.
    package static let reopenDelayMin: UInt64 = 1_000_000_000
    /// The longest delay between attempts to reopen a group, in nanoseconds. Until the group is open, its requests fail
    /// as unavailable, with the reason.
    package static let reopenDelayMax: UInt64 = 60_000_000_000

    /// Takes a group out of service on this node and answers its requests with the reason from now on. Call it on the
    /// host's thread, for a group that runs and for one that could not be opened.
    ///
    /// - Parameters:
    ///   - id: the group.
    ///   - name: the group's display name; nil keeps the previous or default name.
    ///   - reason: a message that says what happened and what to do.
    ///   - retry: called later on the host's thread; nil means no retry. It opens the group on another thread, then
    ///     calls ``addGroup(_:log:hardStateFile:hardState:history:machine:durability:)`` or this method.
    ///   - closed: set for a replica whose files can't be opened. It asks its peers for a rebuild.
    package func setUnavailable(
        _ id: GroupID, named name: String? = nil, because reason: String, retry: (@Sendable () -> Void)? = nil,
        closed: ClosedReplica? = nil
    ) {
        let outage = GroupOutage(
            group: id, name: name ?? groups.outages.outage(of: id)?.name ?? context.callbacks.nameOfGroup(id),
            reason: reason, isRetried: retry != nil)
        takeOut(id, because: reason)
        groups.beginOutage(outage, retry: retry, closed: closed)
        if closed != nil { repairs.noteClosed(outage) }
        router.parked.drain(of: id).fail(outage.error)
        diagnostics.report(.groupUnavailable, "\(outage.name) is out of service on this node: \(reason)")
        context.callbacks.outageObserver(id, groups.outages.outage(of: id))
    }

    /// All groups that are out of service on this node, by number.
    package var allOutages: [GroupOutage] { groups.outages.all }

    /// Handles the failure of a running group: takes the group out of service or stops the node, depending on `scope`.
    package func fail(_ id: GroupID, _ reason: String, _ scope: FailureScope) {
        switch scope {
        case .node: stop(because: "group \(id): \(reason)")
        case .group(let passes):
            guard groups[id] != nil else { return }
            setUnavailable(id, because: reason, retry: passes ? context.callbacks.reopen(id, nil) : nil)
        case .damagedLog:
            guard let group = groups[id] else { return }
            guard let rebuild = context.callbacks.reopen(id, reason) else {
                guard id == .controller else { return setUnavailable(id, because: reason) }
                let name = context.callbacks.nameOfGroup(id)
                diagnostics.note(Advice(replica: name, remedy: .restart))
                return setUnavailable(id, because: "\(reason); \(context.callbacks.remedy(name, .restart))")
            }
            let closed = ClosedReplica(
                term: group.core.term, logEnd: group.core.lastEverHeld, peers: group.otherVoters,
                lastResort: group.otherVoters.isEmpty ? .acceptLoss : .recover, rebuild: rebuild)
            setUnavailable(id, named: nil, because: reason, retry: context.callbacks.reopen(id, nil), closed: closed)
        }
    }

    /// Handles an entry that could not be applied. After a failed read the group keeps running, as its vote and its log
    /// may be needed, and its files are checked.
    func fail(_ group: Group, applying failure: StateMachineFailure) {
        guard failure.scope == .damagedLog || failure.scope.isFailedRead && failure.isRepeatable else {
            return fail(group.id, failure.description, failure.scope)
        }
        diagnosis.stop(group, after: failure)
    }

    /// Handles a read of a group's files that has failed. The files are checked, and the replica serves the readable
    /// part until it is repaired. Call it on the host's thread.
    package func noteDamage(of id: GroupID, _ reason: String) {
        if let group = groups[id] { diagnosis.suspect(group, because: reason) }
    }

    /// Takes a running replica out of service and has it opened again, if its owner can do that.
    func reopen(_ id: GroupID, _ reopening: Reopening, because reason: String) {
        let retry =
            switch reopening {
            case .unchanged: context.callbacks.reopen(id, nil)
            case .replayed: context.callbacks.replay(id, reason)
            case .rebuilt: context.callbacks.reopen(id, reason)
            }
        guard let retry else { return }
        if reopening != .unchanged { diagnosis.forget(id) }
        setUnavailable(id, because: reason, retry: retry)
    }

    /// Handles the outcome of a running group's background task.
    func finish(_ outcome: SnapshotOutcome, of group: Group) {
        group.snapshots?.finish(outcome, in: group)
        if case .scrubbed(let step) = outcome.content {
            if let (verdict, began) = scrubber.finish(step, of: group) {
                diagnosis.judge(verdict, of: group, began: began)
            }
            if scrubber.hasChecks { scrubber.tick() }
        } else if case .discardedCopies(let result) = outcome.content,
            let reason = repairs.finishRemoval(result, of: group)
        {
            reopen(group.id, .rebuilt, because: reason)
        }
    }

    /// Closes a running or out-of-service group on this node permanently. Call it on the host's thread.
    ///
    /// Queued proposals fail with `refusal`, proposed ones as unknown, and reads as unavailable. `done` runs on the
    /// host's thread once the group's log writes, apply task and snapshot tasks have finished.
    package func close(_ id: GroupID, refusal: RequestError, done: @escaping () -> Void) {
        groups.endOutage(of: id)
        router.parked.drain(of: id).fail(refusal)
        if let group = groups[id] {
            groups.remove(group, refusal: refusal, unknown: "the group was closed on this node: \(refusal)")
        }
        groups.whenUnused(id, done)
    }

    /// Stops running a group. A leader hands over first, because sleeping followers would not notice its absence.
    private func takeOut(_ id: GroupID, because reason: String) {
        guard let group = groups[id] else { return }
        if leaderships.resign(from: group) { outbox.flush(now: now) }
        groups.remove(
            group, refusal: .unavailable("\(id) is out of service on this node: \(reason)"),
            unknown: "the group went out of service on this node: \(reason)")
    }
}

extension GroupOutage {
    /// The error for requests to the group on this node. Nothing was applied, and another node may serve the request.
    package var error: RequestError {
        .unavailable("\(name) is out of service on this node: \(reason)")
    }
}
