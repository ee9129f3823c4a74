// Periodic tasks of consumer groups: ending sessions, removing late members, expiring old groups and noticing deleted
// topics. Only leaders do these, and only through commands. Store maintenance runs here on every replica.
import Cluster
import ConsumerGroups
import ReplicatedStore
import Storage
import Synchronization

extension ReplicatedGroups {
    /// Starts the periodic tasks of this node's coordinators. Call it at least every 100 ms; returns at once.
    package func poll() {
        for request in early.withLock({ $0.take() }) { request(false) }
        guard !isPolling.exchange(true, ordering: .acquiring) else { return }
        blocking.run { [self] in
            for coordinator in all {
                if let outage = statuses.outage(of: coordinator.group) {
                    coordinator.failWaiters(outage.error)
                    continue
                }
                maintain(coordinator)
                if let term = ledTerm(of: coordinator.group) {
                    advance(coordinator, term: term)
                } else {
                    coordinator.failWaiters(.notLeader(leader: directory.leader(of: coordinator.group)))
                }
            }
            noteLeaderless()
            measureLags()
            isPolling.store(false, ordering: .releasing)
        }
    }

    /// Nanoseconds without a coordinator's leader after which this node assumes that only its own link has failed,
    /// because an election takes less. Its lists then leave that coordinator's groups to the leader.
    private static let electionTime: UInt64 = 3_000_000_000

    private func noteLeaderless() {
        let (now, groups) = (clock(), all.map(\.group).filter { statuses.status(of: $0)?.leader == nil })
        leaderless.withLock { since in since = Dictionary(groups.map { ($0, since[$0] ?? now) }) { $1 } }
    }

    /// Whether a coordinator's leader is another node, whose link to this one has failed. That node lists its groups.
    func isLedOutOfReach(_ coordinator: Coordinator) -> Bool {
        guard statuses.status(of: coordinator.group)?.leader == nil,
            let since = leaderless.withLock({ $0[coordinator.group] })
        else { return false }
        return clock() >= since + Self.electionTime && inbox.counters.hearsMajority.load(ordering: .relaxed)
    }

    func isElecting(_ coordinator: Coordinator) -> Bool {
        statuses.leader(of: coordinator.group) == nil && !isLedOutOfReach(coordinator)
    }

    private func advance(_ coordinator: Coordinator, term: UInt64) {
        let directory = directory
        let waiting = coordinator.waitingMembers
        // A store that can't be read takes the group out of service when the next entry is applied.
        let due = try? coordinator.lead(term: term, under: settings) { groups, leadership in
            for name in waiting {
                groups.sessionTimeoutMs(of: name).map { leadership.noteContact(name, sessionTimeoutMs: $0) }
            }
            return (
                leadership.dueTick(in: groups), leadership.deletedTopics(in: groups, directory),
                leadership.lastingTransactions(in: groups)
            )
        }
        guard let (tick, deleted, lasting) = due else { return }
        advanceTransactions(of: coordinator, term: term)
        for held in lasting { check(held, at: coordinator) }
        if let tick {
            propose(.tick(tick), to: coordinator) { [self] result in
                blocking.run { _ = try? coordinator.lead(term: term) { $1.tickEnded(result) } }
            }
        }
        if !deleted.isEmpty {
            propose(.topicsChanged(TopicsChange(deleted: deleted)), to: coordinator) { [self] result in
                guard case .failure = result else { return }
                blocking.run { _ = try? coordinator.lead(term: term) { $1.forgetTopics() } }
            }
        }
    }

    /// Runs the pending flushes and compactions of a coordinator's store.
    private func maintain(_ coordinator: Coordinator) {
        do throws(StorageError) {
            while try coordinator.store.performMaintenance() {}
        } catch {
            // The next poll tries again.
            if error.isOnlyLackOfSpace { return }
            inbox.noteMaintenanceFailure(error, of: coordinator.group)
        }
    }

    /// Nanoseconds between lag measurements.
    private static let lagInterval: UInt64 = 10_000_000_000
    /// The maximum number of groups in ``ReplicatedGroups/lags``. Those with the largest lag are kept.
    package static let lagsMax = 100

    /// The groups with the highest lag among those that this node coordinates. Updated every ten seconds.
    package var lags: [GroupLag] { lagging.withLock { $0.groups } }

    private func measureLags() {
        let now = clock()
        let isDue = lagging.withLock { lagging in
            guard now >= lagging.nextCheck else { return false }
            lagging.nextCheck = now + Self.lagInterval
            return true
        }
        guard isDue else { return }
        let directory = directory
        let lags = all.filter { ledTerm(of: $0.group) != nil }.flatMap { coordinator in
            (try? coordinator.read { $0.lags(in: directory) }) ?? []
        }
        let worst = lags.sorted { ($1.records, $0.group) < ($0.records, $1.group) }.prefix(Self.lagsMax)
        lagging.withLock { $0.groups = Array(worst) }
    }
}

extension GroupCoordinator {
    fileprivate func lags(in directory: any TopicDirectory) -> [GroupLag] {
        allGroups.compactMap { group in
            let lag = Lag(
                of: group, offsets: committedOffsets(of: group.name), layout: directory.layout(of:),
                readable: directory.offsets(of:))
            guard lag.partitions > 0 else { return nil }
            return GroupLag(
                group: group.name, records: lag.records ?? 0, knownRecords: lag.records,
                unknownPartitions: lag.unknownPartitions)
        }
    }
}
