// What a node knows about its own health and that of its peers: pauses of its process, a stalled disk, lag, silent
// peers, and round-trip times. All groups share this knowledge, so a sleeping group needs no heartbeats of its own.
import Raft
import Synchronization

final class Liveness: HostPart {
    /// After a pause of this many ticks, writes are forwarded only to peers that have answered an echo since. A leader
    /// that stops waits out shorter pauses of its followers.
    static let longPauseTicks: UInt64 = 5
    /// Nanoseconds without the controller's leader after which the node is not ready, and hands over its groups. An
    /// election is unlikely to take this long. Four loss times apply instead if they are longer.
    static let controllerLossTime: UInt64 = 3_000_000_000
    /// A cluster with more partitions is crowded: they wait `crowdedTicks` longer for a silent leader or majority. A
    /// busy node is often silent for a moment, and hundreds of needless elections would make the others silent too.
    static let uncrowdedPartitionsMax: Int = 256
    static let crowdedTicks: Int = 75
    /// Nanoseconds within which all nodes learn that the cluster is crowded, or no longer is. Heartbeats become fewer
    /// this long after the patience begins, and the patience ends this long after they are frequent again.
    static let crowdSettlingTime: UInt64 = 3_000_000_000

    let context: HostContext
    private let groups: GroupTable
    private(set) var peers: PeerWatch = PeerWatch()
    private(set) var roundTrips: RoundTrips
    private(set) var stalls: StallWatch = StallWatch()
    private var clocks: ClockWatch
    /// The verdict on the clocks that the operator knows of, and since when another has held.
    private var reportedVerdict: (kind: ClockVerdict.Kind, outdatedSince: UInt64?) = (.confirmed, nil)
    /// The time since which this node has known no leader of the controller.
    private var controllerMissingSince: UInt64?
    /// The groups that have committed entries to apply. They may sleep meanwhile.
    private var lagging: [GroupID] = []
    /// Whether this node has told its peers that it lags.
    private var lags: Bool = false
    /// The partitions of the whole cluster, so that all replicas of each have the same patience.
    private var partitionCount: Int = 0
    private(set) var isCrowded: Bool = false
    /// When the last change of `isCrowded` is settled; nil once it is.
    private var crowdSettlesAt: UInt64?

    init(context: HostContext, groups: GroupTable) {
        (self.context, self.groups) = (context, groups)
        roundTrips = RoundTrips(context.settings.raft)
        clocks = ClockWatch(
            of: context.member.id, offset: context.settings.clock?.ownOffset ?? 0,
            isAlone: context.settings.clock == nil || context.voters == [context.member.id])
        inbox.clockVerdict.store(clocks.verdict)
        publishPace()
    }

    // MARK: peers

    /// Whether a node is this one, or in contact with it.
    func isAlive(_ node: NodeID) -> Bool { node == member.id || peers.lastContact(of: node) != nil }

    /// Whether a peer has missed none of its node heartbeats.
    func isPunctual(_ peer: NodeID) -> Bool {
        let limit = UInt64(TickClock.idleHeartbeatTicks + 1) * settings.tickInterval
        return peers.lastContact(of: peer).map { now - $0 < limit } ?? false
    }

    /// Whether a peer is alive, keeps up, has disk space and the right time, and can confirm users and topics.
    func canLead(_ peer: NodeID) -> Bool {
        peers.lastContact(of: peer) != nil && !peers.lowOnSpace.contains(peer) && !peers.lacksController(peer)
            && !peers.lags(peer) && !hasWrongClock(peer)
    }

    /// Whether a peer can lead, and has neither lagged for seconds nor missed a heartbeat. A peer that has only just
    /// caught up has had the same work as this node, and would lag as much under the next load.
    func hasKeptUp(_ peer: NodeID) -> Bool {
        canLead(peer) && isPunctual(peer) && peers.lastLag(of: peer).map { now >= $0 + ApplyLag.unfitToServe } ?? true
    }

    /// Whether a node is this one, or a peer that is alive, keeps up and has disk space.
    func takesEntries(_ node: NodeID) -> Bool {
        node == member.id || isAlive(node) && !peers.lowOnSpace.contains(node) && !peers.lags(node)
    }

    /// The last contact with a peer; 0 if there was none since this process last paused.
    func provenContact(with peer: NodeID?) -> UInt64 {
        guard let peer, !peers.isInDoubt(peer, now: now) else { return 0 }
        return peers.lastContact(of: peer).flatMap { $0 > stalls.pauseEnd ? $0 : nil } ?? 0
    }

    func noteContact(with peer: NodeID) {
        // A peer that is new or back should learn of this node's lag or full disk before it relies on this node. Its
        // answer shows its clock.
        if !isAlive(peer), lags || context.isDiskLow || settings.clock != nil { sendEcho(to: peer) }
        if peers.hear(peer, now: now) { context.callbacks.lossObserver(peer, false) }
    }

    func passOver(_ peer: NodeID) { peers.passOver(peer, now: now) }

    func noteDisconnected(_ peer: NodeID) {
        peers.forget(peer)
        roundTrips.voidAnswers(of: peer, now: now)
    }

    /// Returns the peers that have just been lost by their silence. If the partitions are spared, a peer that stays
    /// silent is returned again for them.
    func drainSilent() -> [(peer: NodeID, sparesPartitions: Bool)] {
        // Use 1.5 times the loss time, to let the timers of busy groups decide first.
        let limit = lossTime * 3 / 2
        let gone = peers.drainDeferred(now: now, limit: limit + UInt64(Self.crowdedTicks) * settings.tickInterval)
        let silent = peers.drainSilent(now: now, limit: limit)
        for peer in silent {
            roundTrips.voidAnswers(of: peer, now: now)
            if isCrowded { peers.deferLoss(of: peer) }
        }
        return gone.map { ($0, false) } + silent.map { ($0, isCrowded) }
    }

    /// Reports the loss and the return of a majority of the cluster's voters.
    func watchQuorum() {
        guard context.voters.count > 1, let hasQuorum = peers.quorumChange(voters: context.voters, own: member.id)
        else { return }
        let voters = context.members.current.members.filter { $0.role == .voter }.map(\.member)
        context.counters.hearsMajority.store(hasQuorum, ordering: .relaxed)
        let silent = voters.filter { !isAlive($0.id) }.map(\.name)
        let heard = "\(voters.count - silent.count) of \(voters.count) voters are reachable"
        if hasQuorum {
            context.diagnostics.report(.quorumFound, "a majority is back: \(heard)")
        } else if !desired.isRemoved {
            // The others stop talking to a removed node, a moment before it ends.
            context.diagnostics.report(
                .quorumLost,
                "the majority is lost: \(heard), no contact with \(silent.joined(separator: ", ")); nothing can be "
                    + "written until more of them are up and reachable")
        }
    }

    /// Whether this node can't confirm users and topics. It is then not ready, and others should lead. That happens
    /// when only its link to the controller's leader has failed.
    var lacksController: Bool { context.counters.lacksController.load(ordering: .relaxed) }

    func watchController() {
        let isMissing = groups[.controller].map { $0.core.leader == nil } ?? false
        controllerMissingSince = isMissing ? controllerMissingSince ?? now : nil
        let lacks = controllerMissingSince.map { now - $0 >= max(Self.controllerLossTime, 4 * lossTime) } ?? false
        context.counters.lacksController.store(lacks, ordering: .relaxed)
    }

    // MARK: round trips

    /// The loss time in force, in nanoseconds.
    var lossTime: UInt64 { UInt64(roundTrips.pace.lossTicks) * settings.tickInterval }

    func note(partitionCount: Int) { self.partitionCount = partitionCount }

    /// The election times of a group.
    func pace(of group: GroupID) -> RaftCore.Pace {
        var pace = roundTrips.pace
        guard group >= .firstPartition, isCrowded || crowdSettlesAt != nil else { return pace }
        (pace.patienceTicks, pace.isPatienceShared) = (Self.crowdedTicks, crowdSettlesAt == nil)
        return pace
    }

    /// Sends an echo, or the answer to the one that a peer sent at `time`. Both also report this node's health.
    func sendEcho(to peer: NodeID, answering time: UInt64? = nil, isFarewell: Bool = false) {
        let echo = Echo(
            time: time ?? now, isAnswer: time != nil, isDiskLow: context.isDiskLow, isFarewell: isFarewell,
            lacksController: lacksController, lags: lags,
            storesNoKeys: groups[.keyValue] == nil || isStorageStuck, commitsNoKeys: stalls.areCommitsStalled,
            wallTime: UInt64(clamping: settings.clock?.wall() ?? 0),
            agreedTime: UInt64(clamping: clocks.lastAgreed.map { $0 + Int64(now / 1_000_000) } ?? 0),
            copies: context.copyPace.copies(to: peer, now: now),
            otherSenders: UInt8(clamping: context.copyPace.senderCount(besides: peer, now: now)))
        outbox.add(echo, from: member.id, to: peer)
    }

    /// Records a peer's echo or answer. Returns true if it proves that the peer has outlived this node's last pause.
    func note(_ echo: Echo, from peer: NodeID) -> Bool {
        peers.note(isDiskLow: echo.isDiskLow, peer)
        peers.note(echo, from: peer, now: now)
        context.copyPace.note(echo, from: peer, now: now)
        guard echo.isAnswer else { return false }
        roundTrips.note(answerTo: echo.time, from: peer, now: now)
        compareClock(echo, of: peer)
        return peers.endDoubt(of: peer, askedAt: echo.time)
    }

    /// Sends the echoes that are due, and adapts all groups' election timeouts to the answers so far.
    func measureRoundTrips(to others: [NodeID]) {
        let isDue = roundTrips.isEchoDue(now: now, isIdle: schedule.awake.isEmpty)
        // Without an agreed time, each heartbeat asks for the peers' clocks.
        guard hasClockJumped() || isDue || clocks.verdict.kind == .awaited || clocks.verdict.kind == .disputed else {
            return
        }
        let alive = peers.alive
        clocks.keep(others)
        judgeClocks()
        context.counters.clockSkewMilliseconds.store(clocks.largestSkew(among: alive), ordering: .relaxed)
        for peer in others where alive.contains(peer) { sendEcho(to: peer) }
        let before = pace(of: .firstPartition)
        let isMany = partitionCount > Self.uncrowdedPartitionsMax && inbox.allows(FeatureLevel.patientPartitions)
        if exchange(&isCrowded, with: isMany) != isMany { crowdSettlesAt = now + Self.crowdSettlingTime }
        if let time = crowdSettlesAt, now >= time { crowdSettlesAt = nil }
        guard roundTrips.updatePace(alive: alive, settings: settings) || before != pace(of: .firstPartition) else {
            return
        }
        for group in groups.all { group.setPace(pace(of: group.id)) }
        publishPace()
    }

    private func publishPace() {
        context.counters.lossMilliseconds.store(lossTime / 1_000_000, ordering: .relaxed)
    }

    // MARK: clocks

    /// Whether a node's clock disagrees with that of a majority, as far as this node knows.
    func hasWrongClock(_ node: NodeID) -> Bool { clocks.outvoted.contains(node) }

    /// Whether a node lags or has a wrong clock, so that others should lead.
    func isPoorLeader(_ node: NodeID) -> Bool { lags(node) || hasWrongClock(node) }

    private func hasClockJumped() -> Bool {
        settings.clock.map { clocks.note(ownOffset: $0.ownOffset, now: now) } ?? false
    }

    private func compareClock(_ answer: Echo, of peer: NodeID) {
        guard settings.clock != nil else { return }
        if !hasClockJumped(), let skew = clocks.note(answer, of: peer, now: now) {
            context.diagnostics.report(
                .clockSkew,
                "the clock of \(context.member(peer)?.name ?? "\(peer)") is \(skew.magnitude / 1000) s "
                    + "\(skew > 0 ? "ahead of" : "behind") this node's. Only a time that a majority has expires keys "
                    + "and records: set the clocks with NTP")
        }
        judgeClocks()
    }

    private func judgeClocks() {
        guard settings.clock != nil else { return }
        // The voters of the keys decide, because their leader has a majority of them whenever it can commit.
        let keys = groups[.keyValue]
        let voters = keys.flatMap { $0.core.voters.isEmpty ? nil : $0.core.voters } ?? context.voters
        clocks.judge(voters: voters, isAlive: isAlive, holdsWrites: keys?.core.role == .leader, now: now)
        inbox.clockVerdict.store(clocks.verdict)
        reportVerdict()
    }

    /// Reports a verdict once it has lasted, because it changes with each answer after a jump.
    private func reportVerdict() {
        let (kind, since) = (clocks.verdict.kind, reportedVerdict.outdatedSince ?? now)
        reportedVerdict.outdatedSince = kind == reportedVerdict.kind || kind == .awaited ? nil : since
        guard reportedVerdict.outdatedSince != nil, now - since >= ClockWatch.waitMax else { return }
        reportedVerdict = (kind, nil)
        if kind == .outvoted {
            context.diagnostics.report(
                .clockSkew,
                "this node's clock disagrees with the majority; it uses their time, and hands over its leaderships. "
                    + "Set its clock with NTP")
        } else if kind == .disputed {
            context.diagnostics.report(
                .clockSkew,
                "no majority of the voters has the same time; no key expires, and no record is removed for its age or "
                    + "compacted. Set the clocks with NTP, and start the nodes that are down")
        }
    }

    // MARK: this node

    /// Handles a pause of this process (SIGSTOP, a starved machine). After a pause the node must not use an old lease,
    /// campaign, or count the pause as its peers' silence.
    func notePause(of nanoseconds: UInt64) {
        HostCounters.add(to: context.counters.pauses)
        let milliseconds = nanoseconds / 1_000_000
        context.diagnostics.report(
            .processPaused,
            "this process did not run for \(milliseconds) ms: it was suspended, or its machine is overloaded")
        stalls.notePause(of: nanoseconds, until: now)
        // A sleeping group has no lease.
        for group in schedule.awake { group.pause() }
        peers.excuseAll(for: nanoseconds, now: now)
        for peer in peers.known { roundTrips.voidAnswers(of: peer, now: now) }
        guard nanoseconds >= Self.longPauseTicks * settings.tickInterval else { return }
        // A leader may have stopped meanwhile, and the news may still be in a socket.
        peers.doubtAll(now: now, for: lossTime)
        for peer in peers.known { sendEcho(to: peer) }
    }

    /// Whether a node is behind with applying, as far as this one knows.
    func lags(_ node: NodeID) -> Bool { node == member.id ? lags : peers.lags(node) }

    /// Measures how far the replicas are behind, and tells the peers when this node begins or ceases to lag.
    func watchLag() {
        var longest: UInt64 = 0
        func isBehind(_ group: Group) -> Bool {
            group.measureLag()
            guard !group.lag.isEmpty else { return false }
            // A partition applies at no cost, so its lag says nothing about the node's other groups.
            if group.machine.replay == .everyEntry { longest = max(longest, group.lag.nanoseconds) }
            return true
        }
        // Measuring may wake a group, so this comes first.
        let awake = schedule.awake
        lagging.removeAll { groups[$0].map { $0.slot.isAwake || !isBehind($0) } ?? true }
        awake.visit { if isBehind($0) { lagging.append($0.id) } }
        context.counters.applyLagMilliseconds.store(longest / 1_000_000, ordering: .relaxed)
        // The peers learn of a slow disk before the stall limit, so that they know in time whether all disks are slow.
        let isDiskSlow = stalls.storageBusyNanoseconds > settings.storageStallLimit.value / 2
        let isLagging = longest >= ApplyLag.noticeable || isDiskSlow || stalls.isMaintenanceStalled
        if exchange(&lags, with: isLagging) != isLagging {
            for peer in peers.alive { sendEcho(to: peer) }
        }
        context.counters.isUnheard.store(isUnheard, ordering: .relaxed)
    }

    /// Whether the leader of the keys has answered no echo for a long time, although its own messages arrive.
    private var isUnheard: Bool {
        guard let leader = groups[.keyValue]?.core.leader, let answered = peers.lastAnswer(of: leader) else {
            return false
        }
        return now - answered > max(ApplyLag.unfitToServe, 4 * lossTime) + RoundTrips.idleEchoInterval
    }

    /// Finds out whether the leader of the keys can commit. Raft's own check is content with answers to heartbeats,
    /// which a follower also gives while it is rebuilt or drops entries.
    func watchCommits() {
        let (keys, limit) = (groups[.keyValue], max(ApplyLag.unfitToServe, 4 * lossTime))
        // A leader that loses its term and wins the next has made no progress, so an election keeps the timer running.
        if let keys, keys.core.leader == nil { return }
        let waiting = keys.flatMap { $0.core.role == .leader && !isReadyToCommit($0) ? $0.core.commitIndex : nil }
        stalls.watchCommits(waitingAt: waiting, now: now, limit: limit)
        let isStalled = stalls.areCommitsStalled || keys?.core.leader.map(peers.commitsNoKeys) == true
        context.counters.areCommitsStalled.store(isStalled, ordering: .relaxed)
    }

    /// Whether a leader's whole log is committed, and a majority still has it and would store another entry.
    private func isReadyToCommit(_ keys: Group) -> Bool {
        let (last, configuration) = (keys.core.lastIndex, keys.core.configuration)
        func hasMajority(of voters: [NodeID]) -> Bool {
            let ready = voters.count { voter in
                voter == member.id || peers.storesKeys(voter) && keys.ask { $0.matchIndex(of: voter) } == last
            }
            return voters.isEmpty || ready > voters.count / 2
        }
        return keys.core.commitIndex == last && hasMajority(of: configuration.voters)
            && hasMajority(of: configuration.outgoing)
    }

    private var isStorageStuck: Bool {
        stalls.isStorageStalled && stalls.storageBusyNanoseconds > ApplyLag.unfitToServe
    }

    /// Whether this node leads a group whose other voters are slow too, so that a handover would gain nothing. They may
    /// be slow for another reason, so this does not hold for a disk that is stuck.
    private func isStallShared(in group: Group) -> Bool {
        group.core.role == .leader && !isStorageStuck && !stalls.isMaintenanceStalled
            && group.core.voters.contains(where: peers.lags)
            && group.core.voters.allSatisfy { lags($0) || !isAlive($0) }
    }

    /// While the disk or the store's maintenance is stalled, resigns leaderships and prevents campaigns, except as a
    /// sole voter. Called on every tick.
    func watchStorage() {
        let busySince = environment.storageBusySince()
        let isStorageNew = stalls.watchStorage(busySince: busySince, now: now, limit: settings.storageStallLimit.value)
        context.counters.isStorageStuck.store(isStorageStuck, ordering: .relaxed)
        if isStorageNew {
            HostCounters.add(to: context.counters.storageStalls)
            let limit = settings.storageStallLimit.value / 1_000_000
            context.diagnostics.report(
                .storageStalled,
                "a write of the log has taken more than \(limit) ms; this node stops leading its groups, unless the "
                    + "other replicas are slow too")
        }
        let since = environment.maintenanceStuckSince()
        let isMaintenanceNew = stalls.watchMaintenance(
            stuckSince: since, now: now, limit: settings.maintenanceStallLimit)
        context.counters.maintenanceStalled.store(stalls.isMaintenanceStalled ? 1 : 0, ordering: .relaxed)
        if isMaintenanceNew, let since {
            let seconds = (now - since) / 1_000_000_000
            context.diagnostics.report(
                .maintenanceStalled,
                "the store's background work has finished nothing for \(seconds) s although writes wait for it; "
                    + "this node stops leading its groups. Check its disk and its threads, or restart it")
        }
        // Repeat the notice before the cores forget it (`stallTicks`).
        let interval = UInt64(settings.raft.stallTicks) / 2 * settings.tickInterval
        guard stalls.isNoticeDue(now: now, isNew: isStorageNew || isMaintenanceNew, interval: interval) else { return }
        for group in groups.all where group.core.role != .follower || !group.core.isAsleep {
            if isStallShared(in: group) { continue }
            // The core's own choice of a successor compares only the logs.
            if group.core.role == .leader, group.core.voters.contains(where: isPoorLeader),
                let successor = group.core.successor(where: canLead)
            {
                group.step(.transferLeadership(to: successor))
            }
            group.step(.storageStalled)
        }
    }
}
