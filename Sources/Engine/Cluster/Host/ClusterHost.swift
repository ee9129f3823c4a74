// A host runs all Raft groups of one node, in turns that never overlap (ClusterHost+Turn.swift). It never blocks, and
// has no clock, thread or socket of its own: events come through its inbox, and I/O leaves through its environment.
// That is why the simulator can run this very code.
//
// The host's state belongs to its parts, which are listed below. A part calls only the parts before it in that list,
// and never the host. The host decides in which order they act, and offers them to the rest of the node.
import Base
package import FileIO
package import Raft
package import SegmentedLog
import Synchronization

/// Runs the Raft groups of one node. Confined to one thread; other threads talk to it through ``inbox``.
package final class ClusterHost: HostPart {
    /// A host's timeouts and limits. Times are in nanoseconds.
    package struct Settings: Sendable {
        /// Length of one Raft tick.
        package var tickInterval: UInt64 = 10_000_000
        /// How long a client's request may stay unanswered, in nanoseconds. Then it fails as unavailable, or as unknown
        /// if it may be in the log. This also bounds a stale read that waits for entries to be applied.
        ///
        /// It must stay below the 5 s after which redis-py and go-redis send a command again.
        package var requestTimeout: UInt64 = 4_000_000_000
        /// The maximum number of proposals that wait for a leader. One more is refused as unavailable.
        package var parkedMax = 16_384
        /// How long one operation on the log's disk may take before this node resigns its leaderships.
        package var storageStallLimit = AdjustableLimit(500_000_000)
        /// How long the store's maintenance may block writers without progress before this node reports itself
        /// unhealthy and resigns its leaderships.
        package var maintenanceStallLimit: UInt64 = 5_000_000_000
        /// The settings of every group's Raft core; times are in ticks.
        package var raft = RaftCore.Settings()
        /// How snapshots are made and sent.
        package var snapshots = SnapshotSettings()
        /// How far this node lets the cluster's feature level rise.
        package var featureLevel = FeatureLevel.supported
        /// The node's Unix time, which the host compares with that of its peers; with nil it compares none.
        package var clock: AgreedClock?
        /// Creates the default settings.
        package init() { raft.quiesceTicks = 100 }
    }

    /// The queue through which other threads reach the host.
    package let inbox: HostInbox
    /// This node.
    package let member: Member
    /// The cluster's members. Any thread may read them.
    package let members: MembershipTable
    /// The reason why the node's storage can no longer be trusted. Once it is set, the process must stop (fsync is
    /// never retried).
    package private(set) var failure: String?
    /// Called on the host's thread with each desired membership that knows this node, including replayed ones.
    package var membershipObserver: (ClusterMembership) -> Void = { _ in }
    /// Called once when this node has been removed and should stop.
    package var departed: () -> Void = {}
    let observer: @Sendable (GroupID, GroupStatus) -> Void
    private var seed: UInt64

    let context: HostContext
    // Copies of the context's references. Every turn uses them, and a call through the context would retain them.
    let schedule: GroupSchedule
    let outbox: Outbox
    let windows: SendWindows
    let copyPace: CopyPace
    let environment: any HostEnvironment
    /// The events and the storage requests of the running turn. Empty between turns, which reuse their space.
    var events: HostInbox.Events = HostInbox.Events()
    var storageRequests: [StorageRequest] = []

    let ticks: TickClock
    let groups: GroupTable
    let liveness: Liveness
    let disks: DiskPressure
    let fence: FeatureFence
    let router: ProposalRouter
    let leaderships: Leaderships
    let announcements: Announcements
    let handover: Handover
    let scrubber: Scrubber
    let reconciler: MembershipReconciler
    let gauges: HostGauges
    let sweeper: MemorySweeper
    let diagnosis: Diagnosis
    let witness: Witness
    let repairs: Repairs
    let recoveries: RecoveryWatch

    /// The snapshot counters, summed over all groups.
    package var snapshotCounters: SnapshotCounters { context.snapshotCounters }
    /// Where this node reports trouble.
    package var diagnostics: Diagnostics { context.diagnostics }

    /// Creates a host without groups.
    /// - Parameters:
    ///   - member: this node.
    ///   - members: the cluster's members, as this node last knew them.
    ///   - founders: the members that the controller's log starts from.
    ///   - settings: timeouts and limits.
    ///   - seed: seeds election timeouts and request numbers; must differ between starts of a node.
    ///   - inbox: the queue of events from other threads.
    ///   - environment: performs disk and network I/O.
    ///   - observer: called on the host's thread when a group's status changes.
    package init(
        member: Member, members: MembershipTable, founders: [Member], settings: Settings, seed: UInt64,
        inbox: HostInbox, environment: any HostEnvironment, observer: @escaping @Sendable (GroupID, GroupStatus) -> Void
    ) {
        self.member = member
        self.members = members
        self.seed = seed
        self.inbox = inbox
        self.observer = observer
        context = HostContext(
            member: member, members: members, founders: founders, settings: settings, environment: environment,
            inbox: inbox)
        (schedule, outbox, windows, self.environment) = (context.schedule, context.outbox, context.windows, environment)
        copyPace = context.copyPace
        ticks = TickClock(interval: settings.tickInterval)
        groups = GroupTable(context: context)
        liveness = Liveness(context: context, groups: groups)
        disks = DiskPressure(context: context, liveness: liveness)
        fence = FeatureFence(context: context)
        router = ProposalRouter(context: context, groups: groups, liveness: liveness, fence: fence, seed: seed)
        leaderships = Leaderships(context: context, groups: groups, liveness: liveness)
        announcements = Announcements(context: context, groups: groups, liveness: liveness, fence: fence)
        handover = Handover(
            context: context, groups: groups, liveness: liveness, leaderships: leaderships, router: router)
        scrubber = Scrubber(context: context, groups: groups)
        reconciler = MembershipReconciler(
            context: context, groups: groups, liveness: liveness, leaderships: leaderships, router: router,
            scrubber: scrubber)
        gauges = HostGauges(context: context, groups: groups, liveness: liveness, router: router)
        sweeper = MemorySweeper(context: context, groups: groups)
        diagnosis = Diagnosis(context: context, groups: groups, scrubber: scrubber)
        witness = Witness(context: context, groups: groups, liveness: liveness, scrubber: scrubber)
        repairs = Repairs(
            context: context, groups: groups, leaderships: leaderships, fence: fence, scrubber: scrubber,
            witness: witness)
        recoveries = RecoveryWatch(context: context, groups: groups, liveness: liveness)
    }

    deinit {
        // Break the reference cycle: group, context, schedule or window, group.
        schedule.removeAll()
        windows.removeAll()
        copyPace.removeAll()
    }

    /// Installs the callbacks of the component that opens the groups' files. All run on the host's thread.
    /// - Parameters:
    ///   - nameOfGroup: returns a group's display name.
    ///   - reopen: returns a closure that reopens a failed group, or nil to leave it out of service until a restart. If
    ///     `damage` is set, a peer has granted that the replica gives up its files and is rebuilt.
    ///   - outageObserver: called when a group goes out of service on this node, and with nil when it is back.
    ///   - leaderObserver: called with what a leader announces, also if it is this node, or this node has no replica.
    ///   - targetsReached: called with the groups led here that have reached their targets, until the targets list no
    ///     leaving nodes.
    package func connect(
        nameOfGroup: @escaping (GroupID) -> String,
        reopen: @escaping (GroupID, _ damage: String?) -> (@Sendable () -> Void)?,
        outageObserver: @escaping (GroupID, GroupOutage?) -> Void,
        leaderObserver: @escaping (LedGroup, _ leader: NodeID) -> Void,
        targetsReached: @escaping ([ReachedTarget]) -> Void
    ) {
        context.callbacks.nameOfGroup = nameOfGroup
        context.callbacks.reopen = reopen
        context.callbacks.outageObserver = outageObserver
        context.callbacks.leaderObserver = leaderObserver
        context.callbacks.targetsReached = targetsReached
    }

    /// Calls `observer` with each peer that is lost from now on, and with each that ends its silence.
    package func observeLosses(_ observer: @escaping (NodeID, _ isLost: Bool) -> Void) {
        context.callbacks.lossObserver = observer
    }

    /// Calls `observer` for each message of Raft whose group does not run here.
    package func observeCalls(_ observer: @escaping (GroupID) -> Void) { context.callbacks.callObserver = observer }

    /// Sets the text that tells the operator how to continue without a replica's damaged files.
    package func nameRemedies(by remedy: @escaping (_ replica: String, Remedy) -> String) {
        context.callbacks.remedy = remedy
    }

    /// Sets the source of closures that reopen a group with an empty store, if its log is whole from entry 1 on.
    package func replayStores(by replay: @escaping (GroupID, _ damage: String) -> (@Sendable () -> Void)?) {
        context.callbacks.replay = replay
    }

    /// Sets the closure that repairs the files which belong to no group. It returns the paths that it has repaired.
    /// Each pass of the scrub calls it, on a thread that may block.
    package func mendNodeFiles(by mend: @escaping @Sendable () throws -> [String]) {
        context.callbacks.mendNodeFiles = mend
    }

    /// Sets where the host finds the leader of any group, also of one without a replica here.
    package func lookUpLeaders(by lookup: @escaping (GroupID) -> NodeID?) { context.callbacks.leaderOf = lookup }

    /// Calls `body` on the host's thread after a delay. Call it on the host's thread.
    package func after(_ nanoseconds: UInt64, _ body: @escaping () -> Void) { context.after(nanoseconds, body) }

    // MARK: groups

    /// Starts a group over an opened log. Opening blocks, so the caller does it before, on a thread that may.
    package func addGroup(
        _ id: GroupID, log: SegmentedLog, hardStateFile: HardStateFile, hardState: HardState,
        history: MembershipHistory, machine: any StateMachine, durability: WriteDurability
    ) {
        guard groups[id] == nil else { return }
        seed = seed &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        let group = Group(
            log: LogPipeline(
                group: id, file: log, hardStateFile: hardStateFile, durability: durability, memory: inbox.memory,
                received: inbox.received),
            hardState: hardState, history: history, machine: machine, context: context, seed: seed)
        group.setPace(liveness.pace(of: id))
        groups.add(group, isSealed: hardStateFile.isSettled && log.isEndMarked)
        if group.core.isRecovering { recoveries.watch(group) }
    }

    /// Tells a replica that is rebuilt where its lost log ended, so that it can vote. Call it right after adding it.
    package func noteLostEnd(_ end: SnapshotPoint, of id: GroupID) { groups[id]?.noteLostEnd(end) }

    /// The last entry that a running replica has had, also in a log that it has lost; nil if that is unknown.
    package func logEnd(of id: GroupID) -> SnapshotPoint? { groups[id]?.core.lastEverHeld }

    /// Whether the group runs here.
    package func hasGroup(_ id: GroupID) -> Bool { groups[id] != nil }

    /// Tells the trimmer that a log's newest segment was closed and may now be deleted. Call it on the host's thread.
    package func noteSegmentClosed(of id: GroupID) { groups[id]?.snapshots?.wake() }

    /// The log of a group on this node.
    package func log(of id: GroupID) -> SegmentedLog? { groups[id]?.log.file }

    /// The files of a group's state; nil when the group is not on this node, or has none.
    package func snapshotStore(of id: GroupID) -> (any SnapshotStore)? { groups[id]?.machine.snapshotStore }

    /// Sets how durable a group's new entries must be before this node acknowledges them. Call it on the host's thread.
    package func setDurability(_ durability: WriteDurability, of id: GroupID) {
        groups[id]?.log.durability = durability
    }

    /// Runs `body` on the host's thread as soon as the group has applied `index`; nil waits for no entry. `body`
    /// receives the applied index, which may be past `index`, or an error such as a timeout.
    package func atApplied(
        _ index: LogIndex?, of id: GroupID, _ body: @escaping @Sendable (Result<LogIndex, RequestError>) -> Void
    ) {
        guard let group = groups[id] else { return body(.failure(.unavailable("the group is not on this node"))) }
        group.applier.whenApplied(index ?? 0, in: group, deadline: now + settings.requestTimeout, body)
    }

    /// Retries the parked proposals. From now on they go on only while the rights are current and unchanged.
    package func resumeParked(under rights: any UserRights) { router.parked.resume(under: rights) }

    // MARK: members

    /// The member behind a Raft id.
    package func member(_ id: NodeID?) -> Member? { context.member(id) }

    /// The members in recent contact with this node, including itself. Read it on the host's thread.
    package var heardMembers: Set<NodeID> { Set(liveness.peers.alive + [member.id]) }

    /// Members whose disks are nearly full, as far as this node knows.
    package var membersLackingRoom: Set<NodeID> { disks.membersLackingRoom }

    /// The leader, term and configuration of each group, as this node sees them.
    package var groupMemberships: [(group: GroupID, leader: NodeID?, term: Term, configuration: Configuration)] {
        groups.all.map { ($0.id, $0.core.leader, $0.core.term, $0.core.configuration) }
    }

    /// Adopts a new desired membership from the controller's log. Called on the host's thread, in log order.
    package func declare(_ declared: ClusterMembership) {
        let isRemoved = reconciler.declare(declared)
        // A joining node replays memberships from before it was added. It must not conclude that it is no member.
        let knowsThisNode = declared.member(member.id) != nil || declared.removed.contains { $0.id == member.id }
        if knowsThisNode {
            context.adopt(declared)
            membershipObserver(declared)
        }
        if isRemoved { handOver(patience: DesiredMembership.departureTime) { _ in } }
    }

    /// Sets the desired members of a local group; nil means every member of the cluster. Call it on the host's thread.
    package func assign(_ target: GroupTarget?, to id: GroupID) {
        groups[id]?.assign(target)
        reconciler.noteChange()
    }

    /// The bytes a second at which this node copies to new replicas, and at which it receives such copies.
    package var copyRate: UInt64 { copyPace.bytesPerSecond }

    /// Adopts the ``copyRate`` from the controller's log; nil is the default. Call it on the host's thread.
    package func adoptCopyRate(_ rate: UInt64?) { copyPace.setRate(rate) }

    /// Adopts the number of the cluster's partitions from the controller's log. Call it on the host's thread.
    package func adoptPartitionCount(_ count: Int) { liveness.note(partitionCount: count) }

    /// Records the feature level that a member announced in a handshake. Call it on the host's thread.
    package func noteSupport(of node: NodeID, level: UInt32) { fence.note(level, of: node) }

    /// Adopts a feature level from the controller's log. Called on the host's thread, in log order.
    package func adoptFeatureLevel(_ level: UInt32) {
        guard level > inbox.featureLevel.load(ordering: .relaxed) else { return }
        inbox.featureLevel.store(level, ordering: .relaxed)
        diagnostics.report(.featureLevelRaised, "the cluster has feature level \(level)")
        router.parked.retry()
    }

    /// The feature level that each member announced. Omits members without contact since startup.
    package var supportedLevels: [NodeID: UInt32] { fence.supported }

    // MARK: leaders

    /// Starts the first election of a newly opened partition.
    ///
    /// The preferred leader campaigns at once, and members in contact with it wait. An existing leader is not deposed.
    /// Call it on the host's thread.
    package func beginElection(of id: GroupID) { leaderships.beginElection(of: id) }

    /// Transfers leadership of one group, or of all if `id` is nil, to `target`. Remote leaders receive a request.
    /// - Returns: the number of transfers started or requested. Groups that `target` already leads don't count.
    package func requestTransfer(of id: GroupID?, to target: NodeID) -> Int {
        leaderships.requestTransfer(of: id, to: target)
    }

    /// Requests such transfers for groups that have a replica on `target`, but none on this node.
    package func requestTransfers(ofRemote ids: [GroupID], to target: NodeID) -> Int {
        leaderships.requestTransfers(ofRemote: ids, to: target)
    }

    /// Transfers this node's leaderships to other voters, a few at a time. Call it on the host's thread.
    /// - Parameters:
    ///   - patience: nanoseconds without progress before giving up. The total limit is ten times as long.
    ///   - finished: called at most once: with true when all groups with other voters are handed over and no entry
    ///     proposed here awaits its answer, with false on giving up. Not called if the host stops meanwhile.
    ///     Before that, peers get up to `patience` to learn of the new leaders.
    package func handOver(patience: UInt64, finished: @escaping @Sendable (_ complete: Bool) -> Void) {
        guard failure == nil else { return finished(false) }
        handover.begin(patience: patience, within: Handover.timeoutFactor * patience, finished: finished)
    }

    // MARK: stopping

    /// Seals every running group's unsealed log, unless storage has failed. Call it at shutdown, after the last append.
    package func sealLogs() { if failure == nil { groups.sealLogs() } }

    /// Stops accepting requests and fails the waiting ones. The log keeps every acknowledged entry.
    package func close() {
        let reason = "the node is shutting down"
        inbox.close()
        router.close(because: reason)
        for group in groups.all { group.failRequests(.unavailable(reason), unknown: reason) }
    }

    /// Stops the node for good: its storage can no longer be trusted.
    package func stop(because reason: String) {
        guard failure == nil else { return }
        failure = reason
        close()
    }
}

/// The calls from a host's parts to the rest of the node. The methods of ``ClusterHost`` that set them describe them.
final class HostCallbacks {
    fileprivate(set) var nameOfGroup: (GroupID) -> String = { $0.description }
    fileprivate(set) var reopen: (GroupID, _ damage: String?) -> (@Sendable () -> Void)? = { _, _ in nil }
    fileprivate(set) var outageObserver: (GroupID, GroupOutage?) -> Void = { _, _ in }
    fileprivate(set) var leaderObserver: (LedGroup, _ leader: NodeID) -> Void = { _, _ in }
    fileprivate(set) var targetsReached: ([ReachedTarget]) -> Void = { _ in }
    fileprivate(set) var lossObserver: (NodeID, _ isLost: Bool) -> Void = { _, _ in }
    fileprivate(set) var callObserver: (GroupID) -> Void = { _ in }
    fileprivate(set) var leaderOf: (GroupID) -> NodeID? = { _ in nil }
    fileprivate(set) var mendNodeFiles: @Sendable () throws -> [String] = { [] }
    fileprivate(set) var replay: (GroupID, _ damage: String) -> (@Sendable () -> Void)? = { _, _ in nil }
    fileprivate(set) var remedy: (_ replica: String, Remedy) -> String = { _, _ in "restore it from a backup" }
}
