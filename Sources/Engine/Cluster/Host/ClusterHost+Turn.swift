// One turn of the host. It first hands the inbox's events and the due ticks to the groups, which only collect their
// output. It then visits the groups that have something to do, so that all of them share one submission to the disk
// and one batch of messages for each peer.
import Raft
import SegmentedLog

extension ClusterHost {
    /// Runs one turn. The turn ends early if the node's storage fails.
    ///
    /// - Parameter clock: the time in nanoseconds. It is read once, after the inbox is drained, so a lease that holds
    ///   at that time covers every read of this turn.
    /// - Returns: the time at which the next turn is due, unless an event arrives earlier.
    package func poll(now clock: @autoclosure () -> UInt64) -> UInt64 {
        inbox.drain(into: &events)
        context.beginTurn(at: clock())
        guard failure == nil else { return now + settings.tickInterval }
        if let pause = ticks.beginTurn(now: now) { liveness.notePause(of: pause) }
        // Heartbeats come before ticks, so that no group campaigns against a leader whose heartbeat has arrived.
        events.control.moveEach { handle($0) }
        if !needsNoTicks { ticks.resume(now: now) }
        if failure == nil { ticks.runDue(now: now, tick) }
        events.bulk.moveEach { handle($0) }
        if failure == nil {
            copyPace.serve(now: now)
            windows.serve()
        }
        schedule.releaseDelayed(now: now)
        schedule.withTurn { run($0) }
        guard failure == nil else { return now + settings.tickInterval }
        if needsNoTicks { ticks.skipToHeartbeat(now: now) }
        return schedule.hasDirty || !events.isAll || windows.canServe ? now : min(ticks.next, schedule.nextRelease)
    }

    /// Takes the groups through the passes of a turn. A group that fails in one pass is left out of the later ones.
    private func run(_ turn: [Group]) {
        guard failure == nil else { return }
        assert(turn.allSatisfy(groups.isRunning), "a removed group gets no turn")
        propose(in: turn)
        // The disk and the peers get their work first, and do it while this thread applies entries.
        flush(turn)
        turn.visit { if failure == nil, groups.isRunning($0) { apply(in: $0) } }
        guard failure == nil else { return }
        if router.forwarded.holdsAnswers {
            router.deliverHeldAnswers(isStopping: handover.isUnderWay, dropsEntries: disks.lacksEntries)
        }
        if handover.isUnderWay { handover.advance() }
        flush(turn)
        end(turn)
    }

    /// Passes the groups' queued proposals and reads on, except proposals that must still wait.
    private func propose(in turn: [Group]) {
        // Proposals that waited for a leader share a write with the new leader's first entry.
        if turn.contains(where: { $0.hasNewLeader }) {
            router.expireForwarded(dropsEntries: disks.lacksEntries)
            for group in turn where group.hasNewLeader { router.parked.retry(of: group.id) }
        }
        turn.visit { group in
            if !group.proposer.queue.isEmpty {
                disks.refuseForPeers(in: group)
                router.dispatch(in: group)
            }
            if group.reads.queue.hasWaiting { group.reads.confirmWaiting(in: group) }
        }
    }

    /// Submits storage requests and sends messages.
    private func flush(_ turn: [Group]) {
        turn.visit { if $0.log.hasRequests, groups.isRunning($0) { $0.log.drainRequests(into: &storageRequests) } }
        if !storageRequests.isEmpty {
            environment.submit(together: storageRequests)
            storageRequests.removeAllForReuse()
        }
        outbox.flush(now: now)
    }

    /// Applies a bounded amount of committed entries, and serves the reads that waited for them.
    private func apply(in group: Group) {
        do throws(StateMachineFailure) {
            let hasMore = try group.applier.applyCommitted(in: group)
            if hasMore || group.proposer.hasLingered && !group.isTransferring { group.slot.noteMore() }
        } catch {
            return fail(group, applying: error)
        }
        group.reads.serve(in: group)
    }

    /// Ends the groups' turn, shows their status to other threads, and acts on changes of their leaders.
    private func end(_ turn: [Group]) {
        var changed: [Group] = []
        turn.visit { group in
            guard groups.isRunning(group) else { return }
            group.expectReceipts()
            schedule.endTurn(of: group)
            if group.publish(observer) { changed.append(group) }
        }
        guard !changed.isEmpty else { return }
        for group in changed {
            router.parked.retry(of: group.id)
            if group.hasNewsOfLeader() { diagnostics.report(.leaderChanged, leadership(of: group)) }
        }
        guard changed.contains(where: { $0.core.role == .leader }) else { return }
        reconciler.noteChange()
        announcements.announce(among: changed)
        outbox.flush(now: now)
    }

    private func leadership(of group: Group) -> String {
        let leader = group.core.leader.map { member($0)?.name ?? "\($0)" }
        let name = context.callbacks.nameOfGroup(group.id)
        return "\(name): \(leader.map { "\($0) leads" } ?? "no leader is known"), term \(group.core.term)"
    }

    // MARK: events

    /// Handles an event, or refuses it once the node's storage has failed.
    private func handle(_ event: consuming HostEvent) {
        guard failure == nil else { return inbox.refuseAtShutdown(event) }
        switch consume event {
        case .received(let peer, let received): receive(received, from: peer)
        case .receivedChunk(let peer, let received):
            liveness.noteContact(with: peer)
            sweeper.noteUse(of: received.pool)
            var message = received.head.message
            message.content = .chunk(received.chunk)
            receive(.snapshot(message), from: peer)
        case .connected(let peer):
            liveness.noteContact(with: peer)
            announcements.announceSoon()
            router.parked.retry()
        case .disconnected(let peer):
            liveness.noteDisconnected(peer)
            lose(peer)
            router.noteDisconnected(peer)
        case .propose(let id, let proposal): accept(proposal, for: id)
        case .read(let id, let request): accept(request.accepted(at: now, timeout: settings.requestTimeout), for: id)
        case .stored(let receipt): stored(receipt)
        case .fetched(let result):
            context.replayReads.noteFinished(result.fetch)
            with(result.fetch.group) { (group) throws(StateMachineFailure) in try group.fetched(result) }
            if result.fetch.purpose == .replication, result.scope.isFailedRead, let failure = result.failure {
                noteDamage(of: result.fetch.group, failure)
                context.request(.unreadableEntries, for: result.fetch.group)
            }
        case .applied(let outcome):
            groups.endTask(ofRemoved: outcome.group) { $0.applier.abandonTask() }
            with(outcome.group) { (group) throws(StateMachineFailure) in try group.applier.finish(outcome, in: group) }
        case .snapshot(let id, let outcome):
            groups.endTask(ofRemoved: id) { $0.snapshots?.endTask() }
            if let group = groups[id] { finish(outcome, of: group) }
        case .answer(let peer, let request, let result):
            outbox.add(ForwardedResult(request: request, result: result), to: peer)
        case .run(let body), .request(_, let body): body(self)
        }
    }

    private func accept(_ proposal: consuming Proposal, for id: GroupID) {
        proposal.noteCharged(to: inbox.writeAccount)
        router.accept(proposal, for: id)
    }

    /// Queues a read for confirmation. A follower answers a bounded-staleness read from its own state instead.
    private func accept(_ request: consuming ReadRequest, for id: GroupID) {
        guard let group = groups[id] else {
            let error = groups.outages.outage(of: id)?.error ?? .unavailable("the group is not on this node yet")
            return request.completion(.failure(error))
        }
        if request.mode == .local { return group.reads.serveLocally(request, in: group) }
        if let halt = group.halt { return request.completion(.failure(halt)) }
        if case .heard(let bound) = request.mode, group.core.role != .leader {
            let contact = liveness.provenContact(with: group.core.leader)
            return group.reads.serve(request, stalenessBound: bound, nodeContact: contact, in: group)
        }
        // A follower that drops entries, or lags by more than the timeout, could not serve the read in time.
        if disks.lacksEntries(group) || group.lag.nanoseconds > settings.requestTimeout && group.core.role != .leader {
            return request.completion(.failure(.notLeader(leader: member(group.core.leader)?.memberAddress)))
        }
        group.reads.append(request)
        schedule.touch(group)
    }

    /// Delivers a background result to a group, if the group still runs.
    private func with(_ id: GroupID, _ body: (Group) throws(StateMachineFailure) -> Void) {
        guard let group = groups[id] else { return }
        schedule.touch(group)
        do throws(StateMachineFailure) {
            try body(group)
        } catch {
            fail(group, applying: error)
        }
    }

    private func stored(_ receipt: StorageReceipt) {
        for (peer, count) in receipt.bytesSent { outbox.noteSent(count, to: peer) }
        if let group = groups[receipt.group] {
            guard let failure = receipt.failure else {
                if group.stored(receipt) {
                    groups.noteUnsealed(group)
                    groups.noteUnswept(group)
                }
                return schedule.touch(group)
            }
            fail(receipt.group, failure, receipt.scope)
        }
        groups.endTask(ofRemoved: receipt.group) { $0.log.complete(through: receipt.sequence) { _ in } }
    }

    // MARK: time

    /// Whether the node can skip ticks until its next heartbeat.
    private var needsNoTicks: Bool {
        schedule.awake.isEmpty && router.parked.isEmpty && router.forwarded.isEmpty && groups.needsNoTicks
            && !handover.isUnderWay && !desired.isRemoved && !context.hasDelayedCalls && !scrubber.hasChecks
    }

    private func tick() {
        let isHeartbeatDue = ticks.isHeartbeatDue(
            thenAfter: schedule.awake.isEmpty ? TickClock.idleHeartbeatTicks : settings.raft.heartbeatTicks)
        if isHeartbeatDue { sendHeartbeats() }
        for (peer, sparesPartitions) in liveness.drainSilent() { lose(peer, sparingPartitions: sparesPartitions) }
        liveness.watchStorage()
        if disks.watchDisks() { reconciler.noteChange() }
        schedule.dropSleeping()
        schedule.awake.visit { if !$0.slot.skipsTick() { $0.tick() } }
        for peer in copyPace.tick(now: now) { liveness.sendEcho(to: peer) }
        groups.tickSnapshots()
        for (id, reason) in diagnosis.tick() { reopen(id, .unchanged, because: reason) }
        for (id, reason) in repairs.tick() { reopen(id, .replayed, because: reason) }
        recoveries.tick()
        scrubber.tick()
        // The status of dirty groups is published at the end of the turn.
        for group in sweeper.tick() where !group.slot.isDirty { _ = group.publish(observer) }
        router.expireForwarded(dropsEntries: disks.lacksEntries)
        router.parked.retry()
        if reconciler.tick(mayYield: !handover.isUnderWay) { depart(by: now + MembershipReconciler.lastAnswersTime) }
        groups.sealIdleLogs()
        groups.releaseFiles()
        context.runDelayedCalls()
        if let raise = fence.dueRaise(in: groups) { router.accept(raise, for: .controller) }
        if isHeartbeatDue { gauges.refresh() }
    }

    private func sendHeartbeats() {
        let others = context.otherMembers
        liveness.measureRoundTrips(to: others)
        announcements.tick()
        // Any control message is a sign of life, so only the peers that got none above need a heartbeat.
        outbox.addHeartbeats(to: others)
        liveness.watchQuorum()
        liveness.watchController()
        liveness.watchLag()
        liveness.watchCommits()
    }

    /// Lets this removed node stop once its forwarded writes are answered, or at `deadline`.
    private func depart(by deadline: UInt64) {
        guard !router.forwarded.isEmpty, now < deadline else { return departed() }
        after(settings.tickInterval) { [unowned self] in depart(by: deadline) }
    }
}
