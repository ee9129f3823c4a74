// One node's Raft groups, run by one thread: `poll(now:)` is a turn. A turn looks at control traffic and timers first,
// then at bulk traffic and clients, then submits the groups' log writes and sends the batched messages, then applies a
// bounded amount of what is committed. Nothing here blocks, has a clock of its own, or knows a socket; the simulator
// runs this very code.
public import FileIO
public import Raft
public import SegmentedLog
import Synchronization

/// Runs the Raft groups of one node. Confined to one thread; other threads talk to it through ``inbox``.
public final class ClusterHost {
    /// Tuning of a host. Times in nanoseconds.
    public struct Settings: Sendable {
        /// Length of one Raft tick.
        public var tickInterval: UInt64 = 10_000_000
        /// How long a client's request may stay unanswered.
        public var requestTimeout: UInt64 = 5_000_000_000
        /// The maximum number of proposals that wait for a leader.
        public var parkedMax = 16_384
        /// Bytes of the proposals that may wait for a leader.
        public var parkedBytesMax = 64 * 1024 * 1024
        /// How long one operation on the log's disk may take before this node resigns its leaderships.
        public var storageStallLimit = AdjustableLimit(500_000_000)
        /// How long the store's maintenance may block writers without progress before this node reports itself
        /// unhealthy and resigns its leaderships.
        public var maintenanceStallLimit: UInt64 = 5_000_000_000
        /// The settings of every group's Raft core; times are in ticks.
        public var raft = RaftCore.Settings()
        /// How snapshots are made and sent.
        public var snapshots = SnapshotSettings()
        /// How far this node lets the cluster's feature level rise.
        public var featureLevel = FeatureLevel.supported
        /// Creates the default settings.
        public init() { raft.quiesceTicks = 100 }
    }

    /// The queue through which other threads reach the host.
    public let inbox: HostInbox
    /// This node.
    public let member: Member
    /// The cluster's members. Any thread may read them.
    public let members: MembershipTable
    /// The reason why the node's storage can no longer be trusted. Once it is set, the process must stop (fsync is
    /// never retried).
    ///
    /// Exclusivity checks are off here and for three numbers below. Every turn reads them several times, and they are
    /// only read or assigned whole, so accesses can't overlap.
    @exclusivity(unchecked) public private(set) var failure: String?
    /// Called on the host's thread with each desired membership that knows this node, including replayed ones.
    public var membershipObserver: (ClusterMembership) -> Void = { _ in }
    /// Called on the host's thread when a peer falls silent or its connection ends.
    var lossObserver: (NodeID) -> Void = { _ in }
    var leaderOf: (GroupID) -> NodeID? = { _ in nil }
    /// Since when this node knows no leader of the controller.
    var controllerMissingSince: UInt64?
    // See ``connect(nameOfGroup:reopen:outageObserver:leaderObserver:targetsReached:)``.
    var outageObserver: (GroupID, GroupOutage?) -> Void = { _, _ in }
    var reopen: (GroupID, _ damage: String?) -> (@Sendable () -> Void)? = { _, _ in nil }
    var nameOfGroup: (GroupID) -> String = { $0.description }
    private(set) var leaderObserver: (GroupID, Term, NodeID) -> Void = { _, _, _ in }
    private(set) var targetsReached: ([ReachedTarget]) -> Void = { _ in }
    /// Called once when this node has been removed and should stop.
    public var departed: () -> Void = {}

    let context: HostContext
    private(set) var groups: [Group] = []
    /// The groups whose state machines have a snapshot store.
    private(set) var groupsWithSnapshots: [Group] = []
    private var groupByID: [GroupID: Group] = [:]
    /// Groups that were taken out since the start.
    @exclusivity(unchecked) private(set) var groupsRemoved = 0
    private var seed: UInt64
    let observer: @Sendable (GroupID, GroupStatus) -> Void

    @exclusivity(unchecked) var nextTick: UInt64 = 0
    var nextLeaderships: UInt64 = 0
    @exclusivity(unchecked) var ticksToHeartbeat = 0
    var peers = PeerWatch()
    var replication = ReplicationWatch()
    var roundTrips: RoundTrips
    var stalls = StallWatch()
    var handover: Handover?
    var membership: MembershipReconciler
    var featureLevels = FeatureLevels()
    var outages = OutageTable()
    var leaving = LeavingGroups()
    var delayed = DelayedCalls()
    var parked = ParkedProposals()
    /// The version of the users when the oldest proposal was parked; nil until a user has made a request.
    var parkedUnder: (rights: any UserRights, version: UInt64)?
    var forwarded: ForwardedProposals
    /// Groups whose entries found no room here.
    var refusedAppends: [GroupID: RefusedAppend] = [:]
    /// Groups whose logs lack a final sync marker.
    var unsealed: [Group] = []

    var settings: Settings { context.settings }
    var environment: any HostEnvironment { context.environment }
    var outbox: Outbox { context.outbox }
    var schedule: GroupSchedule { context.schedule }
    var now: UInt64 { context.now }
    /// The snapshot counters, summed over all groups.
    public var snapshotCounters: SnapshotCounters { context.snapshotCounters }
    /// Where this node reports trouble.
    public var diagnostics: Diagnostics { context.diagnostics }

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
    public init(
        member: Member, members: MembershipTable, founders: [Member], settings: Settings, seed: UInt64,
        inbox: HostInbox,
        environment: any HostEnvironment, observer: @escaping @Sendable (GroupID, GroupStatus) -> Void
    ) {
        self.member = member
        self.members = members
        self.seed = seed
        self.inbox = inbox
        self.observer = observer
        context = HostContext(member: member, settings: settings, environment: environment, inbox: inbox)
        membership = MembershipReconciler(founders: founders)
        roundTrips = RoundTrips(settings.raft)
        forwarded = ForwardedProposals(seed: seed &* 0x9e37_79b9_7f4a_7c15)
        featureLevels.note(settings.featureLevel, of: member.id)
        publishPace()
    }

    deinit {
        // Break the reference cycle: group, context, schedule, group.
        schedule.removeAll()
    }

    // MARK: groups

    /// Installs the callbacks of the component that opens the groups' files. All run on the host's thread.
    /// - Parameters:
    ///   - nameOfGroup: returns a group's display name.
    ///   - reopen: returns a closure that reopens a failed group, or nil to leave it out of service until a restart. If
    ///     `damage` is set, the log has damage that opening would not detect, and the replica is rebuilt from its
    ///     peers.
    ///   - outageObserver: called when a group goes out of service on this node, and with nil when it is back.
    ///   - leaderObserver: called when a peer announces that it leads a group, even one without a replica here.
    ///   - targetsReached: called with the groups led here that have reached their targets, until the targets list no
    ///     leaving nodes.
    public func connect(
        nameOfGroup: @escaping (GroupID) -> String,
        reopen: @escaping (GroupID, _ damage: String?) -> (@Sendable () -> Void)?,
        outageObserver: @escaping (GroupID, GroupOutage?) -> Void,
        leaderObserver: @escaping (GroupID, Term, NodeID) -> Void,
        targetsReached: @escaping ([ReachedTarget]) -> Void
    ) {
        self.nameOfGroup = nameOfGroup
        self.reopen = reopen
        self.outageObserver = outageObserver
        self.leaderObserver = leaderObserver
        self.targetsReached = targetsReached
    }

    /// Starts a group over an opened log. Opening blocks, so the caller does it before, on a thread that may.
    public func addGroup(
        _ id: GroupID, log: SegmentedLog, hardStateFile: HardStateFile, hardState: HardState,
        history: MembershipHistory, machine: any StateMachine, durability: WriteDurability
    ) {
        guard groupByID[id] == nil else { return }
        seed = seed &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        let group = Group(
            log: LogPipeline(group: id, file: log, hardStateFile: hardStateFile, durability: durability),
            hardState: hardState, history: history, machine: machine, context: context, seed: seed)
        group.setPace(roundTrips.pace)
        schedule.touch(group)
        groups.append(group)
        groups.sort { $0.id < $1.id }
        groupByID[id] = group
        if group.snapshots != nil { groupsWithSnapshots.append(group) }
        schedule.setGroupCount(groups.count, within: inbox.memory)
        if !hardStateFile.isSettled || !log.isEndMarked { noteUnsealed(group) }
        endOutage(of: id)
    }

    /// The group gets no turn, tick or message any more.
    func remove(_ group: Group) {
        groupsRemoved += 1
        groups.removeAll { $0 === group }
        groupsWithSnapshots.removeAll { $0 === group }
        unsealed.removeAll { $0 === group }
        groupByID[group.id] = nil
        schedule.setGroupCount(groups.count, within: inbox.memory)
        schedule.remove(group)
    }

    /// The group is one of this host's; it may have been taken out while a turn goes on.
    func isRunning(_ group: Group) -> Bool { groupByID[group.id] === group }

    /// Whether the group runs here.
    public func hasGroup(_ id: GroupID) -> Bool { groupByID[id] != nil }

    func group(_ id: GroupID) -> Group? { groupByID[id] }

    /// Tells the trimmer that a log's newest segment was closed and may now be deleted. Call it on the host's thread.
    public func noteSegmentClosed(of id: GroupID) { group(id)?.snapshots?.wake() }

    /// The log of a group on this node.
    public func log(of id: GroupID) -> SegmentedLog? { group(id)?.log.file }

    /// The files of a group's state; nil when the group is not on this node, or has none.
    public func snapshotStore(of id: GroupID) -> (any SnapshotStore)? { group(id)?.machine.snapshotStore }

    /// The member behind a Raft id.
    public func member(_ id: NodeID?) -> Member? {
        guard let id else { return nil }
        return members.current.member(id)?.member
    }

    // MARK: the end

    /// Stops accepting requests and fails the waiting ones. The log keeps every acknowledged entry.
    public func close() {
        inbox.close()
        let refusal = RequestError.unavailable("the node is shutting down")
        let unknown = "the node is shutting down"
        for id in parked.groups { parked.take(of: id).fail(refusal) }
        forwarded.drain { _ in true }.map(\.proposal).fail(.unknown(unknown))
        for answer in forwarded.drainHeld(where: { _ in true }) { answer.deliver() }
        forwarded.drainReturned().fail(refusal)
        for group in groups { group.failRequests(refusal, unknown: unknown) }
    }

    /// Stops the node for good: its storage can no longer be trusted.
    public func stop(because reason: String) {
        guard failure == nil else { return }
        failure = reason
        close()
    }
}
