// One node of the simulated cluster: the shipped engine, with the world's events in place of its threads and clocks.
import Base
import Broker
import FileIO
import GroupService
import KeyValue
import Raft
import SegmentedLog
import SimulatedIO
import Storage
import StrataNode
import Synchronization
import Testing

@testable import Cluster

final class SimulatedNode: HostEnvironment {
    /// The node's identity. Only the address may change at a restart.
    var member: Member
    let fileSystem: SimulatedFileSystem
    /// The size of the disk; nil for no limit.
    var diskBytes: Int? { didSet { fileSystem.capacityBytes = diskBytes } }
    unowned let cluster: SimulatedCluster
    /// The rack that the node reports from its next start on.
    var rack: String?
    /// The cluster as a handshake would have described it, or as the node has stored it since.
    var formed: FormedCluster
    /// Runs after each start, before the first turn.
    var didStart: () -> Void = {}
    /// Whether the store is maintained in a few turns. Otherwise the test must do it.
    var maintainsAtRandom: Bool = true
    /// What each entry costs a worker that applies it, as if it had to read a slow disk.
    var applyTime: UInt64 = 0
    private(set) var node: Node?
    /// Whether the node has learned of its removal.
    private(set) var hasDeparted = false
    private var inbox: HostInbox?
    private var requestLayer: SimulatedRequests?
    /// What waits in the sockets of the bulk lanes, because the node has too many messages of peers.
    private var unread: [HostEvent] = []
    private(set) var executor = SimulatedExecutor()
    /// Whether the executor's tasks wait for ``runTasks()``, as if its threads were behind.
    var holdsTasks: Bool = false
    /// The journal's background work, which often waits for several turns.
    private var journaling = SimulatedExecutor()
    /// The cleaner's next step, which runs in the next turn unless the cleaner is held.
    private var cleaning = SimulatedExecutor()
    var holdsCleaner = false
    /// Increases at each start, stop and crash. Events scheduled in an earlier epoch are ignored.
    private(set) var epoch = 0
    private var storageQueue: [StorageRequest] = []
    /// Storage requests that the log writer has started but not finished.
    private var storageUnderWay: [StorageRequest] = []
    private var storageBusy = false
    /// Stands in for the flag in `node.json` that says this folder has a registry of groups.
    private(set) var hasRun = false
    /// What the node reported, by kind.
    let reports = ReportBox()
    /// The node's calls for its operator.
    let advice: Mailbox<Advice>
    private var snapshotQueue: [SnapshotTask] = []
    private var chunkQueue: [SnapshotTask] = []
    private var chunksBusy = 0
    private var snapshotBusy = false
    private var wakeFlag = WakeFlag()
    /// The time of the next poll of consumer groups and log maintenance.
    private var nextPoll: UInt64 = 0
    private static let pollInterval: UInt64 = 50_000_000
    /// The times until which the process is paused and its log's disk is stalled.
    var pausedUntil: UInt64 = 0
    var diskStalledUntil: UInt64 = 0
    /// The time since which the store's maintenance has been stalled, blocking writers.
    var maintenanceStuck: UInt64?
    private var storageSince: UInt64?
    /// The world's time, for code outside the host's thread.
    private let clock = WorldClock()
    private let wallClock = SimulatedWallClock()
    /// Counts scheduled turns; only the newest one is run.
    private var schedule = 0

    init(member: Member, formed: FormedCluster, fileSystem: SimulatedFileSystem, cluster: SimulatedCluster) {
        self.member = member
        self.formed = formed
        self.fileSystem = fileSystem
        self.cluster = cluster
        advice = Mailbox(cluster.world)
    }

    deinit { requestLayer?.close() }

    var isUp: Bool { node != nil }
    var counters: HostCounters? { inbox?.counters }
    var diagnostics: Diagnostics? { inbox?.diagnostics }

    /// The way of clients to the keys; nil while the node is down.
    var requests: SimulatedRequests? {
        guard requestLayer == nil, let node else { return requestLayer }
        requestLayer = SimulatedRequests(
            of: node.keyValue, memory: node.host.inbox.memory, in: cluster.world,
            wake: { [unowned self] in wakeThread() },
            report: { [unowned self] in cluster.reportBrokenPromise($0, "\(member.name): \($1)") })
        return requestLayer
    }

    /// Lets a thread of the node see the world's time. Returns false while the process is paused.
    private func wakeThread() -> Bool {
        guard cluster.world.now >= pausedUntil else { return false }
        clock.now.store(cluster.world.now, ordering: .relaxed)
        return true
    }

    /// Sets the node's Unix time ahead of the true one, or behind it.
    func setWallClock(aheadMilliseconds: Int64) {
        wallClock.offsetMilliseconds.store(aheadMilliseconds, ordering: .relaxed)
    }

    /// Whether the node stamps and expires by the true time, whatever its own clock says.
    var knowsTrueTime: Bool {
        guard let verdict = inbox?.clockVerdict.load() else { return false }
        return [.confirmed, .outvoted].contains(verdict.kind)
            && (verdict.offset - SimulatedWallClock.trueOffset).magnitude <= 20
    }

    var stateHash: NodeStateHash? {
        guard let node, let inbox else { return nil }
        return NodeStateHash(node: node, inbox: inbox, blocking: executor)
    }

    func runTasks() {
        for work in executor.takeAll() { work() }
    }

    func start() throws {
        epoch += 1
        let flag = WakeFlag()
        wakeFlag = flag
        let inbox = HostInbox(
            diagnostics: Diagnostics { [reports] in reports.add($0, $1()) },
            memory: MemoryBudget(totalBytes: cluster.memoryBytes), wake: { flag.set() }, takeTurn: { flag.set() })
        (self.inbox, unread) = (inbox, [])
        inbox.diagnostics.observeAdvice { [advice] in advice.post($0) }
        if cluster.isShortOfProcessors { inbox.shortOfProcessorsUntil.store(.max, ordering: .relaxed) }
        executor = SimulatedExecutor()
        storageQueue = []
        storageUnderWay = []
        storageBusy = false
        storageSince = nil
        snapshotQueue = []
        snapshotBusy = false
        chunkQueue = []
        chunksBusy = 0
        var options = Node.Options(directory: "data", seed: cluster.world.random.next())
        options.log.segmentBytes = 16 * 1024
        options.storage.lsm.memtableBytes = 64 * 1024
        journaling = SimulatedExecutor()
        options.journaling = journaling
        options.journal = LogJournal.Options()
        options.journal?.fileBytes = 96 * 1024
        options.journal?.savingsBeforeCreation = 3
        cleaning = SimulatedExecutor()
        options.cleaning = LogCleaner.Options(on: cleaning, limits: cluster.cleaningLimits)
        options.engine = cluster.engine
        options.rack = rack
        options.partitionsMax = cluster.partitionsMax
        options.settings.raft.leaseReads = cluster.leaseReads
        options.settings.featureLevel = cluster.featureLevel
        if let snapshots = cluster.snapshots { options.settings.snapshots = snapshots }
        options.expectsRegistry = hasRun
        options.history = cluster.history
        options.wallClock = { [wallClock, world = cluster.world.clock] in wallClock.milliseconds(at: world) }
        cluster.configure(&options)
        clock.now.store(cluster.world.now, ordering: .relaxed)
        node = try Node(
            cluster: formed, member: member, options: options, fileSystem: fileSystem, inbox: inbox,
            environment: self, blocking: executor, clock: { [clock] in clock.now.load(ordering: .relaxed) })
        hasRun = true
        node?.host.departed = { [unowned self] in hasDeparted = true }
        // Exchange feature levels, as the handshakes in both directions would.
        for other in cluster.nodes where other !== self {
            let (own, others, level) = (member.id, other.member.id, cluster.featureLevel)
            node?.host.noteSupport(of: others, level: level)
            other.post(.run { $0.noteSupport(of: own, level: level) }, lane: .control)
        }
        scheduleTurn(after: 0)
        if cluster.runsKeyUpkeep { scheduleKeyUpkeep(after: 0) }
        didStart()
    }

    /// Runs one step of the cleaner, also of one that is held. Returns false if it has no work.
    @discardableResult func stepCleaner() -> Bool {
        let steps = cleaning.takeAll()
        for step in steps { step() }
        return !steps.isEmpty
    }

    /// Stands in for the store's maintenance thread, for tests in which it must keep up. Otherwise it lags at random.
    func maintainSteadily() {
        cluster.world.after(20_000_000) { [weak self] in
            do throws(StorageError) {
                for _ in 0..<20 { guard try self?.node?.store?.performMaintenance() == true else { break } }
            } catch {
                if !error.isOnlyLackOfSpace { Issue.record("maintenance failed: \(error)") }
            }
            self?.maintainSteadily()
        }
    }

    /// Stands in for the thread that ends keys and leases, and for those that serve watches while the host sleeps.
    private func scheduleKeyUpkeep(after delay: UInt64) {
        let epoch = epoch
        cluster.world.after(delay) { [weak self] in
            guard let self, epoch == self.epoch, let keeper = node?.keyMaintenance else { return }
            guard wakeThread() else { return scheduleKeyUpkeep(after: wait(until: pausedUntil)) }
            if !holdsTasks { runTasks() }
            scheduleKeyUpkeep(after: keeper.poll())
        }
    }

    /// Simulates a power loss, which loses memory and unsynced sectors.
    func crash() {
        guard isUp else { return }
        node?.host.close()
        // Clients see their connections break.
        node?.consumerGroups.failWaiting()
        node = nil
        requestLayer.take()?.close()
        inbox = nil
        epoch += 1
        cutPower()
        for other in cluster.nodes where other !== self { other.post(.disconnected(member.id), lane: .control) }
        // The bulk lane disconnects after its messages in flight have arrived.
        let epoch = epoch
        cluster.world.after(cluster.delayMax) { [weak self] in
            guard let self, epoch == self.epoch else { return }
            for other in cluster.nodes where other !== self { other.receive(.disconnected(member.id), lane: .bulk) }
        }
    }

    /// Simulates SIGTERM: finishes the queued storage requests, seals the logs, and keeps the page cache.
    func stop() {
        guard let node else { return }
        node.host.sealLogs()
        let requests = storageUnderWay + storageQueue
        perform(requests, batchesGain: cluster.world.random.chance(0.5))
        try? node.journal?.close()
        node.host.close()
        requestLayer.take()?.close()
        node.store?.close()
        node.consumerGroups.close()
        self.node = nil
        inbox = nil
        epoch += 1
        fileSystem.endProcess()
        for other in cluster.nodes where other !== self { other.post(.disconnected(member.id), lane: .control) }
    }

    /// Ends the disk's planned faults and loses its unsynced sectors. It keeps its size.
    func cutPower() {
        fileSystem.crash()
        fileSystem.capacityBytes = diskBytes
    }

    /// Why the whole node failed, or else why its first unavailable replica is out of service.
    var refusal: String? { node?.host.failure ?? node?.statuses.outages.first?.reason }

    func post(_ event: HostEvent, lane: PeerLane) {
        inbox?.post(event, lane: lane)
    }

    /// Posts what has come from a peer, as a transport does.
    func receive(_ event: HostEvent, lane: PeerLane) {
        guard lane == .bulk, !unread.isEmpty || inbox?.isBacklogged == true else { return post(event, lane: lane) }
        unread.append(event)
    }

    /// Called after every event of the world: a woken host gets its turn a little later.
    func turnIfWoken() {
        guard isUp, wakeFlag.take() else { return }
        scheduleTurn(after: UInt64.random(in: 10_000...200_000, using: &cluster.world.random))
    }

    private func scheduleTurn(after delay: UInt64) {
        schedule += 1
        let (number, epoch) = (schedule, epoch)
        cluster.world.after(delay) { [weak self] in
            guard let self, number == schedule, epoch == self.epoch else { return }
            turn()
        }
    }

    /// The time until a fault ends, or until it is time to look again at one without an end.
    private func wait(until end: UInt64) -> UInt64 { end == .max ? Self.pollInterval : end - cluster.world.now }

    private func turn() {
        guard let node, let inbox else { return }
        guard wakeThread() else { return scheduleTurn(after: wait(until: pausedUntil)) }
        let calls = fileSystem.counters
        let due = node.host.poll(now: cluster.world.now)
        // This runs in millions of turns, where `#expect` would take most of the time.
        if fileSystem.counters != calls { Issue.record("the host's thread must never touch the disk") }
        if !holdsTasks { runTasks() }
        if maintainsAtRandom, cluster.world.random.chance(0.02) { _ = try? node.store?.performMaintenance() }
        if cluster.world.random.chance(0.1) { for work in journaling.takeAll() { work() } }
        if cluster.world.now >= nextPoll {
            nextPoll = cluster.world.now + Self.pollInterval
            node.consumerGroups.poll()
            node.topics.expireWaiting(now: cluster.world.now)
            node.broker.expireWaiting(now: cluster.world.now)
            if cluster.memoryBytes < .max { node.census.take() }
            let date = cluster.date + wallClock.offsetMilliseconds.load(ordering: .relaxed)
            node.broker.maintainLogs(now: cluster.world.now * cluster.maintenanceSpeed, time: date)
            if !holdsTasks { runTasks() }
        }
        while !unread.isEmpty, !inbox.isBacklogged { inbox.post(unread.removeFirst(), lane: .bulk) }
        if !holdsCleaner { stepCleaner() }
        let isIdle = due > cluster.world.now && inbox.prepareToSleep()
        scheduleTurn(after: isIdle ? due - cluster.world.now : 10_000)
    }

    func submit(_ request: StorageRequest) { submit(together: [request]) }

    func submit(together requests: [StorageRequest]) {
        storageQueue += requests
        runStorage(epoch)
    }

    /// Runs all queued requests in one turn with one delay, as the server's log writers do.
    private func runStorage(_ epoch: Int) {
        guard epoch == self.epoch, !storageBusy, !storageQueue.isEmpty else { return }
        storageBusy = true
        storageSince = cluster.world.now
        storageUnderWay = storageQueue
        storageQueue = []
        if cluster.syncTime > 0 { return runOneByOne(StorageTurn(storageUnderWay).batches.flatMap(\.self), epoch) }
        var delay = UInt64.random(in: 100_000...cluster.syncDelayMax, using: &cluster.world.random)
        if diskStalledUntil > cluster.world.now { delay += wait(until: diskStalledUntil) }
        finishStorage(after: delay, epoch)
    }

    private func finishStorage(after delay: UInt64, _ epoch: Int) {
        cluster.world.after(delay) { [weak self] in
            guard let self, epoch == self.epoch else { return }
            guard diskStalledUntil < .max else { return finishStorage(after: Self.pollInterval, epoch) }
            perform(storageUnderWay, batchesGain: cluster.world.random.chance(0.5))
            storageUnderWay = []
            storageBusy = false
            storageSince = nil
            runStorage(epoch)
        }
    }

    /// Simulates a disk without batching: each group gets its receipt as soon as its own requests are done.
    private func runOneByOne(_ runs: [StorageTurn.Run], _ epoch: Int) {
        guard let run = runs.first else {
            storageUnderWay = []
            storageBusy = false
            storageSince = nil
            return runStorage(epoch)
        }
        storageSince = cluster.world.now
        let syncs = run[0].syncs(with: Array(run.dropFirst()))
        cluster.world.after(UInt64(syncs) * cluster.syncTime) { [weak self] in
            guard let self, epoch == self.epoch else { return }
            storageUnderWay.removeFirst(run.count)
            perform(run, batchesGain: false)
            runOneByOne(Array(runs.dropFirst()), epoch)
        }
    }

    private func perform(_ requests: [StorageRequest], batchesGain: Bool) {
        var (writer, queue) = (StorageWriter(), requests)
        writer.plan(draining: &queue, batchesGain: batchesGain)
        while let pass = writer.nextPass() { perform(pass, with: &writer) }
    }

    private func perform(_ pass: StorageWriter.Pass, with writer: inout StorageWriter) {
        _ = writer.perform(pass)
        var receipts: [StorageReceipt] = []
        writer.report(pass, send: { send($0, lane: .control, to: $1) }, receive: { receipts.append($0) })
        for receipt in receipts {
            cluster.world.note(receipt.group.rawValue, receipt.sequence)
            post(.stored(receipt), lane: .control)
        }
    }

    func storageBusySince() -> UInt64? { storageSince }

    func maintenanceStuckSince() -> UInt64? { maintenanceStuck }

    /// Applies after a random and sometimes long delay, while the host continues.
    func submit(_ task: ApplyTask) {
        let epoch = epoch
        let delayMax: UInt64 = cluster.world.random.chance(0.1) ? 2_000_000 : 100_000
        cluster.world.after(UInt64.random(in: 5_000...delayMax, using: &cluster.world.random)) { [weak self] in
            guard let self, epoch == self.epoch else { return }
            let outcome = task.perform()
            finish(outcome, entriesLeft: outcome.applied.count, epoch)
        }
    }

    private func finish(_ outcome: ApplyOutcome, entriesLeft: Int, _ epoch: Int) {
        guard epoch == self.epoch else { return }
        guard applyTime > 0, entriesLeft > 0 else { return post(.applied(outcome), lane: .control) }
        cluster.world.after(applyTime) { [weak self] in self?.finish(outcome, entriesLeft: entriesLeft - 1, epoch) }
    }

    func submit(_ task: SnapshotTask) {
        if task.isIndependent {
            chunkQueue.append(task)
            return runChunks(epoch)
        }
        snapshotQueue.append(task)
        runSnapshotTasks(epoch)
    }

    private func runSnapshotTasks(_ epoch: Int) {
        guard epoch == self.epoch, !snapshotBusy, !snapshotQueue.isEmpty else { return }
        snapshotBusy = true
        let delay = UInt64.random(in: 100_000...cluster.syncDelayMax, using: &cluster.world.random)
        cluster.world.after(delay) { [weak self] in
            guard let self, epoch == self.epoch else { return }
            let work = snapshotQueue.removeFirst()
            let outcome = work.perform { self.send(PeerBatch($0), lane: .snapshot, to: $1) }
            snapshotBusy = false
            post(.snapshot(work.group, outcome), lane: .bulk)
            runSnapshotTasks(epoch)
        }
    }

    /// Runs several chunk tasks at once, as a node's threads do. They may finish out of order.
    private func runChunks(_ epoch: Int) {
        guard epoch == self.epoch, chunksBusy < SnapshotTask.independentMax, !chunkQueue.isEmpty else { return }
        chunksBusy += 1
        let work = chunkQueue.removeFirst()
        let delay = UInt64.random(in: 100_000...cluster.syncDelayMax, using: &cluster.world.random)
        cluster.world.after(delay) { [weak self] in
            guard let self, epoch == self.epoch else { return }
            let outcome = work.perform { self.send(PeerBatch($0), lane: .snapshot, to: $1) }
            chunksBusy -= 1
            post(.snapshot(work.group, outcome), lane: .bulk)
            runChunks(epoch)
        }
        runChunks(epoch)
    }

    func fetch(_ fetch: LogFetch) {
        let epoch = epoch
        cluster.world.after(200_000) { [weak self] in
            guard let self, epoch == self.epoch else { return }
            post(.fetched(fetch.perform()), lane: .bulk)
        }
    }

    func send(_ messages: PeerBatch, lane: PeerLane, to peer: NodeID) {
        cluster.deliver(messages.joined, lane: lane, from: member.id, to: peer)
    }
}
