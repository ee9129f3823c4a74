// Reconciles the open partitions with those that the controller assigns to this node: opens missing ones, and closes
// and deletes the others. Each step follows from the desired and the actual state, so a change may arrive at any time.
// Methods are called on the host's thread; file I/O runs on other threads.
import Broker
import Cluster
import GroupService
import Raft
import SegmentedLog
import Synchronization

final class PartitionKeeper: Sendable {
    fileprivate enum Phase {
        case closed
        /// Its files are being opened, or opened again after trouble.
        case opening
        /// Its group runs, or is out of service with a reason.
        case open
        /// It is being closed and deleted.
        case removing
    }

    fileprivate struct Slot {
        /// The desired state; nil if the partition is not assigned to this node.
        var wanted: HeldPartition?
        /// The last known description, kept for deleting the files.
        var known: HeldPartition
        var phase = Phase.closed
        /// The description under which the replica stayed closed. Replay may have shown an outdated one, with other
        /// peers or with none.
        var refused: HeldPartition?
    }

    private struct State {
        var slots: [GroupID: Slot] = [:]
        /// The group that owns each folder name. A recreated topic reuses the names of the deleted one.
        var folders: [String: GroupID] = [:]
        /// Partitions that wait for another one's folder.
        var waiting: [String: GroupID] = [:]
        /// The bases of the open partitions. The cleaner must leave one before its folder is renamed.
        var bases: [GroupID: PartitionBase] = [:]
        /// The closed partitions that were handed over for opening, until they are open.
        var batch: Set<GroupID> = []
        /// New replicas that wait for the end of `batch`. They stay closed, so one that is deleted meanwhile never gets
        /// files. This bounds the disk's backlog by the assigned partitions, however fast topics come and go.
        var deferred: OpeningQueue = OpeningQueue()
        /// The same for replicas that move here. No client waits for them, so they go last and slowly, unless their
        /// leaders call them.
        var arriving: OpeningQueue = OpeningQueue()
        var isResting: Bool = false
        /// The topics as of their last changes. A change mostly concerns few of a topic's partitions.
        var topics: [UInt64: TopicRecord] = [:]
        var partitionCount: Int = 0
        /// Partitions that are out of service because the ``GroupBudget`` was used up.
        var overBudget: Set<GroupID> = []
        /// Closed, and to be deleted together.
        var doomed: [HeldPartition] = []
        /// This node has caught up with the controller since startup; see ``confirm(on:)``.
        var isConfirmed = false
        /// See ``findLeftovers(beside:)``.
        var searches = 0

        /// Whether replicas may be made and deleted.
        var isCurrent: Bool { isConfirmed && searches == 0 }
    }

    private let state = Mutex(State())
    private let node: NodeID
    private let opener: GroupOpener
    private let topics: TopicTable
    private let statuses: StatusTable
    private let inbox: HostInbox
    /// Where files are opened and deleted, in order.
    private let blocking: any BlockingExecutor
    /// Where open partitions load and save their producer tables.
    private let reading: any BlockingExecutor
    private let consumerGroups: ReplicatedGroups

    /// The replicas that move here and are opened together, and the nanoseconds from one such batch to the next.
    private static let arrivalsMax: Int = 4
    private static let arrivalInterval: UInt64 = 500_000_000
    /// Nanoseconds before a failed deletion is retried.
    private static let removalRetryDelay: UInt64 = 5_000_000_000

    init(
        node: NodeID, opener: GroupOpener, topics: TopicTable, statuses: StatusTable, inbox: HostInbox,
        blocking: any BlockingExecutor, reading: any BlockingExecutor, consumerGroups: ReplicatedGroups
    ) {
        self.consumerGroups = consumerGroups
        self.node = node
        self.opener = opener
        self.topics = topics
        self.statuses = statuses
        self.inbox = inbox
        self.blocking = blocking
        self.reading = reading
    }

    // MARK: desired state

    /// Updates the desired state from a controller change, and reconciles the affected partitions.
    func take(_ change: ControllerState.Change, on host: ClusterHost) {
        var groups: [GroupID] = []
        state.withLock { state in
            for partition in change.deleted?.partitions ?? [] {
                statuses.forgetLeader(of: partition.group)
                if state.slots[partition.group]?.want(nil) == true { groups.append(partition.group) }
            }
            if let deleted = change.deleted {
                state.partitionCount -= state.topics.removeValue(forKey: deleted.id)?.partitions.count ?? 0
            }
            for topic in change.topics {
                let before = state.topics.updateValue(topic, forKey: topic.id)
                state.partitionCount += topic.partitions.count - (before?.partitions.count ?? 0)
                for number in topic.partitions(changedSince: before) {
                    let group = topic.partitions[Int(number)].group
                    let held = HeldPartition(number, of: topic, on: node)
                    if let held, state.slots[group] == nil { state.slots[group] = Slot(known: held) }
                    if state.slots[group]?.want(held) == true { groups.append(group) }
                }
            }
        }
        host.adoptPartitionCount(state.withLock { $0.partitionCount })
        settle(groups, on: host)
    }

    /// Called once this node has caught up with the controller after startup. Until then, replay may show outdated
    /// assignments, so the keeper opens only existing replicas and deletes nothing.
    func confirm(on host: ClusterHost) {
        let groups = state.withLock { state in
            state.isConfirmed = true
            return state.slots.keys.sorted()
        }
        settle(groups, on: host)
    }

    /// Searches for files of unassigned partitions after a controller snapshot, which does not list past removals. No
    /// replica is created during the search, because a leftover folder may have the same name.
    func findLeftovers(beside controller: ControllerState) {
        state.withLock { $0.searches += 1 }
        blocking.run { [self] in
            let found = Result { () throws(NodeError) in try opener.leftovers(beside: controller, on: node) }
            inbox.post(.run { [self] host in take(found, on: host) }, lane: .control)
        }
    }

    /// Deletes the leftovers like any unassigned partition, unless they were assigned to this node again.
    private func take(_ found: Result<[HeldPartition], NodeError>, on host: ClusterHost) {
        if case .failure(let error) = found {
            host.diagnostics.report(
                .removalFailed, "the search for files of partitions that have left this node failed: \(error)")
        }
        let groups = state.withLock { state in
            state.searches -= 1
            for partition in (try? found.get()) ?? [] where state.slots[partition.group] == nil {
                state.slots[partition.group] = Slot(known: partition)
            }
            return state.slots.keys.sorted()
        }
        settle(groups, on: host)
    }

    /// Opens a replica that moves here, because a peer has sent it a message.
    func noteCall(of group: GroupID, on host: ClusterHost) {
        let isWaiting = state.withLock { state in
            guard let topic = state.slots[group]?.wanted?.topic, state.arriving.remove(group, of: "") else {
                return false
            }
            state.deferred.insert(group, of: topic)
            return true
        }
        if isWaiting { settle([], on: host) }
    }

    /// Whether this node knows which partitions it holds; see ``confirm(on:)``.
    var isCurrent: Bool { state.withLock { $0.isCurrent } }

    /// Whether the files of a partition are being opened.
    var isOpening: Bool { state.withLock { $0.slots.values.contains { $0.phase == .opening } } }

    // MARK: the next step

    private enum Step {
        case open(HeldPartition)
        case update(HeldPartition)
        case reopen(HeldPartition)
        case remove(HeldPartition)
    }

    /// Takes the next reconciliation step for each of these partitions.
    private func settle(_ groups: [GroupID], on host: ClusterHost) {
        step(groups, mayCreate: false, on: host)
        while true {
            let next = state.withLock {
                $0.batch.isEmpty ? $0.deferred.drain(atMost: GroupOpener.partitionsPerNote) : []
            }
            guard !next.isEmpty else { break }
            step(next, mayCreate: true, on: host)
        }
        let arrivals = state.withLock { state -> [GroupID] in
            guard state.batch.isEmpty, !state.isResting else { return [] }
            let next = state.arriving.drain(atMost: Self.arrivalsMax)
            state.isResting = !next.isEmpty
            return next
        }
        guard !arrivals.isEmpty else { return }
        step(arrivals, mayCreate: true, on: host)
        host.after(Self.arrivalInterval) { [self, unowned host] in
            state.withLock { $0.isResting = false }
            settle([], on: host)
        }
    }

    private func step(_ groups: [GroupID], mayCreate: Bool, on host: ClusterHost) {
        var opening: [HeldPartition] = []
        for group in groups {
            switch state.withLock({ nextStep(for: group, mayCreate: mayCreate, in: &$0) }) {
            case .open(let partition)?: opening.append(partition)
            case .update(let partition)?:
                host.assign(partition.target, to: group)
                host.setDurability(partition.durability(orElse: opener.options.durability), of: group)
            case .reopen(let partition)?: open([partition])
            case .remove(let partition)?: remove(partition, on: host)
            case nil: break
            }
        }
        state.withLock { $0.batch.formUnion(opening.lazy.map(\.group)) }
        open(opening)
    }

    private func nextStep(for group: GroupID, mayCreate: Bool, in state: inout State) -> Step? {
        guard let slot = state.slots[group] else { return nil }
        switch (slot.phase, slot.wanted) {
        case (.opening, _), (.removing, _): return nil
        case (.open, let wanted?):
            guard let refused = slot.refused, state.isCurrent, refused != wanted else { return .update(wanted) }
            state.slots[group]?.phase = .opening
            return .reopen(wanted)
        case (.open, nil):
            // An entry that is not applied yet may assign the partition to this node again.
            guard state.isCurrent else { return nil }
            state.slots[group]?.phase = .removing
            return .remove(slot.known)
        case (.closed, let wanted?):
            let isNew = !opener.registry.contains(wanted.stem)
            guard state.isCurrent || !isNew else { return nil }
            if isNew, !mayCreate {
                if wanted.isFounder {
                    state.deferred.insert(group, of: wanted.topic)
                } else {
                    state.arriving.insert(group, of: "")
                }
                return nil
            }
            if let owner = state.folders[wanted.title], owner != group {
                state.waiting[wanted.title] = group
                return nil
            }
            state.folders[wanted.title] = group
            state.slots[group]?.phase = .opening
            return .open(state.isCurrent ? wanted : wanted.unconfirmed)
        case (.closed, nil):
            state.deferred.remove(group, of: slot.known.topic)
            state.arriving.remove(group, of: "")
            guard state.isCurrent else { return nil }
            guard opener.registry.contains(slot.known.stem) else {
                state.slots[group] = nil
                return nil
            }
            state.folders[slot.known.title] = group
            state.slots[group]?.phase = .removing
            return .remove(slot.known)
        }
    }

    // MARK: opening

    private func open(_ partitions: [HeldPartition], repair: ReplicaRepair? = nil) {
        guard !partitions.isEmpty else { return }
        blocking.run { [self] in
            // A replica that is being reopened still has its store or its base open.
            for partition in partitions { closeFiles(of: partition.group) }
            opener.open(partitions, repair: repair, on: blocking) { opened in
                inbox.post(
                    .run { [self] host in
                        for item in opened { finish(item, on: host) }
                        let groups = opened.map(\.held.group)
                        state.withLock { $0.batch.subtract(groups) }
                        settle(groups, on: host)
                    }, lane: .control)
            }
        }
    }

    /// Blocks.
    private func closeFiles(of group: GroupID) {
        consumerGroups.close(group)
        state.withLock { $0.bases.removeValue(forKey: group) }?.close()
    }

    private func finish(_ item: GroupOpener.OpenedPartition, on host: ClusterHost) {
        let held = item.held
        let (isRefused, isOverBudget) =
            switch item.result {
            case .failure(.refused(_, opener.budget.refusal)): (false, true)
            case .failure(.refused), .failure(.damaged): (true, false)
            default: (false, false)
            }
        state.withLock { state in
            if isOverBudget { state.overBudget.insert(held.group) } else { state.overBudget.remove(held.group) }
            assert(state.slots[held.group]?.phase == .opening, "only the attempt under way opens a partition")
            state.slots[held.group]?.phase = .open
            state.slots[held.group]?.refused = isRefused ? held : nil
        }
        switch item.result {
        case .success(let replica):
            start(replica, as: held, on: host)
            host.assign(held.target, to: held.group)
            host.beginElection(of: held.group)
        case .failure(let error):
            host.keepClosed(
                held.group, named: held.title, after: error, peers: held.isConfirmed ? held.peers : nil,
                lastResort: held.lastResort
            ) { [self] in openAgain(held.group, repair: $0) }
            // The failed attempt has given its share of the budget back.
            if !isOverBudget { openOverBudget(atMost: 1) }
        }
    }

    private func start(_ replica: GroupOpener.OpenedReplica, as held: HeldPartition, on host: ClusterHost) {
        let durability = held.durability(orElse: opener.options.durability)
        switch replica {
        case .coordinator(let opened):
            consumerGroups.insert(opened.coordinator)
            let machine = GroupsMachine(
                coordinator: opened.coordinator, snapshots: opened.snapshots, diagnostics: opener.diagnostics)
            opened.group.start(held.group, on: host, machine: machine, durability: durability)
        case .records(let group, let base, let trims):
            state.withLock { $0.bases[held.group] = base }
            let partition = Partition(
                topic: held.topic, number: held.number, group: held.group, log: group.log, base: base,
                counters: topics.counters(of: held.topic))
            let files = PartitionSnapshots(
                partition: partition, membershipFile: opener.membershipFile(of: held.stem),
                fileSystem: opener.fileSystem, allows: { [inbox] in inbox.allows($0) }, blocking: reading
            ) { [inbox] damage in
                inbox.post(.run { $0.noteDamage(of: held.group, "\(damage)") }, lane: .control)
            }
            topics.insert(partition)
            group.start(
                held.group, on: host, machine: PartitionMachine(partition: partition, files: files, trims: trims),
                durability: durability)
        }
    }

    /// Returns a closure that reopens a failed partition; nil if the group is not a partition.
    func reopening(_ group: GroupID, repair: ReplicaRepair?) -> (@Sendable () -> Void)? {
        guard state.withLock({ $0.slots[group] != nil }) else { return nil }
        return { [self] in openAgain(group, repair: repair) }
    }

    private func openAgain(_ group: GroupID, repair: ReplicaRepair?) {
        let wanted = state.withLock { state -> HeldPartition? in
            guard let slot = state.slots[group], slot.phase == .open else { return nil }
            state.slots[group]?.phase = .opening
            let held = slot.wanted ?? slot.known
            return state.isCurrent ? held : held.unconfirmed
        }
        if let wanted { open([wanted], repair: repair) }
    }

    private func openOverBudget(atMost count: Int) {
        let refused = state.withLock { state in state.overBudget.filter { state.slots[$0]?.phase == .open } }
        for group in refused.sorted().prefix(count) { openAgain(group, repair: nil) }
    }

    // MARK: removal

    private func remove(_ partition: HeldPartition, on host: ClusterHost) {
        host.close(partition.group, refusal: .notLeader(leader: nil)) { [self] in
            let isFirst = state.withLock { state in
                state.doomed.append(partition)
                return state.doomed.count == 1
            }
            if isFirst { deleteDoomed() }
        }
        topics.removePartition(partition.group)
        statuses.forget(partition.group)
    }

    /// Deletes the files of all partitions that were closed until then.
    private func deleteDoomed() {
        blocking.run { [self] in
            let doomed = state.withLock { state in
                defer { state.doomed = [] }
                return state.doomed
            }
            for partition in doomed { closeFiles(of: partition.group) }
            let result = Result { () throws(NodeError) in try opener.remove(doomed) }
            inbox.post(.run { [self] host in finishRemoval(of: doomed, result, on: host) }, lane: .control)
        }
    }

    private func finishRemoval(
        of partitions: [HeldPartition], _ result: Result<Void, NodeError>, on host: ClusterHost
    ) {
        if case .failure(let error) = result {
            host.diagnostics.report(
                .removalFailed,
                "files of \(partitions.count) partitions that are not on this node any more can't be deleted: \(error)")
            return host.after(Self.removalRetryDelay) { [self] in
                state.withLock { $0.doomed += partitions }
                deleteDoomed()
            }
        }
        let next = state.withLock { state -> [GroupID] in
            var next: [GroupID] = []
            for partition in partitions {
                assert(
                    state.slots[partition.group]?.phase == .removing, "a partition is not opened while it is deleted")
                state.slots[partition.group]?.phase = .closed
                state.folders[partition.title] = nil
                state.overBudget.remove(partition.group)
                next.append(partition.group)
                if let waiting = state.waiting.removeValue(forKey: partition.title) { next.append(waiting) }
            }
            return next
        }
        // These go first, because they have waited longer than any new replica.
        openOverBudget(atMost: partitions.count)
        settle(next, on: host)
    }
}

extension PartitionKeeper.Slot {
    /// Sets the desired state and returns whether it changed.
    fileprivate mutating func want(_ held: HeldPartition?) -> Bool {
        guard held != wanted else { return false }
        wanted = held
        if let held { known = held }
        return true
    }
}
