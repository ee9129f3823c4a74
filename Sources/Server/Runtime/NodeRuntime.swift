// The threads of a running node: one that runs the host, log writers, a pool for reads, and one for the store's
// background work. It joins the engine, which never waits, to the disk, the clock and the peers, which do.
import AccessControl
import Base
import Broker
import Cluster
import Dispatch
import FileIO
import Foundation
import GroupService
import KeyValue
import Logging
import Raft
import ReplicatedStore
import Storage
import StrataNode
import Synchronization

/// Carries messages to other nodes; the two peer transports are its implementations.
protocol PeerTransport: AnyObject, Sendable {
    /// Must not block; may drop.
    func send(_ messages: PeerBatch, lane: PeerLane, to peer: NodeID)
    /// True while there is a connection on which what is sent now is expected to arrive.
    func canReach(_ peer: NodeID) -> Bool
}

final class NodeRuntime: Sendable {
    /// Log writers; groups are spread over them.
    static let storageThreads = 2
    static let readThreads = 2
    /// How often the store's background work is looked after, in nanoseconds: while entries are applied, and else.
    static let maintenanceInterval: UInt64 = 10_000_000
    static let idleMaintenanceInterval: UInt64 = 50_000_000
    /// How often consumers whose time to wait is over are looked for.
    static let waitersInterval: UInt64 = 40_000_000

    let inbox: HostInbox
    let blocking = BlockingPool(name: "strata-read", threads: NodeRuntime.readThreads)
    /// Entries read back for followers and for apply, apart from requests.
    private let fetching = BlockingPool(name: "strata-fetch", threads: 1)
    /// State machines that read or write files, or have much to apply.
    private let applying = BlockingPool(name: "strata-apply", threads: 1)
    /// Opening of partitions, and files of the node itself.
    let opening = BlockingPool(name: "strata-open", threads: 1)
    /// Hashes of whole stores and logs: one at a time, behind everything else.
    private let hashing = BlockingPool(name: "strata-hash", threads: 1, niceness: WorkerThread.bulkNiceness)
    private let stateHash = Mutex<NodeStateHash?>(nil)
    /// One thread: work around snapshots keeps its order, and never stands in front of a read or of the log.
    private let snapshotThread = BlockingPool(
        name: "strata-snapshot", threads: 1, niceness: WorkerThread.bulkNiceness)
    private let chunkThreads = BlockingPool(
        name: "strata-chunk", threads: SnapshotTask.independentMax, niceness: WorkerThread.bulkNiceness)
    private let wakeup: Wakeup
    private let storage: [StorageThread]
    private let stopping = Atomic<Bool>(false)
    private let maintenance = MaintenanceWatch()
    private let threads = Mutex<[WorkerThread]>([])
    private let logger: Logger
    private let metrics: NodeMetrics

    init(logger: Logger, metrics: NodeMetrics, fileSystem: any FileSystem) {
        let wakeup = Wakeup()
        let inbox = HostInbox(diagnostics: DiagnosticsLog(logger: logger).diagnostics) { wakeup.wake() }
        self.wakeup = wakeup
        self.inbox = inbox
        self.logger = logger
        self.metrics = metrics
        storage = (0..<Self.storageThreads).map { number in
            StorageThread(name: "strata-log-\(number)", inbox: inbox, batches: fileSystem.batchesGain) {
                metrics.logWrite(nanoseconds: $0, syncs: $1)
            }
        }
    }

    /// What other threads may use of a node that is running.
    struct Services: Sendable {
        var keyValue: any KeyValueService
        var broker: any BrokerService
        var topics: any TopicAdministration
        var consumerGroups: ReplicatedGroups
        var administration: any ClusterAdministration
        var access: any AccessService
        var status: NodeStatusReader
        var statuses: StatusTable
        var topicTable: TopicTable
        var stateHash: any StateHashService
        var backups: any BackupService
        /// Nil while the key-value group is out of service because its files can't be opened.
        var store: (any KeyValueStore)?
        var snapshots: SnapshotCounters
        /// Puts together what the node knows of its topics now.
        var brokerStatistics: @Sendable () -> BrokerStatistics
        var removals: RemovalCounters
        var disk: DiskWatermark
    }

    /// Opens a node on its own thread and runs it there until ``stop()``.
    /// - Parameters:
    ///   - declared: called on the host's thread whenever the controller's log declares other members.
    ///   - departed: called once, from the host's thread, when this node was removed and has handed everything over.
    ///   - failed: called once, from the host's thread, when the node's storage has failed.
    func start(
        cluster: FormedCluster, member: Member, options: Node.Options, transport: any PeerTransport,
        fileSystem: any FileSystem, declared: @escaping @Sendable (ClusterMembership) -> Void,
        departed: @escaping @Sendable () -> Void, failed: @escaping @Sendable (String) -> Void
    ) async throws -> Services {
        try await withCheckedThrowingContinuation { continuation in
            for thread in storage { thread.answer(over: transport) }
            let host = WorkerThread(name: "strata-host") { [self] in
                let environment = RuntimeEnvironment(
                    storage: storage, fetching: fetching, applying: applying, snapshotThread: snapshotThread,
                    chunkThreads: chunkThreads, inbox: inbox, transport: transport, maintenance: maintenance)
                do throws(NodeError) {
                    let node = try Node(
                        cluster: cluster, member: member, options: options, fileSystem: fileSystem, inbox: inbox,
                        environment: environment, blocking: blocking, opening: opening, clock: MonotonicClock.now)
                    node.host.membershipObserver = declared
                    node.host.departed = departed
                    let status = NodeStatusReader(node: node, cluster: cluster, member: member)
                    startMaintenance(of: node)
                    startWaking(waitersOf: node)
                    let hashes = NodeStateHash(
                        node: node, inbox: inbox, blocking: hashing, clock: MonotonicClock.now)
                    stateHash.withLock { $0 = hashes }
                    let (topics, statuses, members) = (node.topics, node.statuses, node.host.members)
                    continuation.resume(
                        returning: Services(
                            keyValue: node.keyValue, broker: node.broker, topics: node.broker,
                            consumerGroups: node.consumerGroups,
                            administration: node.administration, access: node.access,
                            status: status, statuses: node.statuses, topicTable: topics,
                            stateHash: hashes,
                            backups: NodeBackup(inbox: inbox, blocking: hashing),
                            store: node.store, snapshots: node.host.snapshotCounters,
                            brokerStatistics: {
                                BrokerStatistics(topics: topics, statuses: statuses, members: members)
                            }, removals: topics.removals, disk: node.broker.disk))
                    run(node, status: status, failed: failed)
                } catch {
                    continuation.resume(throwing: error)
                }
            }
            threads.withLock { $0.append(host) }
        }
    }

    /// Ends every thread. What was acknowledged is on disk already.
    func stop() {
        stopping.store(true, ordering: .sequentiallyConsistent)
        wakeup.wake()
        stateHash.withLock { $0 }?.stop()
        for thread in threads.withLock({ $0 }) where !thread.join(seconds: 5) {
            logger.warning("a thread of the node did not end in time")
        }
        for thread in storage { thread.stop() }
        snapshotThread.stop()
        chunkThreads.stop()
        for pool in [applying, fetching, opening, hashing, blocking] { pool.stop() }
    }

    private func run(_ node: Node, status: NodeStatusReader, failed: @Sendable (String) -> Void) {
        var reported = false
        while !stopping.load(ordering: .relaxed) {
            let start = MonotonicClock.now()
            let due = node.host.poll(now: MonotonicClock.now())
            if let failure = node.host.failure, !reported {
                reported = true
                status.fail(failure)
                failed(failure)
            }
            let now = MonotonicClock.now()
            metrics.turn(nanoseconds: now - start)
            if due > now, inbox.prepareToSleep() { wakeup.sleep(nanoseconds: due - now) }
        }
        // The log writers do it before they end: whatever is damaged from now on can't look like an interrupted write.
        node.host.sealLogs()
        node.host.close()
    }

    /// Wakes consumers and answers producers whose time to wait is over, and has consumer groups looked after. A thread
    /// of its own: whatever the store has to do, nobody is late.
    private func startWaking(waitersOf node: Node) {
        let (topics, broker, consumerGroups) = (node.topics, node.broker, node.consumerGroups)
        let thread = WorkerThread(name: "strata-waiters") { [self] in
            let pause = Wakeup()
            while !stopping.load(ordering: .relaxed) {
                let now = MonotonicClock.now()
                topics.expireWaiting(now: now)
                broker.expireWaiting(now: now)
                broker.maintainLogs(now: now, time: Int64(Date().timeIntervalSince1970 * 1000))
                consumerGroups.poll()
                pause.sleep(nanoseconds: Self.waitersInterval)
            }
        }
        threads.withLock { $0.append(thread) }
    }

    private func startMaintenance(of node: Node) {
        guard let store = node.store else { return }
        let (inbox, maintenance) = (inbox, maintenance)
        maintenance.begin { store.needsBackpressure }
        let thread = WorkerThread(name: "strata-flush") { [self] in
            let pause = Wakeup()
            var applied = store.applied.index
            while !stopping.load(ordering: .relaxed) {
                do throws(StorageError) {
                    while try store.performMaintenance(), !stopping.load(ordering: .relaxed) { maintenance.progress() }
                    maintenance.progress()
                } catch {
                    // Nobody waits for a store that is out of service.
                    maintenance.begin { false }
                    let reason = "the store's background work failed: \(error)"
                    let isNodes = error.scope == .node
                    inbox.post(
                        .run { host in
                            if isNodes {
                                host.stop(because: reason)
                            } else {
                                host.setUnavailable(.keyValue, because: reason)
                            }
                        }, lane: .control)
                    return
                }
                let isIdle = store.applied.index == applied
                applied = store.applied.index
                pause.sleep(nanoseconds: isIdle ? Self.idleMaintenanceInterval : Self.maintenanceInterval)
            }
        }
        threads.withLock { $0.append(thread) }
    }
}

/// The outside of the host: queues in front of threads and sockets.
private final class RuntimeEnvironment: HostEnvironment {
    private let storage: [StorageThread]
    private let fetching: BlockingPool
    private let applying: BlockingPool
    private let snapshotThread: BlockingPool
    private let chunkThreads: BlockingPool
    private let inbox: HostInbox
    private let transport: any PeerTransport
    private let maintenance: MaintenanceWatch

    init(
        storage: [StorageThread], fetching: BlockingPool, applying: BlockingPool, snapshotThread: BlockingPool,
        chunkThreads: BlockingPool, inbox: HostInbox, transport: any PeerTransport, maintenance: MaintenanceWatch
    ) {
        self.maintenance = maintenance
        self.snapshotThread = snapshotThread
        self.chunkThreads = chunkThreads
        self.storage = storage
        self.fetching = fetching
        self.applying = applying
        self.inbox = inbox
        self.transport = transport
    }

    func submit(_ request: StorageRequest) {
        storage[Int(request.group.rawValue % UInt64(storage.count))].submit(request)
    }

    func fetch(_ fetch: LogFetch) {
        let inbox = inbox
        fetching.run { inbox.post(.fetched(fetch.perform())) }
    }

    func submit(_ task: ApplyTask) {
        let inbox = inbox
        applying.run { inbox.post(.applied(task.perform()), lane: .control) }
    }

    func submit(_ task: SnapshotTask) {
        let (inbox, transport) = (inbox, transport)
        let threads = task.isIndependent ? chunkThreads : snapshotThread
        threads.run {
            let outcome = task.perform { transport.send(PeerBatch($0), lane: .snapshot, to: $1) }
            inbox.post(.snapshot(task.group, outcome))
        }
    }

    func send(_ messages: PeerBatch, lane: PeerLane, to peer: NodeID) {
        transport.send(messages, lane: lane, to: peer)
    }

    func canReach(_ peer: NodeID) -> Bool { transport.canReach(peer) }

    func storageBusySince() -> UInt64? {
        storage.compactMap(\.busySince).min()
    }

    func maintenanceStuckSince() -> UInt64? { maintenance.stuckSince() }
}

extension BlockingPool: BlockingExecutor {}
