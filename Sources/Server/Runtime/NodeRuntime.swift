// The threads of a running node: the host's thread, log writers, pools for blocking tasks, and the store's maintenance
// threads. They connect the engine, which never waits, to the disk, the clock and the peers.
import Base
import Broker
package import Cluster
import Dispatch
package import FileIO
import Foundation
import FrontEndKit
import GroupService
import KeyValue
package import Logging
import PeerNetworking
import Raft
import SegmentedLog
import Storage
import StrataNode
import Synchronization

/// Owns the threads of one node. Each kind of slow work has its own, so that it can't delay another kind: a scan never
/// holds up a point read, and a client's read never holds up a follower. Docs/Internals/Architecture.md lists them all.
package final class NodeRuntime: Sendable {
    /// The number of log writers. The first takes all groups' small appends once the journal exists. The groups' other
    /// requests are spread over the rest, so that a vote, a seal or a large append holds up no small one.
    static let storageThreads = 3
    static let readThreads = 2
    /// The interval between checks for expired waiters, in nanoseconds.
    static let waitersInterval: UInt64 = 40_000_000
    /// Nanoseconds for which changes are collected before they are matched with watches.
    static let watchLinger: UInt64 = 3_000_000

    /// The interval at which the stores and groups are counted for the memory budget, in nanoseconds.
    static let censusInterval: UInt64 = 1_000_000_000

    /// Other threads reach the host only by posting to its inbox.
    package let inbox: HostInbox
    /// Reads partitions for clients, and keys that are not in memory.
    private let blocking = BlockingPool(name: "strata-read", threads: NodeRuntime.readThreads)
    /// Runs the reads that walk many keys or read records ahead, so that other reads don't wait behind them.
    private let scanning: BlockingPool = BlockingPool(name: "strata-scan", threads: NodeRuntime.readThreads)
    /// Matches changes of keys with watches.
    private let watching: BlockingPool = BlockingPool(name: "strata-watch", threads: 1)
    /// Reads log entries for followers and for apply, separately from clients' reads.
    private let fetching = BlockingPool(name: "strata-fetch", threads: 1)
    /// Applies entries for state machines that do file I/O or have a large backlog.
    private let applying = BlockingPool(name: "strata-apply", threads: 1)
    /// Opens partitions and writes the node's own files.
    let opening = BlockingPool(name: "strata-open", threads: 1)
    /// Makes the journal, and frees its space by syncing the logs whose newest bytes it holds.
    private let journaling: BlockingPool = BlockingPool(name: "strata-journal", threads: 1)
    private let journal: Mutex<LogJournal?> = Mutex(nil)
    /// Hashes whole stores and logs, and prepares backups: one at a time, at low priority.
    private let hashing = BlockingPool(name: "strata-hash", threads: 1, niceness: WorkerThread.bulkNiceness)
    /// Cleans compacted partitions, at low priority.
    private let cleaning: BlockingPool = BlockingPool(
        name: "strata-clean", threads: 1, niceness: WorkerThread.bulkNiceness)
    private let stateHash = Mutex<NodeStateHash?>(nil)
    /// Runs snapshot tasks in order, apart from reads and log writes. Independent tasks run on `chunkThreads`.
    private let snapshotThread = BlockingPool(
        name: "strata-snapshot", threads: 1, niceness: WorkerThread.bulkNiceness)
    private let chunkThreads = BlockingPool(
        name: "strata-chunk", threads: SnapshotTask.independentMax, niceness: WorkerThread.bulkNiceness)
    private let runner: HostRunner
    private let storage: [StorageThread]
    private let stopping = Atomic<Bool>(false)
    private let maintenance: StoreMaintenance
    private let threads = Mutex<[WorkerThread]>([])
    private let logger: Logger
    private let metrics: NodeMetrics

    package init(logger: Logger, metrics: NodeMetrics, fileSystem: any FileSystem, memory: MemoryBudget = .unlimited) {
        let (runner, writes) = (HostRunner(), ShortWriteWait())
        let inbox = HostInbox(
            diagnostics: DiagnosticsLog(logger: logger).diagnostics, timer: metrics.requests.stages, writes: writes,
            memory: memory, wake: { runner.wake() }, takeTurn: { runner.takeTurn() })
        self.runner = runner
        self.inbox = inbox
        self.logger = logger
        self.metrics = metrics
        maintenance = StoreMaintenance(inbox: inbox)
        storage = (0..<Self.storageThreads).map { number in
            StorageThread(name: "strata-log-\(number)", inbox: inbox, progress: writes, batches: fileSystem.batchesGain)
            {
                metrics.logWrite(nanoseconds: $0, syncs: $1)
            }
        }
    }

    /// Opens a node on its own thread and runs it there until ``stop()``.
    ///
    /// The callbacks run in a turn of the host:
    /// - `declared`: whenever the desired membership changes.
    /// - `departed`: once, when this node was removed and has handed everything over.
    /// - `failed`: once, when the node's storage has failed.
    func start(
        cluster: FormedCluster, member: Member, options: Node.Options, transport: any PeerTransport,
        fileSystem: any FileSystem, declared: @escaping @Sendable (ClusterMembership) -> Void,
        departed: @escaping @Sendable () -> Void, failed: @escaping @Sendable (String) -> Void
    ) async throws -> NodeServices {
        assert(threads.withLock { $0.isEmpty }, "a runtime runs one node")
        return try await withCheckedThrowingContinuation { continuation in
            for thread in storage { thread.answer(over: transport) }
            let host = WorkerThread(name: "strata-host") { [self] in
                let environment = RuntimeEnvironment(
                    storage: storage, fetching: fetching, applying: applying, snapshotThread: snapshotThread,
                    chunkThreads: chunkThreads, inbox: inbox, transport: transport, maintenance: maintenance)
                var options = options
                options.scanning = scanning
                options.journaling = journaling
                options.cleaning = LogCleaner.Options(on: cleaning, pace: Self.restAfter)
                options.journal = LogJournal.Options()
                options.journal?.pause = { MonotonicClock.sleep(until: MonotonicClock.now() + $0) }
                options.watchMatching = WatchHub.Matching(on: watching) {
                    MonotonicClock.sleep(until: MonotonicClock.now() + Self.watchLinger)
                }
                do throws(NodeError) {
                    let node = try Node(
                        cluster: cluster, member: member, options: options, fileSystem: fileSystem, inbox: inbox,
                        environment: environment, blocking: blocking, opening: opening, clock: MonotonicClock.now)
                    // No partition is open yet, and no request has begun.
                    let empty = MemoryReport(of: inbox.memory, memtableBytes: node.census.take())
                    inbox.memory.change(.program, by: max(0, empty.uncountedBytes))
                    journal.withLock { $0 = node.journal }
                    node.host.membershipObserver = declared
                    node.host.departed = departed
                    let status = NodeStatusReader(node: node, cluster: cluster, member: member)
                    status.catchUp.start()
                    let maintainers = node.store.map(maintenance.start) ?? []
                    threads.withLock { $0 += maintainers }
                    startWaking(waitersOf: node)
                    startMaintenance(of: node)
                    let hashes = NodeStateHash(
                        node: node, inbox: inbox, blocking: hashing, clock: MonotonicClock.now)
                    stateHash.withLock { $0 = hashes }
                    let backups = NodeBackup(inbox: inbox, blocking: hashing)
                    continuation.resume(
                        returning: NodeServices(of: node, status: status, stateHash: hashes, backups: backups))
                    run(node, status: status, failed: failed)
                } catch {
                    continuation.resume(throwing: error)
                }
            }
            threads.withLock { $0.append(host) }
        }
    }

    /// Tells the runtime's threads to stop, and waits a limited time for them. The host stops before the log writers,
    /// because its last act is to ask them to seal the logs.
    package func stop() {
        stopping.store(true, ordering: .sequentiallyConsistent)
        runner.stop()
        maintenance.stop()
        stateHash.withLock { $0 }?.stop()
        for thread in threads.withLock({ $0 }) where !thread.join(seconds: 5) {
            logger.warning("a thread of the node did not end in time")
        }
        for thread in storage { thread.stop() }
        snapshotThread.stop()
        chunkThreads.stop()
        for pool in [cleaning, applying, fetching, opening, hashing, scanning, watching, blocking, journaling] {
            pool.stop()
        }
        do throws(FileIOError) {
            // A disk that is stuck must not hold up the exit.
            if storage.allSatisfy({ $0.busySince == nil }) { try journal.withLock { $0 }?.close() }
        } catch {
            logger.warning("the journal could not be closed; the next start replays it", metadata: ["why": "\(error)"])
        }
    }

    /// Runs a step of cleaning, and then rests while clients write, so that their writes get the disk first.
    private static func restAfter(_ step: () -> Void, _ load: () -> LogCleaner.Load) {
        let (begun, activity) = (MonotonicClock.now(), load().activity)
        step()
        var rest = MaintenanceRest(afterStepFrom: begun, to: MonotonicClock.now(), applied: activity)
        while true {
            let (load, now) = (load(), MonotonicClock.now())
            guard let pause = rest.next(now: now, slack: load.slack, applied: load.activity) else { return }
            MonotonicClock.sleep(until: now + pause)
        }
    }

    /// Runs the host's turns until the runtime stops, and then closes the node.
    private func run(_ node: Node, status: NodeStatusReader, failed: @escaping @Sendable (String) -> Void) {
        var reported = false
        func turn() -> UInt64 {
            let start = MonotonicClock.now()
            let due = node.host.poll(now: MonotonicClock.now())
            if let failure = node.host.failure, !reported {
                reported = true
                status.fail(failure)
                failed(failure)
            }
            metrics.turn(nanoseconds: MonotonicClock.now() - start)
            return due
        }
        runner.run(HostRunner.Host(turn: turn, prepareToSleep: inbox.prepareToSleep))
        // The log writers seal the logs before they stop, so that later damage can't look like an interrupted write.
        node.host.sealLogs()
        node.host.close()
        node.keyValue.watches?.stop()
    }

    /// Starts the thread that times out waiting consumers and producers, maintains logs, and polls consumer groups. It
    /// is separate so that the store's maintenance can't delay it.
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

    /// Starts the thread that expires keys and leases, and counts memory for the budget. It is a separate thread
    /// because it reads the disk.
    private func startMaintenance(of node: Node) {
        let (keeper, census) = (node.keyMaintenance, node.census)
        let thread = WorkerThread(name: "strata-expiry") { [self] in
            let pause = Wakeup()
            var nextCensus: UInt64 = 0
            while !stopping.load(ordering: .relaxed) {
                if case let now = MonotonicClock.now(), now >= nextCensus {
                    nextCensus = now + Self.censusInterval
                    census.take()
                }
                pause.sleep(nanoseconds: keeper?.poll() ?? Self.censusInterval)
            }
        }
        threads.withLock { $0.append(thread) }
    }
}

/// The host's environment: queues that feed the other threads and the sockets.
private final class RuntimeEnvironment: HostEnvironment {
    private let storage: [StorageThread]
    private let fetching: BlockingPool
    private let applying: BlockingPool
    private let snapshotThread: BlockingPool
    private let chunkThreads: BlockingPool
    private let inbox: HostInbox
    private let transport: any PeerTransport
    private let maintenance: StoreMaintenance

    init(
        storage: [StorageThread], fetching: BlockingPool, applying: BlockingPool, snapshotThread: BlockingPool,
        chunkThreads: BlockingPool, inbox: HostInbox, transport: any PeerTransport, maintenance: StoreMaintenance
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

    func submit(_ request: StorageRequest) { submit(together: [request]) }

    func submit(together requests: [StorageRequest]) {
        func writer(of place: Int) -> Int {
            requests[place].isShared ? 0 : 1 + Int(requests[place].group.rawValue % UInt64(storage.count - 1))
        }
        for number in storage.indices where requests.indices.contains(where: { writer(of: $0) == number }) {
            storage[number].submit(requests) { writer(of: $0) == number }
        }
    }

    func fetch(_ fetch: LogFetch) {
        let inbox = inbox
        fetching.run { inbox.post(.fetched(fetch.perform())) }
    }

    func submit(_ task: ApplyTask) {
        let inbox = inbox
        applying.run { inbox.deliver(.applied(task.perform()), lane: .control) }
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
        storage.reduce(nil) { oldest, thread in thread.busySince.map { min($0, oldest ?? $0) } ?? oldest }
    }

    func maintenanceStuckSince() -> UInt64? { maintenance.stuckSince }
}

extension BlockingPool: BlockingExecutor {}
