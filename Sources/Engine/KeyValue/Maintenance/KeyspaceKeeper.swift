// Proposes the maintenance that becomes due with time: the expiry of keys and leases, ticks while leases exist, and
// sweeps of the history. Only the leader's keeper acts, with one proposal at a time. While nothing is due it proposes
// nothing, so the group sleeps.
package import Cluster
import Raft
import Storage
import Synchronization

/// The maintenance of one node's keys with revisions.
package final class KeyspaceKeeper: Sendable {
    /// Nanoseconds between two checks while nothing is due.
    static let idleInterval: UInt64 = 100_000_000
    /// The shortest wait for a proposal's answer.
    static let answerInterval: UInt64 = 250_000
    /// Nanoseconds between two entries while leases exist. A new leader counts their time from the last one.
    static let tickInterval: UInt64 = 1_000_000_000
    /// The leases that end in one round. The others end in the next rounds.
    static let leasesMax: Int = 64

    private struct State {
        /// When the round began that is not answered yet.
        var roundStart: UInt64?
        var restUntil: UInt64 = 0
        var nextTick: UInt64 = 0
        var nextHistoryChange: UInt64 = 0
        var nextHistoryDrop: UInt64 = 0
        /// The keeper's own commands that were committed.
        var commands: UInt64 = 0
        var pace: ExpiryPace = ExpiryPace()
        var sweep: DeadlineSweep = DeadlineSweep()
    }

    private let service: ReplicatedKeyValue
    private let statuses: StatusTable
    private let history: Bool?
    private let clock: @Sendable () -> UInt64
    private let state: Mutex<State> = Mutex(State())

    /// - Parameters:
    ///   - history: whether the cluster shall keep history; nil leaves it as it is.
    ///   - clock: monotonic nanoseconds.
    package init(
        of service: ReplicatedKeyValue, statuses: StatusTable, history: Bool?, clock: @escaping @Sendable () -> UInt64
    ) {
        self.service = service
        self.statuses = statuses
        self.history = history
        self.clock = clock
    }

    /// Proposes what is due. It may read the disk; call it on one thread, which may block.
    /// - Returns: the nanoseconds until it wants to be called again.
    package func poll() -> UInt64 {
        let now = clock()
        dropHistoryForSpace(now: now)
        if let wait = wait(now: now) { return wait }
        guard let group = statuses.status(of: .keyValue), group.role == .leader,
            service.inbox.allows(FeatureLevel.oldest)
        else { return Self.idleInterval }
        followHistorySetting(now: now)
        guard let keyspace = service.status.state else { return Self.idleInterval }
        let time: UInt64 = service.status.clusterTime(term: group.term)
        let (due, isLast) = dueKeys(in: keyspace, now: now)
        var round = service.status.leaseMaintenance(at: time, limit: Self.leasesMax)
        if let sweep = service.status.nextSweep, sweep <= time { round.append(.sweepHistory) }
        if let stale = staleDeadlines(in: keyspace, now: now) { round.append(.dropDeadlines(stale)) }
        let mayContinue = !isLast || !round.isEmpty
        if let due { round.append(.expire(due)) }
        if round.isEmpty, service.status.hasLeases, state.withLock({ $0.nextTick <= now }) { round.append(.tick) }
        guard !round.isEmpty else { return Self.idleInterval }
        propose(round, mayContinue: mayContinue, now: now)
        return Self.answerInterval
    }

    /// The time until the open round may be answered, or the rest after it ends; nil if neither is in the way.
    private func wait(now: UInt64) -> UInt64? {
        state.withLock { state in
            guard let start = state.roundStart else { return state.restUntil > now ? state.restUntil - now : nil }
            return min(max((now - min(now, start)) / 2, Self.answerInterval), Self.idleInterval)
        }
    }

    /// The keys for the next round, and whether they are all that are due. Nil if no round is needed. A round without
    /// keys moves the state's first deadline past rows that are gone.
    private func dueKeys(in keyspace: KeyspaceState, now: UInt64) -> (keys: [DueKey]?, isLast: Bool) {
        let committed = service.inbox.counters.committedCommands.load(ordering: .relaxed)
        let deadlines = service.status.deadlinesWritten
        let limit = state.withLock { state in
            state.pace.observe(clientWrites: committed &- state.commands, deadlines: deadlines, now: now)
            return state.pace.keys(now: now)
        }
        let reading = service.wallClock.read()
        let time = reading.milliseconds
        var due: [DueKey]?
        if reading.standing == .agreed, let first = keyspace.firstDue, first.deadline < time, let store = service.store
        {
            // A read that fails is repeated at the next check. Meanwhile the metric of the delay grows.
            due = try? StoredKeyspace(rows: StoreRows(store))?.dueKeys(before: time, limit: limit)
        }
        let (count, bytes): (Int, Int) = (due?.count ?? 0, due?.reduce(0) { $0 + $1.key.count } ?? 0)
        // Long keys end a list before its limit.
        let isLast = count < limit && bytes < KeyValueLimits.keyBytesMax
        state.withLock { $0.pace.noteRound(keys: count, isLast: isLast) }
        return (due, isLast)
    }

    /// The next rows of deadlines that the hash log keeps in memory for nothing; nil if there are none now.
    private func staleDeadlines(in keyspace: KeyspaceState, now: UInt64) -> [DueKey]? {
        guard keyspace.firstDue != nil, let store = service.store, !store.keepsOrder else { return nil }
        var sweep = state.withLock { $0.sweep }
        guard sweep.isDue(at: keyspace.revision, now: now), let keys = try? StoredKeyspace(rows: StoreRows(store))
        else {
            return nil
        }
        let stale = try? sweep.step(in: keys, clock: clock)
        state.withLock { [sweep] in $0.sweep = sweep }
        return stale?.isEmpty == false ? stale : nil
    }

    /// - Parameter mayContinue: whether more may be due at once.
    private func propose(_ round: [KeyMaintenance], mayContinue: Bool, now: UInt64) {
        assert(state.withLock { $0.roundStart == nil }, "the keeper has one round at a time")
        state.withLock { ($0.roundStart, $0.nextTick) = (now, now + Self.tickInterval) }
        propose(round.map { .maintenance($0) }) { [self] isApplied in
            let end = clock()
            state.withLock { state in
                let rest = state.pace.rest(afterRoundOf: end - min(end, now), now: end)
                state.restUntil = end + (isApplied && mayContinue ? rest : Self.idleInterval)
                state.roundStart = nil
            }
        }
    }

    /// Proposes to turn history on or off, as the setting says. The change has a proposal of its own, because a nearly
    /// full disk may refuse it.
    private func followHistorySetting(now: UInt64) {
        guard let history, history != (service.status.state?.hasHistory ?? false),
            state.withLock({ $0.nextHistoryChange <= now })
        else { return }
        state.withLock { $0.nextHistoryChange = .max }
        propose([.request(.setHistory(isOn: history))]) { [self] _ in
            let next = clock() + Self.tickInterval
            state.withLock { $0.nextHistoryChange = next }
        }
    }

    /// History keeps each deleted value, so on a nearly full disk it must go for a deletion to free space. Turning it
    /// off and on deletes it in one step, where sweeps would wait behind the writes that have no space.
    private func dropHistoryForSpace(now: UInt64) {
        let budget = service.inbox.diskBudget
        guard budget.isAnyMemberLow, let keyspace = service.status.state, keyspace.hasHistory,
            keyspace.historyBytes > budget.reserveBytes / 16,
            statuses.status(of: .keyValue)?.role == .leader, state.withLock({ $0.nextHistoryDrop <= now })
        else { return }
        state.withLock { $0.nextHistoryDrop = .max }
        propose([false, true].map { .request(.setHistory(isOn: $0)) }, freesSpace: true) { [self] _ in
            let next = clock() + Self.idleInterval
            state.withLock { $0.nextHistoryDrop = next }
        }
    }

    private func propose(
        _ actions: [KeyValueCommand.Action], freesSpace: Bool = false, completion: @escaping @Sendable (Bool) -> Void
    ) {
        let count = UInt32(actions.count)
        var proposal = Proposal(
            payload: CommandList.encode(actions.map { KeyValueCommand(action: $0) }), operations: count,
            mayForward: false, requiredLevel: FeatureLevel.oldest
        ) { [self] result in
            guard case .success = result else { return completion(false) }
            state.withLock { $0.commands &+= UInt64(count) }
            completion(true)
        }
        (proposal.isChecked, proposal.freesSpace) = (true, freesSpace)
        service.inbox.post(.propose(.keyValue, proposal))
    }
}
