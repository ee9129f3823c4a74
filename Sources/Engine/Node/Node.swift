// A whole node without its sockets and threads: one host, the controller, the key-value group, a group for every
// partition that it holds, and the services on top. The Server gives it real disks, clocks and peers; the simulator
// virtual ones. It opens and deletes the groups' files outside the host's turns.
import Base
package import Broker
package import Cluster
package import ConsumerGroups
package import FileIO
package import GroupService
package import KeyValue
import Raft
package import SegmentedLog
package import Storage

/// One member of a formed cluster.
///
/// Folders below `directory`: `node/controller`, `node/keyvalue/{log,lsm,hashlog}`, `node/raft/*.state`, and
/// `<topic>-<partition>`.
package final class Node {
    /// The configuration of a node.
    package struct Options: Sendable {
        /// The data folder.
        package var directory: String
        /// The settings of the host that runs the Raft groups.
        package var settings = ClusterHost.Settings()
        /// How durable a log write must be before this node acknowledges it; fsync by default. A topic's `flush`
        /// setting may lower it.
        package var durability = WriteDurability.power
        /// The default options of all logs.
        package var log = SegmentedLog.Options()
        /// Which engine keeps the keys. Another engine starts empty and replays the log; if the log was trimmed, it
        /// needs peers to rebuild from.
        package var engine = StorageEngineKind.lsm
        /// The options of the storage engines.
        package var storage = StoreOptions()
        /// The maximum number of partitions on this node; nil: no limit. Each keeps at least
        /// ``GroupBudget/descriptorsPerGroup`` descriptors open.
        package var partitionsMax: Int?
        /// This node's rack, if any, for replica placement.
        package var rack: String?
        /// Bounds of client sessions; the same on every node of a cluster.
        package var sessions = SessionLimits()
        /// Bounds of one entry of the keys; the same on every node of a cluster. Only simulations lower them.
        package var applyLimits = ApplyLimits()
        /// Whether the ``GroupRegistry`` must exist, because a version that keeps one has used this folder.
        package var expectsRegistry = false
        /// The host's random seed. It should differ between starts; the simulator derives it from its own seed.
        package var seed: UInt64
        /// Whether the cluster shall keep old revisions of keys while this node leads; nil leaves it as it is.
        package var history: Bool?
        /// The machine's Unix time in milliseconds. Only an ``AgreedClock`` reads it.
        package var wallClock: @Sendable () -> Int64 = WallClock.unixMilliseconds
        /// Where reads run that walk many keys, or that read records ahead; nil: with all other reads.
        package var scanning: (any BlockingExecutor)?
        /// Where changes are matched with watches; nil: with reads.
        package var watchMatching: WatchHub.Matching?
        /// With nil, each log syncs itself. Otherwise the node's owner closes ``Node/journal`` after the last write.
        package var journal: LogJournal.Options?
        /// Where the journal is made and checkpointed; nil: where partitions are opened.
        package var journaling: (any BlockingExecutor)?
        /// Where and how fast compacted partitions are cleaned.
        package var cleaning: LogCleaner.Options = LogCleaner.Options()
        /// `max.message.bytes` of the topics that don't set it.
        package var batchBytes: Int = BrokerLimits.batchBytesMax
        /// The `retention.ms` that a new topic gets unless it sets one; nil for no limit.
        package var topicRetentionMs: UInt64?
        package var coordinators: CoordinatorSettings = CoordinatorSettings()
        /// The disk's reserve when the node started.
        var reserveBytes: UInt64 = DiskSpace.reserveBytesMax
        func hostSettings(with clock: AgreedClock) -> ClusterHost.Settings {
            var settings = settings
            settings.clock = clock
            return settings
        }

        /// Creates the default options for a data folder.
        package init(directory: String, seed: UInt64) {
            self.directory = directory
            self.seed = seed
        }
    }

    /// The host that runs all Raft groups of this node.
    package let host: ClusterHost
    /// The key-value service.
    package let keyValue: ReplicatedKeyValue
    /// Ends keys and leases. Its owner must poll it. Nil if the key-value group's files could not be opened.
    package let keyMaintenance: KeyspaceKeeper?
    /// The log broker service.
    package let broker: ReplicatedBroker
    /// The consumer group service.
    package let consumerGroups: ReplicatedGroups
    /// The service for membership changes and leadership transfers.
    package let administration: ReplicatedAdministration
    /// The users and roles of the cluster.
    package let access: ReplicatedAccess
    /// The key-value group's store; nil if its files could not be opened.
    package let store: SwitchableStore?
    /// The cluster's topics and this node's open partitions.
    package let topics: TopicTable
    /// The latest status of each group, readable from any thread.
    package let statuses: StatusTable
    /// Makes small appends to many logs durable with one write.
    package let journal: LogJournal?
    /// Counts the memory of stores and groups. The node's owner must call ``MemoryCensus/take()`` regularly.
    package private(set) lazy var census: MemoryCensus = MemoryCensus(
        store: store, coordinators: consumerGroups, statuses: statuses, topics: topics, memory: host.inbox.memory)
    let controller: ControllerView
    let keeper: PartitionKeeper

    /// Opens and recovers the controller and the key-value group. Blocks.
    ///
    /// Partitions are opened once the host runs: on `opening`, apart from requests, or on `blocking` if that is nil.
    package init(
        cluster: FormedCluster, member: Member, options: Options, fileSystem: any FileSystem, inbox: HostInbox,
        environment: any HostEnvironment, blocking: any BlockingExecutor,
        opening: (any BlockingExecutor)? = nil, clock: @escaping @Sendable () -> UInt64
    ) throws(NodeError) {
        try GroupOpener.prepare(options.directory, fileSystem)
        let (options, opening) = (options.fitted(to: fileSystem, budget: inbox.diskBudget), opening ?? blocking)
        let (statuses, topics, budget) = (StatusTable(), TopicTable(), GroupBudget(groupsMax: options.partitionsMax))
        let time = AgreedClock(of: inbox, wall: options.wallClock, monotonic: clock)
        let host = ClusterHost(
            member: member, members: MembershipTable(cluster.membership, own: member), founders: cluster.founders,
            settings: options.hostSettings(with: time), seed: options.seed, inbox: inbox, environment: environment
        ) { group, status in
            statuses.set(status, of: group)
        }
        let registry = try Self.openRegistry(options, fileSystem, inbox.diagnostics)
        let replayed = ReplayedEnds()
        journal = try Self.openJournal(
            options, hasPeers: host.members.current.voters.count > 1, fileSystem, inbox, ends: replayed,
            on: options.journaling ?? opening)
        let opener = GroupOpener(
            clusterID: cluster.id, options: options, fileSystem: fileSystem, registry: registry, members: host.members,
            diagnostics: inbox.diagnostics, budget: budget, clock: clock, journal: journal, cleaning: topics.cleaning,
            memory: inbox.memory, replayed: replayed)
        try opener.finishRemovals()
        let routes = TransactionRoutes(
            directory: GroupTopics(
                node: member.id, inbox: inbox, topics: topics, statuses: statuses, members: host.members),
            wallClock: time.now)
        let consumerGroups = ReplicatedGroups(
            inbox: inbox, statuses: statuses, directory: routes.directory, participants: routes,
            settings: options.coordinators, blocking: blocking, clock: clock)
        let keeper = PartitionKeeper(
            node: member.id, opener: opener, topics: topics, statuses: statuses, inbox: inbox, blocking: opening,
            reading: blocking, consumerGroups: consumerGroups)
        let controller = ControllerKeeper(
            cluster: cluster, opener: opener, topics: topics, partitions: keeper, inbox: inbox, blocking: opening)
        // The key-value group is opened after the observers are in place.
        var keys: (service: ReplicatedKeyValue, keeper: KeyValueKeeper?)?
        Self.connect(host, topics, statuses, inbox, keeper) { keys?.keeper }
        host.nameRemedies { [options] in $1.words(for: $0, in: options.directory) }
        host.mendNodeFiles(by: registry.mend)
        try controller.start(on: host)
        let started = try opener.startKeyValue(
            on: host, initial: cluster.founding, blocking: blocking, opening: opening, clock: clock)
        let keyValue = started.service
        (self.keyValue, store, keys) = (keyValue, keyValue.store, started)
        keyMaintenance = keyValue.store.map { _ in
            KeyspaceKeeper(of: keyValue, statuses: statuses, history: options.history, clock: clock)
        }
        try registry.note(["controller", "keyvalue"])
        access = ReplicatedAccess(inbox: inbox, controller: controller.view)
        Self.confirm(keeper, access, through: inbox)
        RackReport(rack: options.rack, node: member.id, controller: controller.view, inbox: inbox).check()
        (self.host, self.keeper, self.topics) = (host, keeper, topics)
        (self.statuses, self.controller, self.consumerGroups) = (statuses, controller.view, consumerGroups)
        broker = ReplicatedBroker(
            inbox: inbox, topics: topics, controller: controller.view, statuses: statuses, clusterID: cluster.id,
            members: host.members, member: member,
            disk: DiskWatermark(directory: options.directory, fileSystem: fileSystem, blocking: blocking, inbox: inbox)
            {
                (keyValue.store?.memory.unwrittenBytes ?? 0) + consumerGroups.unwrittenBytes
            },
            blocking: blocking, readingAhead: options.scanning ?? blocking,
            cleaning: options.cleaning, coordinators: routes, defaultBatchBytes: options.batchBytes,
            defaultRetention: options.topicRetentionMs, wallClock: time, clock: clock)
        administration = ReplicatedAdministration(
            inbox: inbox, statuses: statuses, members: host.members, topics: topics, history: controller.moves,
            clusterID: cluster.id)
    }

    private static func openRegistry(_ options: Options, _ fileSystem: any FileSystem, _ diagnostics: Diagnostics)
        throws(NodeError) -> GroupRegistry
    {
        do throws(NodeError) {
            return try GroupRegistry.open(
                directory: options.directory, mustExist: options.expectsRegistry, fileSystem: fileSystem)
        } catch {
            if case .refused(let name, _) = error { diagnostics.note(Advice(replica: name, remedy: .rewriteRegistry)) }
            throw error
        }
    }

    /// Passes the host's news on to the tables and the keepers.
    private static func connect(
        _ host: ClusterHost, _ topics: TopicTable, _ statuses: StatusTable, _ inbox: HostInbox,
        _ keeper: PartitionKeeper, keys: @escaping () -> KeyValueKeeper?
    ) {
        func reopening(_ id: GroupID, _ repair: ReplicaRepair?) -> (@Sendable () -> Void)? {
            guard id == .keyValue else { return keeper.reopening(id, repair: repair) }
            guard let keys = keys() else { return nil }
            return { keys.open(repair: repair) }
        }
        host.replayStores { reopening($0, .replay(damage: $1)) }
        host.connect { id in
            topics.name(of: id)
        } reopen: { [unowned host] id, reason in
            let end = host.logEnd(of: id).map { LogFloor(index: $0.index, term: $0.term) }
            let term = statuses.status(of: id)?.term ?? 0
            return reopening(id, reason.map { .rebuild(ReplicaDamage(reason: $0, term: term, logEnd: end)) })
        } outageObserver: { group, outage in
            statuses.set(outage, of: group)
            // Wake the consumers that wait on a partition that is out of service.
            if outage != nil { topics.partition(group)?.endWaiting() }
            if group == .keyValue { keys()?.note(isOutOfService: outage != nil) }
        } leaderObserver: { [own = host.member.id] led, leader in
            statuses.note(led)
            if leader != own { statuses.note(leader: leader, of: led.group, term: led.term) }
        } targetsReached: { groups in
            let command = ControllerCommand.topics(.reached(groups))
            inbox.post(.propose(.controller, Proposal(command)))
        }
        host.observeCalls { [unowned host] in keeper.noteCall(of: $0, on: host) }
        host.observeLosses { statuses.note(isLost: $1, $0) }
        host.lookUpLeaders { statuses.leader(of: $0) }
    }

    /// Nanoseconds between attempts to catch up with the controller.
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

extension TopicTable {
    /// A group's name in messages and commands, such as `events-3`.
    fileprivate func name(of id: GroupID) -> String {
        if let partition = partition(id) { return "\(partition.topic)-\(partition.number)" }
        let number = record(TopicRecord.consumerGroups)?.partitions.firstIndex { $0.group == id }
        return number.map { "\(TopicRecord.consumerGroups)-\($0)" } ?? id.description
    }
}

extension Proposal {
    /// A proposal whose result is ignored. The node proposes it again if it is lost.
    fileprivate init(_ command: ControllerCommand) {
        self.init(payload: command.encoded, requiredLevel: command.requiredLevel) { _ in }
    }
}

/// Why a node could not be opened.
package enum NodeError: Error, Sendable, CustomStringConvertible {
    /// A file operation failed.
    case files(FileIOError)
    /// A log, or its hard state or membership file, could not be read or written.
    case log(SegmentedLogError)
    /// A store could not be opened or read.
    case storage(StorageError)
    /// A received snapshot could not be put in place.
    case snapshot(SnapshotFailure)
    /// The files are in a state that recovery can't resolve.
    case inconsistent(String)
    /// A replica stays closed, usually because its files are missing, truncated or altered. `why` gives the cause and
    /// the remedy.
    case refused(replica: String, why: String)
    /// A replica with peers stays closed until one of them has checked its own files. It is then rebuilt.
    case damaged(ReplicaDamage)

    var isRefusal: Bool { if case .refused = self { true } else { false } }

    /// Whether the device could not read a part of a file.
    var isBadSector: Bool {
        let cause: FileIOError? =
            switch self {
            case .files(let error), .storage(.io(let error)): error
            case .log(let error): error.cause
            default: nil
            }
        return cause?.operation == .read && cause?.reason == .device
    }

    /// Whether this failure to open a group affects only that group or the whole node.
    var openingScope: FailureScope {
        switch self {
        case .files(let error): FailureScope(opening: error)
        case .log(let error): FailureScope(opening: error)
        case .storage(.io(let error)): FailureScope(opening: error)
        case .storage, .snapshot, .inconsistent, .refused, .damaged: .group(passes: false)
        }
    }

    /// A message for the operator.
    package var description: String {
        switch self {
        case .files(let error): error.description
        case .log(let error): "\(error)"
        case .storage(let error): "\(error)"
        case .snapshot(let failure): failure.description
        case .inconsistent(let why): why
        case .refused(let replica, let why): "\(replica) is refused: \(why)"
        case .damaged(let damage): "\(damage.reason); its files are kept"
        }
    }
}
