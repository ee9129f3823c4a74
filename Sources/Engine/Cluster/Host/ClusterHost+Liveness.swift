// Liveness checks shared by all groups of a node: process pauses, a stalled disk, and silent peers.
import Raft
import Synchronization

extension ClusterHost {
    /// The most ticks that one turn catches up on. A longer gap counts as a pause: the missed ticks are dropped and
    /// leases become invalid.
    static let ticksPerTurnMax: UInt64 = 2

    /// After a pause of this many ticks, writes are forwarded only to peers that have answered an echo since. A leader
    /// that stops waits out shorter pauses of its followers.
    static let longPauseTicks: UInt64 = 5

    /// Ticks between heartbeats of a node whose groups all sleep. With the default loss time, three heartbeats fit into
    /// the time after which peers consider it lost.
    static let idleHeartbeatTicks = 7

    /// Whether the node can skip ticks until its next heartbeat.
    var needsNoTicks: Bool {
        schedule.awake.isEmpty && parked.isEmpty && forwarded.isEmpty && unsealed.isEmpty && handover == nil
            && !membership.isDeparting && leaving.hasNoWaiters && delayed.isEmpty
    }

    /// After a turn: a node that has nothing to do wakes for its heartbeats only.
    func stretchTick() {
        guard needsNoTicks, ticksToHeartbeat > 1, nextTick <= now + settings.tickInterval else { return }
        nextTick += UInt64(ticksToHeartbeat - 1) * settings.tickInterval
        ticksToHeartbeat = 1
    }

    /// Detects a process pause (SIGSTOP, a starved machine) at the start of a turn. After a pause the node must not use
    /// an old lease, campaign, or consider its peers silent.
    func noticePause() {
        guard now >= nextTick, (now - nextTick) / settings.tickInterval >= Self.ticksPerTurnMax else { return }
        HostCounters.add(to: inbox.counters.pauses)
        let milliseconds = (now - nextTick) / 1_000_000
        inbox.diagnostics.report(
            .processPaused,
            "this process stood still for \(milliseconds) ms: it was stopped, or its machine has too much to do")
        stalls.notePause(until: now)
        for group in groups { group.pause() }
        peers.excuseAll(now: now)
        for peer in peers.known { roundTrips.voidAnswers(of: peer, now: now) }
        guard now - nextTick >= Self.longPauseTicks * settings.tickInterval else { return }
        // A leader may have stopped meanwhile, and the news may still be in a socket.
        peers.doubtAll(now: now, for: lossTime)
        for peer in peers.known { sendEcho(to: peer) }
    }

    /// The loss time in force, in nanoseconds.
    var lossTime: UInt64 { UInt64(roundTrips.pace.lossTicks) * settings.tickInterval }

    /// Whether a peer has missed none of its node heartbeats.
    func isPunctual(_ peer: NodeID) -> Bool {
        let limit = UInt64(Self.idleHeartbeatTicks + 1) * settings.tickInterval
        return peers.lastContact(of: peer).map { now - $0 < limit } ?? false
    }

    func sendEcho(to peer: NodeID, isFarewell: Bool = false) {
        let echo = Echo(
            time: now, isAnswer: false, lacksRoom: context.isDiskLow, isFarewell: isFarewell,
            lacksController: lacksController)
        outbox.add(echo, from: member.id, to: peer)
    }

    /// Once a tick: sends the node's heartbeat if it is due, and tells the groups of nodes that went silent.
    /// - Returns: true when it was time for a heartbeat.
    func watchPeers() -> Bool {
        ticksToHeartbeat -= 1
        let isHeartbeatDue = ticksToHeartbeat <= 0
        if isHeartbeatDue {
            // Transports expect node heartbeats, regardless of the groups' heartbeat interval.
            ticksToHeartbeat =
                schedule.awake.isEmpty
                ? Self.idleHeartbeatTicks : min(settings.raft.heartbeatTicks, Self.idleHeartbeatTicks)
            let others = members.current.members.map(\.member.id).filter { $0 != member.id }
            measureRoundTrips(to: others)
            repeatLeaderships()
            outbox.addHeartbeats(to: others)
            watchQuorum()
            watchController()
        }
        // Use 1.5 times the loss time, to let the timers of awake groups decide first.
        for peer in peers.drainSilent(now: now, limit: lossTime * 3 / 2) {
            roundTrips.voidAnswers(of: peer, now: now)
            lose(peer)
        }
        return isHeartbeatDue
    }

    /// Nanoseconds without the controller's leader that no election explains.
    static let controllerLossTime: UInt64 = 3_000_000_000

    /// Whether this node can't confirm users and topics. It is then not ready, and others should lead. That happens
    /// when only its link to the controller's leader has failed.
    var lacksController: Bool { inbox.counters.lacksController.load(ordering: .relaxed) }

    private func watchController() {
        let isMissing = group(.controller).map { $0.core.leader == nil } ?? false
        controllerMissingSince = isMissing ? controllerMissingSince ?? now : nil
        let lacks = controllerMissingSince.map { now - $0 >= max(Self.controllerLossTime, 4 * lossTime) } ?? false
        inbox.counters.lacksController.store(lacks, ordering: .relaxed)
    }

    /// Reports the loss and the return of a majority of the cluster's voters.
    private func watchQuorum() {
        let voters = members.current.members.filter { $0.role == .voter }.map(\.member)
        guard voters.count > 1, let hasQuorum = peers.quorumChange(voters: voters.map(\.id), own: member.id) else {
            return
        }
        inbox.counters.hearsMajority.store(hasQuorum, ordering: .relaxed)
        let silent = voters.filter { $0.id != member.id && peers.lastContact(of: $0.id) == nil }.map(\.name)
        let heard = "\(voters.count - silent.count) of \(voters.count) voters are heard"
        if hasQuorum {
            inbox.diagnostics.report(.quorumFound, "a majority is back: \(heard)")
        } else {
            inbox.diagnostics.report(
                .quorumLost,
                "the majority is lost: \(heard), silent are \(silent.joined(separator: ", ")); nothing can be written "
                    + "until more of them are up and reachable")
        }
    }

    private func measureRoundTrips(to others: [NodeID]) {
        guard roundTrips.isEchoDue(now: now, isIdle: schedule.awake.isEmpty) else { return }
        let alive = peers.alive
        for peer in others where alive.contains(peer) { sendEcho(to: peer) }
        guard roundTrips.updatePace(alive: alive, settings: settings) else { return }
        for group in groups { group.setPace(roundTrips.pace) }
        publishPace()
    }

    func publishPace() {
        inbox.counters.lossMilliseconds.store(lossTime / 1_000_000, ordering: .relaxed)
    }

    func receive(_ echo: Echo, from peer: NodeID) {
        peers.note(lacksRoom: echo.lacksRoom, peer)
        peers.note(lacksController: echo.lacksController, peer)
        if echo.isAnswer {
            roundTrips.note(answerTo: echo.time, from: peer, now: now)
            if peers.endDoubt(of: peer, askedAt: echo.time) { retryParked() }
            if echo.isFarewell { handover?.noteRelease(by: peer, askedAt: echo.time) }
        } else {
            let answer = Echo(
                time: echo.time, isAnswer: true, lacksRoom: context.isDiskLow,
                isFarewell: echo.isFarewell && !needs(peer), lacksController: lacksController)
            outbox.add(answer, from: member.id, to: peer)
        }
    }

    /// While the disk or the store's maintenance is stalled, resigns leaderships and prevents campaigns, except as a
    /// sole voter. Called on every tick.
    func watchStorage() {
        let isStorageNew = stalls.watchStorage(
            busySince: environment.storageBusySince(), now: now, limit: settings.storageStallLimit.value)
        if isStorageNew {
            HostCounters.add(to: inbox.counters.storageStalls)
            let limit = settings.storageStallLimit.value / 1_000_000
            inbox.diagnostics.report(
                .storageStalled, "a write of the log has taken more than \(limit) ms; this node gives up what it leads")
        }
        let since = environment.maintenanceStuckSince()
        let isMaintenanceNew = stalls.watchMaintenance(
            stuckSince: since, now: now, limit: settings.maintenanceStallLimit)
        inbox.counters.maintenanceStalled.store(stalls.isMaintenanceStalled ? 1 : 0, ordering: .relaxed)
        if isMaintenanceNew, let since {
            let seconds = (now - since) / 1_000_000_000
            inbox.diagnostics.report(
                .maintenanceStalled,
                "the store's background work has finished nothing for \(seconds) s although writes wait for it; "
                    + "this node gives up what it leads. Look at its disk and at its threads; a restart ends the wait")
        }
        // Repeat the notice before the cores forget it (`stallTicks`).
        let interval = UInt64(settings.raft.stallTicks) / 2 * settings.tickInterval
        guard stalls.isNoticeDue(now: now, isNew: isStorageNew || isMaintenanceNew, interval: interval) else { return }
        for group in groups where group.core.role != .follower || !group.core.isAsleep { group.step(.storageStalled) }
    }
}

/// For inputs that never look at the log.
struct EmptyLogView: LogReader {
    func entries(from: LogIndex, through: LogIndex, maxBytes: Int) -> LogRead { .pending }
}
