// A log writer: a thread that drains its queue, joins each group's appends so that they share a sync, and tells the
// host. Requests that arrive during a sync form the next batch (group commit). It never retries a failed write or sync.
import Base
import Cluster
import Foundation
import PeerNetworking
import Synchronization

/// One log writer. A group's outstanding requests all go to the same one, so that they stay in order.
final class StorageThread: @unchecked Sendable {
    /// A write that takes longer is reported. In nanoseconds.
    static let slowTime: UInt64 = 200_000_000

    // Unchecked: `queue` and `stopped` are touched only while `condition` is locked, and `writer` and `events` only in
    // `perform(draining:)`.
    private let condition = NSCondition()
    private var queue: [StorageRequest] = []
    private var stopped = false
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
        condition.unlock()
        // Signal after unlocking, or the thread would wake only to wait for the lock.
        if isFirst { condition.signal() }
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
        var requests: [StorageRequest] = []
        while take(&requests) {
            let now = perform(draining: &requests)
            if wait.showsShortage(now: now, statistics: ProcessorWait.statisticsOfThisThread) {
                inbox.shortOfProcessorsUntil.store(now + ProcessorWait.shortageTime, ordering: .relaxed)
            }
        }
    }

    /// Performs and reports one batch of the queue. Any thread that may block can call it, but only one at a time.
    /// - Returns: the time at which it ended.
    private func perform(draining requests: inout [StorageRequest]) -> UInt64 {
        let begun = MonotonicClock.now()
        writer.plan(draining: &requests, batchesGain: batches)
        while let pass = writer.nextPass() { perform(pass) }
        let now = MonotonicClock.now()
        progress.noteReported(after: now - begun)
        return now
    }

    /// Performs and times one pass, sends its acknowledgements to peers, and brings the receipts to the host.
    private func perform(_ pass: StorageWriter.Pass) {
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
        writer.report(pass) { batch, peer in
            transport.withLock { $0 }?.send(batch, lane: .control, to: peer)
        } receive: { (receipt: consuming StorageReceipt) in
            receipt.writtenAt = start + taken
            events.append(.stored(receipt))
        }
        inbox.deliver(draining: &events, lane: .control)
    }

    /// Waits for requests, and exchanges the queue for an empty array. Returns false once the thread must end.
    private func take(_ requests: inout [StorageRequest]) -> Bool {
        condition.lock()
        defer { condition.unlock() }
        while queue.isEmpty {
            if stopped { return false }
            condition.wait()
        }
        swap(&queue, &requests)
        return true
    }
}
