// Takes groups out of service on this node. A group that can't be opened or can't continue gets no more turns, and its
// requests fail with the reason. Other groups keep running. A failed write or sync stops the whole node instead; see
// `stop(because:)`.
import Raft

extension ClusterHost {
    /// Nanoseconds before the first attempt to reopen a group. The delay doubles up to ``ClusterHost/reopenDelayMax``.
    public static let reopenDelayMin: UInt64 = 1_000_000_000
    /// The longest delay between attempts to reopen a group, in nanoseconds. Until the group is open, its requests fail
    /// as unavailable, with the reason.
    public static let reopenDelayMax: UInt64 = 60_000_000_000

    /// Takes a group out of service on this node and answers its requests with the reason from now on. Call it on the
    /// host's thread, for a group that runs and for one that could not be opened.
    ///
    /// - Parameters:
    ///   - id: the group.
    ///   - name: the group's display name; nil keeps the previous or default name.
    ///   - reason: a message that says what happened and what to do.
    ///   - retry: called later on the host's thread; nil means no retry. It opens the group on another thread, then
    ///     calls ``addGroup(_:log:hardStateFile:hardState:history:machine:durability:)`` or this method.
    public func setUnavailable(
        _ id: GroupID, named name: String? = nil, because reason: String, retry: (@Sendable () -> Void)? = nil
    ) {
        let outage = GroupOutage(
            group: id, name: name ?? groups.outages.outage(of: id)?.name ?? context.callbacks.nameOfGroup(id),
            reason: reason, isRetried: retry != nil)
        takeOut(id, because: reason)
        groups.beginOutage(outage, retry: retry)
        router.parked.drain(of: id).fail(outage.error)
        diagnostics.report(.groupUnavailable, "\(outage.name) is out of service on this node: \(reason)")
        context.callbacks.outageObserver(id, outage)
    }

    /// All groups that are out of service on this node, by number.
    public var allOutages: [GroupOutage] { groups.outages.all }

    /// Handles the failure of a running group: takes the group out of service or stops the node, depending on `scope`.
    package func fail(_ id: GroupID, _ reason: String, _ scope: FailureScope) {
        switch scope {
        case .node: stop(because: "group \(id): \(reason)")
        case .group(let passes):
            guard groups[id] != nil else { return }
            setUnavailable(id, because: reason, retry: passes ? context.callbacks.reopen(id, nil) : nil)
        case .damagedLog:
            guard let group = groups[id] else { return }
            if group.core.voters.count > 1, group.core.isLastWholeVoter {
                return setUnavailable(id, because: "\(reason); \(repairs.advice(forLastCopy: group))")
            }
            // A cluster's new voters can't rebuild a store that they have not received yet.
            let isOnlyCopy =
                group.machine.replay == .everyEntry && group.core.voters == [member.id]
                && members.current.voters.count > 1
            let retry = isOnlyCopy ? nil : context.callbacks.reopen(id, reason)
            let remedy = id == .controller && retry == nil ? "; restart this node, which then repairs the group" : ""
            setUnavailable(id, because: reason + remedy, retry: retry)
        }
    }

    /// Handles damage that a reader found in the log of a group that can otherwise continue. The replica serves the
    /// readable part until it is repaired. Call it on the host's thread.
    public func noteDamage(of id: GroupID, _ reason: String) { noteDamage(of: id, in: .log, reason) }

    package func noteDamage(of id: GroupID, in part: ReplicaPart, _ reason: String) {
        if let group = groups[id] { repairs.noteDamage(of: group, in: part, reason) }
    }

    /// Takes a replica out of service and has it opened empty, if its owner can do that.
    func rebuild(_ id: GroupID, because reason: String) {
        if let retry = context.callbacks.reopen(id, reason) { setUnavailable(id, because: reason, retry: retry) }
    }

    /// Handles the outcome of a running group's background task.
    func finish(_ outcome: SnapshotOutcome, of group: Group) {
        group.snapshots?.finish(outcome, in: group)
        if case .scrubbed(let step) = outcome.content, let (part, reason) = scrubber.finish(step, of: group) {
            repairs.noteDamage(of: group, in: part, "the scrub has found damage: \(reason)")
        } else if case .discardedCopies(let result) = outcome.content,
            let reason = repairs.finishRemoval(result, of: group)
        {
            rebuild(group.id, because: reason)
        }
    }

    /// Closes a running or out-of-service group on this node permanently. Call it on the host's thread.
    ///
    /// Queued proposals fail with `refusal`, proposed ones as unknown, and reads as unavailable. `done` runs on the
    /// host's thread once the group's log writes, apply task and snapshot tasks have finished.
    public func close(_ id: GroupID, refusal: RequestError, done: @escaping () -> Void) {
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
    public var error: RequestError {
        .unavailable("\(name) is out of service on this node: \(reason)")
    }
}
