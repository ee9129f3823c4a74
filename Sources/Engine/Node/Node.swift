// A whole node without its sockets and threads: one host, the controller, the key-value group, a group for every
// partition, and the services on top. The Server gives it real disks, clocks and peers; the simulator virtual ones. It
// opens files when it is opened and when a topic is created, always off the host's thread, and does no other I/O
// itself.
public import Broker
public import Cluster
public import FileIO
public import GroupService
public import KeyValue
import Raft
public import SegmentedLog
public import Storage

/// One member of a formed cluster.
///
/// Folders below `directory`: `node/controller`, `node/keyvalue/{log,lsm,hashlog}`, `node/raft/*.state`, and
/// `<topic>-<partition>`.
public final class Node {
    public struct Options: Sendable {
        /// The data folder.
        public var directory: String
        public var settings = ClusterHost.Settings()
        /// How far a log write gets before it counts (DESIGN: quorum + fsync by default).
        public var durability = WriteDurability.power
        public var log = SegmentedLog.Options()
        /// Which engine keeps the keys; another engine starts from an empty folder and replays the log.
        public var engine = StorageEngineKind.lsm
        public var storage = StoreOptions()
        /// Partitions that this node may hold; nil: as many as there are. Each keeps
        /// ``GroupBudget/descriptorsPerGroup`` descriptors open.
        public var partitionsMax: Int?
        /// Where this node stands, for the placement of replicas; nil: nowhere in particular.
        public var rack: String?
        /// Bounds of client sessions; the same on every node of a cluster.
        public var sessions = SessionLimits()
        /// The folder was run before by a version that keeps a ``GroupRegistry``: then it must be there.
        public var expectsRegistry = false
        /// Differs between starts; the simulator makes it from its own seed.
        public var seed: UInt64
        public init(directory: String, seed: UInt64) {
            self.directory = directory
            self.seed = seed
        }
    }

    public let host: ClusterHost
    public let keyValue: ReplicatedKeyValue
    public let broker: ReplicatedBroker
    public let consumerGroups: ReplicatedGroups
    public let administration: ReplicatedAdministration
    /// The users and roles of the cluster.
    public let access: ReplicatedAccess
    /// Nil while the key-value group is out of service because its files can't be opened.
    public let store: (any KeyValueStore)?
    public let topics: TopicTable
    public let statuses: StatusTable
    let controller: ControllerView

    /// Opens every log and store of the node and recovers them. Blocks.
    ///
    /// - Parameter opening: where partitions are opened, apart from requests; nil: where these run.
    public init(
        cluster: FormedCluster, member: Member, options: Options, fileSystem: any FileSystem, inbox: HostInbox,
        environment: any HostEnvironment, blocking: any BlockingExecutor,
        opening: (any BlockingExecutor)? = nil, clock: @escaping @Sendable () -> UInt64
    ) throws(NodeError) {
        let opening = opening ?? blocking
        let budget = GroupBudget(groupsMax: options.partitionsMax)
        let statuses = StatusTable()
        let topics = TopicTable()
        let host = ClusterHost(
            member: member, members: MembershipTable(cluster.membership, own: member), founders: cluster.founders,
            settings: options.settings, seed: options.seed, inbox: inbox, environment: environment
        ) { group, status in
            statuses.set(status, of: group)
        }
        try GroupOpener.prepare(options.directory, fileSystem)
        let registry = try GroupRegistry.open(
            directory: options.directory, mustExist: options.expectsRegistry, fileSystem: fileSystem)
        let opener = GroupOpener(
            clusterID: cluster.id, options: options, fileSystem: fileSystem, registry: registry, members: host.members,
            diagnostics: inbox.diagnostics, budget: budget, clock: clock)
        let founding = ClusterMembership(founders: cluster.founders).initial
        try opener.finishRemovals()
        let consumerGroups = ReplicatedGroups(
            inbox: inbox, statuses: statuses,
            directory: GroupTopics(
                node: member.id, inbox: inbox, topics: topics, statuses: statuses, members: host.members),
            blocking: blocking, clock: clock)
        self.consumerGroups = consumerGroups
        let keeper = PartitionKeeper(
            node: member.id, opener: opener, topics: topics, statuses: statuses, inbox: inbox, blocking: opening,
            reading: blocking, consumerGroups: consumerGroups)
        let opened = try opener.openController(initial: founding, founders: cluster.founders)
        let controller = Self.controller(opened, topics, options, inbox, on: host, keeper)
        host.connect { id in
            topics.partition(id).map { "\($0.topic)-\($0.number)" } ?? id.description
        } reopen: { id, damage in
            keeper.reopening(id, damage: damage)
        } outageObserver: { group, outage in
            statuses.set(outage, of: group)
            // Whoever waits for more records of it must not wait for a partition that has ended.
            if outage != nil { topics.partition(group)?.expire(now: .max) }
        } leaderObserver: { group, term, leader in
            statuses.note(leader: leader, of: group, term: term)
        } targetsReached: { groups in
            let command = ControllerCommand.topics(.reached(groups))
            inbox.post(.propose(.controller, Proposal(command)))
        }
        opened.group.start(.controller, on: host, machine: controller, durability: options.durability)
        store = try opener.startKeyValue(on: host, initial: founding, clock: clock)
        try registry.note(["controller", "keyvalue"])
        access = ReplicatedAccess(inbox: inbox, controller: opened.view)
        Self.confirm(keeper, access, through: inbox)
        RackReport(rack: options.rack, node: member.id, controller: opened.view, inbox: inbox).check()
        self.host = host
        self.topics = topics
        self.statuses = statuses
        self.controller = opened.view
        keyValue = ReplicatedKeyValue(inbox: inbox, store: store, blocking: blocking)
        broker = ReplicatedBroker(
            inbox: inbox, topics: topics, controller: opened.view, statuses: statuses, clusterID: cluster.id,
            members: host.members, member: member,
            disk: DiskWatermark(
                directory: options.directory, fileSystem: fileSystem, blocking: blocking, inbox: inbox),
            blocking: blocking, clock: clock)
        administration = ReplicatedAdministration(
            inbox: inbox, statuses: statuses, members: host.members, clusterID: cluster.id)
    }

    /// The controller's machine, which tells host and keeper what changes.
    private static func controller(
        _ opened: GroupOpener.OpenedController, _ topics: TopicTable, _ options: Options, _ inbox: HostInbox,
        on host: ClusterHost, _ keeper: PartitionKeeper
    ) -> ControllerMachine {
        let machine = ControllerMachine(
            view: opened.view, topics: topics, partitionsMax: options.partitionsMax,
            diagnostics: inbox.diagnostics, snapshots: opened.snapshots,
            observer: ControllerObserver(
                declared: { [unowned host] in host.declare($0) },
                raised: { [unowned host] in host.adoptFeatureLevel($0) },
                replaced: { keeper.findLeftovers(beside: $0) },
                changed: { [unowned host] in keeper.take($0, on: host) }))
        if machine.appliedAtStart > 0 {
            // Only the host's thread uses the machine once the host runs, and this comes before anything is applied.
            nonisolated(unsafe) let machine = machine
            inbox.post(.run { _ in machine.announce() }, lane: .control)
        }
        return machine
    }

    /// Between two tries to learn what the controller has committed, in nanoseconds.
    private static let confirmationInterval: UInt64 = 500_000_000

    /// Tells keeper and access once this node has applied what the controller had committed when it started.
    private static func confirm(_ keeper: PartitionKeeper, _ access: ReplicatedAccess, through inbox: HostInbox) {
        let read = ReadRequest { result in
            if case .success = result { access.confirm() }
            inbox.post(
                .run { host in
                    if case .success = result { return keeper.confirm(on: host) }
                    host.after(confirmationInterval) { confirm(keeper, access, through: inbox) }
                }, lane: .control)
        }
        inbox.post(.read(.controller, read))
    }
}

extension Proposal {
    /// A command of this node itself, which makes it again if it is lost.
    fileprivate init(_ command: ControllerCommand) {
        self.init(payload: command.encoded, requiredLevel: command.requiredLevel) { _ in }
    }
}

/// Why a node could not be opened.
public enum NodeError: Error, Sendable, CustomStringConvertible {
    case files(FileIOError)
    case log(SegmentedLogError)
    case storage(StorageError)
    /// A received snapshot could not be put in place.
    case snapshot(SnapshotFailure)
    /// What a crash left can't be brought in order.
    case inconsistent(String)
    /// Files of a replica are gone, cut, replaced or altered, and it is not opened: `why` says what contradicts what,
    /// and the remedy.
    case refused(replica: String, why: String)

    /// Whose trouble it is when a group's files can't be opened.
    var openingScope: FailureScope {
        switch self {
        case .files(let error): FailureScope(opening: error)
        case .log(let error): FailureScope(opening: error)
        case .storage(.io(let error)): FailureScope(opening: error)
        case .storage, .snapshot, .inconsistent, .refused: .group(passes: false)
        }
    }

    public var description: String {
        switch self {
        case .files(let error): error.description
        case .log(let error): "\(error)"
        case .storage(let error): "\(error)"
        case .snapshot(let failure): failure.description
        case .inconsistent(let why): why
        case .refused(let replica, let why): "\(replica) is refused: \(why)"
        }
    }
}
