// One turn of the host: it handles inbox events, peer messages and ticks.
public import Raft
import SegmentedLog

extension ClusterHost {
    /// Runs one turn. The turn ends early if the node's storage fails.
    ///
    /// - Parameter clock: the time in nanoseconds. It is read once, after the inbox is drained, so a lease that holds
    ///   at that time covers every read of this turn.
    /// - Returns: the time at which the next turn is due, unless an event arrives earlier.
    public func poll(now clock: @autoclosure () -> UInt64) -> UInt64 {
        let (control, bulk, isAll) = inbox.drain()
        context.beginTurn(at: clock())
        if nextTick == 0 { nextTick = now + settings.tickInterval }
        guard failure == nil else { return now + settings.tickInterval }
        noticePause()
        handle(control)
        if !needsNoTicks { nextTick = min(nextTick, now + settings.tickInterval) }
        if failure == nil { tickIfDue() }
        handle(bulk)
        schedule.releaseDelayed(now: now)

        let turn = schedule.beginTurn()
        let removed = groupsRemoved
        guard failure == nil else { return now + settings.tickInterval }
        propose(in: turn)
        handOver(turn)
        let unfinished = apply(in: turn)
        guard failure == nil else { return now + settings.tickInterval }
        if forwarded.holdsAnswers { deliverHeldAnswers() }
        continueHandover()
        let running = groupsRemoved == removed ? turn : turn.filter(isRunning)
        handOver(running)
        for group in running { group.expectReceipts() }
        schedule.endTurn(turn)
        for group in unfinished where isRunning(group) { schedule.touch(group) }
        publish(running)
        stretchTick()
        return schedule.hasDirty || !isAll ? now : min(nextTick, schedule.nextRelease)
    }

    /// Passes the groups' queued proposals and reads on, except proposals that must still wait.
    private func propose(in turn: [Group]) {
        // Proposals that waited for a leader share a write with the new leader's first entry.
        if turn.contains(where: \.hasNewLeader) { expireForwarded() }
        for group in turn where group.hasNewLeader { retryParked(of: group.id) }
        for group in turn {
            refuseForPeers(in: group)
            if !group.proposer.queue.isEmpty, !forwarded.mustKeepOrder(group.id, leader: group.core.leader) {
                route(group.proposer.proposeWaiting(in: group), to: group)
            }
            group.reads.confirmWaiting(in: group)
        }
    }

    /// Submits storage requests and sends messages.
    private func handOver(_ turn: [Group]) {
        var requests: [StorageRequest] = []
        for group in turn where group.log.hasRequests {
            if requests.isEmpty { requests.reserveCapacity(turn.count) }
            group.log.drainRequests(into: &requests)
        }
        if !requests.isEmpty { environment.submit(together: requests) }
        outbox.flush(now: now)
    }

    /// Applies a bounded amount of committed entries. Returns the groups that have more to do at once.
    private func apply(in turn: [Group]) -> [Group] {
        var unfinished: [Group] = []
        for group in turn where failure == nil && isRunning(group) {
            do throws(StateMachineFailure) {
                let hasMore = try group.applier.applyCommitted(in: group)
                if hasMore || group.proposer.hasLingered && !group.isTransferring { unfinished.append(group) }
            } catch {
                fail(group.id, error.description, error.scope)
                continue
            }
            group.reads.serve(in: group)
            group.fetchForFollowers()
        }
        return unfinished
    }

    private func publish(_ turn: [Group]) {
        let changed = turn.filter { $0.publish(observer) }
        for group in changed {
            retryParked(of: group.id)
            if group.hasNewsOfLeader() { inbox.diagnostics.report(.leaderChanged, leadership(of: group)) }
        }
        guard changed.contains(where: { $0.core.role == .leader }) else { return }
        membership.noteChange(now: now)
        announceLeaderships(among: changed)
        outbox.flush(now: now)
    }

    private func leadership(of group: Group) -> String {
        let leader = group.core.leader.map { member($0)?.name ?? "\($0)" }
        return
            "\(nameOfGroup(group.id)): \(leader.map { "\($0) leads" } ?? "no leader is known"), term \(group.core.term)"
    }

    // MARK: events

    /// Handles events, or refuses them once the node's storage has failed.
    private func handle(_ events: [HostEvent]) {
        for event in events {
            if failure == nil { handle(event) } else { event.refuse(.unavailable("the node is shutting down")) }
        }
    }

    private func handle(_ event: HostEvent) {
        switch event {
        case .received(let peer, let received): receive(received, from: peer)
        case .receivedChunk(let peer, let received):
            peers.hear(peer, now: now)
            var message = received.head.message
            message.content = .chunk(received.chunk)
            receive(.snapshot(message), from: peer)
        case .connected(let peer):
            peers.hear(peer, now: now)
            nextLeaderships = now
            retryParked()
        case .disconnected(let peer):
            peers.forget(peer)
            roundTrips.voidAnswers(of: peer, now: now)
            lose(peer)
            giveUpForwarded(to: peer)
        case .propose(let id, let proposal): accept(proposal, for: id)
        case .read(let id, let request): accept(request.accepted(at: now, timeout: settings.requestTimeout), for: id)
        case .stored(let receipt): stored(receipt)
        case .fetched(let result):
            with(result.fetch.group) { (group) throws(StateMachineFailure) in try group.fetched(result) }
            if result.fetch.purpose == .replication, result.scope == .damagedLog, let failure = result.failure {
                noteDamage(of: result.fetch.group, failure)
            }
        case .applied(let outcome):
            leaving.applied(outcome)
            with(outcome.group) { (group) throws(StateMachineFailure) in try group.applier.finish(outcome, in: group) }
        case .snapshot(let id, let outcome):
            leaving.finishedSnapshotTask(of: id)
            if let group = group(id) { group.snapshots?.finish(outcome, in: group) }
        case .answer(let peer, let request, let result):
            outbox.add(ForwardedResult(request: request, result: result), to: peer)
        case .run(let body), .request(_, let body): body(self)
        }
    }

    /// Delivers a background result to a group, if the group still runs.
    private func with(_ id: GroupID, _ body: (Group) throws(StateMachineFailure) -> Void) {
        guard let group = group(id) else { return }
        schedule.touch(group)
        do throws(StateMachineFailure) {
            try body(group)
        } catch {
            fail(id, error.description, error.scope)
        }
    }

    private func stored(_ receipt: StorageReceipt) {
        for (peer, count) in receipt.bytesSent { outbox.noteSent(count, to: peer) }
        guard let group = group(receipt.group) else { return leaving.stored(receipt) }
        if let failure = receipt.failure {
            fail(receipt.group, failure, receipt.scope)
            leaving.stored(receipt)
        } else {
            if group.stored(receipt) { noteUnsealed(group) }
            schedule.touch(group)
        }
    }

    // MARK: messages

    private func receive(_ received: ReceivedMessages, from peer: NodeID) {
        peers.hear(peer, now: now)
        // A batch that does not decode is dropped whole: Raft repeats what matters.
        guard let messages = received.messages else {
            return inbox.diagnostics.report(
                .undecodableBatch,
                "a batch of \(received.byteCount) bytes from \(peer) can't be decoded and is dropped")
        }
        for message in messages { receive(message, from: peer) }
    }

    private func receive(_ message: PeerMessage, from peer: NodeID) {
        switch message {
        case .raft(let id, let message, let frames): receive(message, frames, of: id, from: peer)
        case .forward(let forward): accept(forward, from: peer)
        case .forwardResult(let result): finish(result)
        case .heartbeat: break
        case .echo(let echo): receive(echo, from: peer)
        case .snapshot(let message):
            if let group = group(message.group) { group.snapshots?.receive(message, from: peer, in: group) }
        case .transfer(let request): accept(request)
        case .leads(let led): receive(led, from: peer)
        }
    }

    private func receive(_ message: Message, _ frames: FrameBatch, of id: GroupID, from peer: NodeID) {
        // Only this host may give the core a snapshot message, after all files have arrived.
        guard let group = group(id), message.from == peer, message.to == member.id, message.kind != .snapshot else {
            return
        }
        if message.kind == .readIndex, id == .keyValue { outbox.noteAsking(peer, now: now) }
        if lacksRoom(for: message, frames, of: group) { return }
        if !frames.isEmpty, let problem = group.contradiction(in: frames, of: message) {
            return inbox.diagnostics.report(
                .undecodableBatch, "an append of \(peer) to group \(id) is dropped: \(problem)")
        }
        if frames.byteCount <= group.grantedBytes || frames.isEmpty {
            context.diskBudget.spend(frames.byteCount)
            if message.kind == .heartbeatResponse {
                group.stepRoutinely(.receive(message))
            } else {
                group.step(.receive(message), frames: frames)
                group.noteCommits(at: now)
            }
        } else {
            receiveGrantedPart(of: message, frames, in: group)
        }
        guard message.from == group.core.leader else { return }
        if message.kind == .heartbeat { discardRemoved(by: message, in: group) }
        group.reads.noteContact(message, in: group)
    }

    /// Calls `observer` with each peer that is lost from now on.
    package func observeLosses(_ observer: @escaping (NodeID) -> Void) { lossObserver = observer }

    /// Sets where the host finds the leader of any group, also of one without a replica here.
    package func lookUpLeaders(by lookup: @escaping (GroupID) -> NodeID?) { leaderOf = lookup }

    /// Handles the loss of a peer or of the connection to it.
    func lose(_ peer: NodeID) {
        lossObserver(peer)
        seekLeaders(in: groups.filter { $0.core.leader == peer })
        for group in groups where group.core.role == .leader { group.step(.unreachable(peer)) }
        for group in groupsWithSnapshots { group.snapshots?.abandonTransfers(with: peer, in: group) }
    }

    // MARK: time

    /// Runs at most two ticks per turn and drops the rest. A starved host must first read its queued messages, or it
    /// would campaign against a live leader.
    private func tickIfDue() {
        var ticks: UInt64 = 0
        while now >= nextTick, ticks < Self.ticksPerTurnMax {
            ticks += 1
            nextTick += settings.tickInterval
            tick()
        }
        if now >= nextTick { nextTick = now + settings.tickInterval }
    }

    private func tick() {
        let isHeartbeatDue = watchPeers()
        watchStorage()
        watchDisks()
        schedule.dropSleeping()
        for group in schedule.awake where !group.slot.skipsTick() { group.tick() }
        for group in groupsWithSnapshots { group.snapshots?.tick(in: group) }
        expireForwarded()
        retryParked()
        reconcileMembership()
        sealIdleLogs()
        retryOutages()
        raiseFeatureLevel()
        if isHeartbeatDue { refreshCounters() }
    }

    /// Runs `body` on the host's thread as soon as the group has applied `index`; nil waits for no entry. `body`
    /// receives the applied index, which may be past `index`, or an error such as a timeout.
    public func atApplied(
        _ index: LogIndex?, of id: GroupID, _ body: @escaping @Sendable (Result<LogIndex, RequestError>) -> Void
    ) {
        guard let group = group(id) else { return body(.failure(.unavailable("the group is not on this node"))) }
        group.applier.whenApplied(index ?? 0, in: group, deadline: now + settings.requestTimeout, body)
    }
}
