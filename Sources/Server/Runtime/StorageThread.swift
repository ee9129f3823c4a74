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

    // Unchecked: `queue` and `stopped` are touched only while `condition` is locked.
    private let condition = NSCondition()
    private var queue: [StorageRequest] = []
    private var stopped = false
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

    /// Makes this thread, instead of the host, acknowledge durable writes to other members.
    func answer(over transport: any PeerTransport) { self.transport.withLock { $0 = transport } }

    func submit(_ requests: [StorageRequest]) {
        condition.lock()
        let isFirst = queue.isEmpty
        if isFirst { queue = requests } else { queue += requests }
        if isFirst, !requests.isEmpty { progress.noteSubmitted() }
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
        while let requests = next() {
            let begun = MonotonicClock.now()
            for pass in StorageTurn(requests).passes(batchesGain: batches) { perform(pass) }
            let now = MonotonicClock.now()
            progress.noteReported(after: now - begun)
            if wait.showsShortage(now: now, statistics: ProcessorWait.statisticsOfThisThread) {
                inbox.shortOfProcessorsUntil.store(now + ProcessorWait.shortageTime, ordering: .relaxed)
            }
        }
    }

    /// Performs and times one pass, sends its acknowledgements to peers, and brings the receipts to the host.
    private func perform(_ runs: [StorageTurn.Run]) {
        let start = MonotonicClock.now()
        // Replacing a store may take long, and must not count as a stuck disk.
        if !runs.contains(where: { $0.isInstall }) { busySinceOrZero.store(start, ordering: .relaxed) }
        var receipts = StorageTurn.performTogether(runs)
        busySinceOrZero.store(0, ordering: .relaxed)
        let taken = MonotonicClock.now() - start
        for place in receipts.indices { receipts[place].writtenAt = start + taken }
        if taken > Self.slowTime {
            inbox.diagnostics.report(
                .slowSync, "a write of \(runs.count) logs with its sync took \(taken / 1_000_000) ms")
        }
        let saved = max(0, receipts.indices.count { receipts[$0].isJournaled } - 1)
        measured(taken, runs.reduce(0) { $0 + $1.syncs } - saved)
        if let transport = transport.withLock({ $0 }) {
            for (peer, batch) in StorageReceipt.drainAnswers(of: &receipts) {
                transport.send(batch, lane: .control, to: peer)
            }
        }
        inbox.deliver(receipts.map { .stored($0) }, lane: .control)
    }

    private func next() -> [StorageRequest]? {
        condition.lock()
        defer { condition.unlock() }
        while queue.isEmpty {
            if stopped { return nil }
            condition.wait()
        }
        defer { queue = [] }
        return queue
    }
}
