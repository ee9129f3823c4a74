// A log writer: a thread that drains its queue, joins each group's appends so that they share a sync, and tells the
// host. Requests that arrive during a sync form the next batch (group commit). It never retries a failed write or sync.
// An event loop may perform a batch in place of the idle thread; see ``ShortWriteWait``.
import Base
import Cluster
import Foundation
import PeerNetworking
import Synchronization

/// One log writer. A group's outstanding requests all go to the same one, so that they stay in order.
final class StorageThread: @unchecked Sendable {
    /// A write that takes longer is reported. In nanoseconds.
    static let slowTime: UInt64 = 200_000_000

    // Unchecked: `queue`, `stopped` and `isTaken` are touched only while `condition` is locked. `batch`, `writer` and
    // `events` belong to the thread that has set `isTaken`.
    private let condition = NSCondition()
    private var queue: [StorageRequest] = []
    private var stopped = false
    /// Whether a thread performs a batch. That thread checks the queue again afterwards.
    private var isTaken: Bool = false
    private var batch: [StorageRequest] = []
    private var writer: StorageWriter = StorageWriter()
    private var events: [HostEvent] = []
    /// When the write under way began; 0 when none is.
    private let busySinceOrZero = Atomic<UInt64>(0)
    private let inbox: HostInbox
    private let progress: ShortWriteWait
    private let batches: Bool
    private let measured: @Sendable (_ nanoseconds: UInt64, _ syncs: Int) -> Void
    private let thread = Mutex<WorkerThread?>(nil)
    private let transport = Mutex<(any PeerTransport)?>(nil)

    /// Starts the thread. `batches` says whether the backend gains from batches. `measured` receives each pass's
    /// nanoseconds and number of syncs.
    init(
        name: String, inbox: HostInbox, progress: ShortWriteWait, batches: Bool,
        measured: @escaping @Sendable (UInt64, Int) -> Void
    ) {
        self.inbox = inbox
        self.progress = progress
        self.batches = batches
        self.measured = measured
        let worker = WorkerThread(name: name) { [self] in loop() }
        thread.withLock { $0 = worker }
    }

    /// The start time of the current write; nil if there is none.
    var busySince: UInt64? {
        let since = busySinceOrZero.load(ordering: .relaxed)
        return since == 0 ? nil : since
    }

    /// Makes this thread, instead of the host, acknowledge durable writes to other members. Call it before the first
    /// request.
    func answer(over transport: any PeerTransport) { self.transport.withLock { $0 = transport } }

    /// Queues the requests at the positions that `isOwn` chooses. It must choose at least one.
    func submit(_ requests: [StorageRequest], where isOwn: (Int) -> Bool) {
        condition.lock()
        let isFirst = queue.isEmpty
        for place in requests.indices where isOwn(place) { queue.append(requests[place]) }
        if isFirst { progress.noteSubmitted() }
        let mustWake = isFirst && !isTaken && !(holdsShortWrite && progress.acceptOffer(for: self))
        condition.unlock()
        // Signal after unlocking, or the thread would wake only to wait for the lock.
        if mustWake { condition.signal() }
    }

    /// Whether the queue holds a write of keys, and one sync suffices for all of it.
    private var holdsShortWrite: Bool {
        queue.indices.contains { queue[$0].group == .keyValue }
            && queue.indices.allSatisfy {
                queue[$0].isSmallAppend && (queue[$0].isShared || queue[$0].group == .keyValue)
            }
    }

    /// Performs the queue on this thread if it is still a short write, and leaves anything else to the writer's thread.
    /// - Returns: the nanoseconds that the disk took; nil if nothing was performed.
    func performQueue() -> UInt64? {
        var nanoseconds: UInt64?
        condition.lock()
        if !isTaken, !stopped, holdsShortWrite {
            takeQueue()
            condition.unlock()
            nanoseconds = performBatch()
            condition.lock()
            isTaken = false
        }
        let mustWake = stopped || !queue.isEmpty
        condition.unlock()
        if mustWake { condition.signal() }
        return nanoseconds
    }

    /// Finishes what is queued, then ends the thread.
    func stop() {
        condition.lock()
        stopped = true
        condition.signal()
        condition.unlock()
        _ = thread.withLock { $0 }?.join(seconds: 10)
    }

    private func loop() {
        var wait = ProcessorWait()
        var hasTaken = false
        while waitForBatch(releasing: exchange(&hasTaken, with: true)) {
            _ = performBatch()
            let now = MonotonicClock.now()
            if wait.showsShortage(now: now, statistics: ProcessorWait.statisticsOfThisThread) {
                inbox.shortOfProcessorsUntil.store(now + ProcessorWait.shortageTime, ordering: .relaxed)
            }
        }
    }

    /// Performs and reports the batch that this thread has taken. Returns the nanoseconds that the disk took.
    private func performBatch() -> UInt64 {
        var nanoseconds: UInt64 = 0
        writer.plan(draining: &batch, batchesGain: batches)
        while let pass = writer.nextPass() { nanoseconds += perform(pass) }
        progress.noteReported(after: nanoseconds)
        return nanoseconds
    }

    /// Performs and times one pass, sends its acknowledgements to peers, and brings the receipts to the host.
    /// - Returns: the nanoseconds that the disk took.
    private func perform(_ pass: StorageWriter.Pass) -> UInt64 {
        let start = MonotonicClock.now()
        // Replacing a store may take long, and must not count as a stuck disk.
        if !pass.isInstall { busySinceOrZero.store(start, ordering: .relaxed) }
        let syncs = writer.perform(pass)
        busySinceOrZero.store(0, ordering: .relaxed)
        let taken = MonotonicClock.now() - start
        if taken > Self.slowTime {
            inbox.diagnostics.report(
                .slowSync, "a write of \(pass.logCount) logs with its sync took \(taken / 1_000_000) ms")
        }
        measured(taken, syncs)
        writer.report(pass, writtenAt: start + taken) { batch, peer in
            transport.withLock { $0 }?.send(batch, lane: .control, to: peer)
        } receive: {
            events.append(.stored($0))
        }
        inbox.deliver(draining: &events, lane: .control)
        return taken
    }

    /// Waits for requests, and takes them as the next batch. Returns false once the thread must end.
    /// - Parameter releasing: whether this thread has taken the last batch.
    private func waitForBatch(releasing: Bool) -> Bool {
        condition.lock()
        defer { condition.unlock() }
        if releasing { isTaken = false }
        while isTaken || queue.isEmpty {
            if stopped, !isTaken { return false }
            condition.wait()
        }
        takeQueue()
        return true
    }

    private func takeQueue() {
        swap(&queue, &batch)
        isTaken = true
    }
}
