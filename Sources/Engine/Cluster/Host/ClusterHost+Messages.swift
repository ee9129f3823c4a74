// Hands the messages of peers to the groups and to the parts of the host that they are for.
import Raft
import SegmentedLog

extension ClusterHost {
    func receive(_ received: ReceivedMessages, from peer: NodeID) {
        liveness.noteContact(with: peer)
        // A batch that does not decode is dropped whole: Raft repeats what matters.
        guard let messages = received.messages else {
            return diagnostics.report(
                .undecodableBatch,
                "a batch of \(received.byteCount) bytes from \(peer) can't be decoded and is dropped")
        }
        for place in messages.indices { receive(messages[place], from: peer) }
    }

    func receive(_ message: PeerMessage, from peer: NodeID) {
        switch message {
        case .raft(let id, let message, let frames): receive(message, frames, of: id, from: peer)
        case .forward(let forward): router.accept(forward, from: peer)
        case .forwardResult(let result): router.finish(result)
        case .heartbeat: break
        case .echo(let echo): receive(echo, from: peer)
        case .snapshot(let message):
            if let group = groups[message.group] { group.snapshots?.receive(message, from: peer, in: group) }
        case .transfer(let request): leaderships.accept(request)
        case .rebuildRequest(let request): witness.answer(request, from: peer)
        case .rebuildAnswer(let answer):
            if let reason = repairs.note(answer, from: peer) { reopen(answer.group, .rebuilt, because: reason) }
        case .leads(let led): for item in led { context.callbacks.leaderObserver(item, peer) }
        }
    }

    private func receive(_ message: Message, _ frames: FrameBatch?, of id: GroupID, from peer: NodeID) {
        guard let group = groups[id] else { return context.callbacks.callObserver(id) }
        // Only this host may give the core a snapshot message, after all files have arrived.
        guard message.from == peer, message.to == group.core.id, message.kind != .snapshot else { return }
        if message.kind == .readIndex, id == .keyValue { outbox.noteAsking(peer, now: now) }
        if message.kind == .append, !admits(message, frames, in: group) { return }
        if let frames {
            receiveEntries(of: message, frames, in: group)
        } else if message.kind == .heartbeat || message.kind == .heartbeatResponse {
            group.stepRoutinely(.receive(message))
        } else {
            group.step(.receive(message))
        }
        group.noteCommits(at: now)
        // Only these two tell what the leader has committed.
        guard message.from == group.core.leader, message.kind == .heartbeat || message.kind == .append else { return }
        if message.kind == .heartbeat { disks.discardRemoved(by: message, in: group) }
        group.note(fromLeader: message)
        // After a pause of this process, a message may be as old as the pause.
        if !liveness.peers.isInDoubt(peer, now: now) { group.reads.noteContact(message, in: group) }
    }

    /// Whether the core may see an append.
    private func admits(_ append: Message, _ frames: FrameBatch?, in group: Group) -> Bool {
        if group.hasDiverged(from: append) {
            diagnosis.noteDivergence(of: group)
            return false
        }
        if disks.lacksSpace(for: append, frames, of: group) { return false }
        guard let frames, let problem = group.contradiction(in: frames, of: append) else { return true }
        diagnostics.report(
            .undecodableBatch, "an append from \(append.from) to group \(group.id) is dropped: \(problem)")
        return false
    }

    private func receiveEntries(of append: Message, _ frames: FrameBatch, in group: Group) {
        guard frames.byteCount <= group.grantedBytes else {
            return disks.receiveGrantedPart(of: append, frames, in: group)
        }
        context.diskBudget.spend(frames.byteCount)
        group.step(.receive(append), frames: frames)
    }

    private func receive(_ echo: Echo, from peer: NodeID) {
        if liveness.note(echo, from: peer) { router.parked.retry() }
        if !echo.isAnswer {
            liveness.sendEcho(to: peer, answering: echo.time, isFarewell: echo.isFarewell && !handover.needs(peer))
        } else if echo.isFarewell {
            handover.noteRelease(by: peer, askedAt: echo.time)
        }
    }

    /// Handles the loss of a peer or of the connection to it.
    func lose(_ peer: NodeID, sparingPartitions: Bool = false) {
        if !sparingPartitions { context.callbacks.lossObserver(peer, true) }
        let told = sparingPartitions ? Array(groups.all.prefix { $0.id < .firstPartition }) : groups.all
        leaderships.replace(peer, in: told)
        for group in told where group.core.role == .leader && group.ask({ $0.matchIndex(of: peer) }) != nil {
            group.step(.unreachable(peer))
        }
        for group in groups.withSnapshots { group.snapshots?.abandonTransfers(with: peer, in: group) }
    }
}
