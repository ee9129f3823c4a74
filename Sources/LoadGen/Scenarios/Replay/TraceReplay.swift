// The passes of a replay over its trace: it writes the keys that are read first, replays, reads a sample back, and
// removes its keys. No pass keeps more than a fixed number of operations.
import LabKit
import LoadCore

final class TraceReplay {
    struct Outcome {
        var loop: LoopResult
        var findings: ReadFindings
        /// The mean payload of an operation of each kind, by its raw value, and of all.
        var bytes: (kinds: [Int], all: Int)
        /// Operations that waited for an earlier one of their key.
        var delayed: UInt64
        /// How long the load waited for the file.
        var starvedSeconds: Double
    }

    /// The time for opening the connections, before the first operation is due.
    static let leadSeconds: Double = 0.1
    /// The passes that are not measured send this many operations at a time, and read the file between these batches.
    private static let batchOperations: Int = 16_384
    private static let batchClients: Int = 64
    /// The removal remembers this many keys, so that it deletes a popular key only once.
    private static let recentKeys: Int = 1 << 18

    let plan: ReplayPlan
    private var ledger: TraceLedger
    /// The operations of the trace that the preload has passed.
    private var preloaded: UInt64 = 0
    /// The operations of the trace that may have been sent.
    private var replayed: UInt64 = 0

    init(_ plan: ReplayPlan, codec: KeyValueCodec) { (self.plan, ledger) = (plan, TraceLedger(codec: codec)) }

    private func reader() throws(LoadGenError) -> TraceReader {
        try TraceReader(path: plan.path, limit: plan.survey.nanoseconds)
    }

    /// Writes each key that the trace reads before it writes it.
    func preload(by route: Route, live: LiveCounters) throws(LoadGenError) {
        let reader = try reader()
        var seen = KeyFilter()
        try send("the keys that the trace reads could not be written", by: route, live: live) {
            () throws(LoadGenError) in
            while let operation = try reader.next() {
                try Interruption.check()
                self.preloaded += 1
                guard seen.isFirstUse(operation), operation.kind == .read else { continue }
                var write = operation.turned(into: .update)
                write.valueBytes = write.valueBytes ?? self.plan.survey.laterSizes[write.hash]
                return write
            }
            return nil
        }
    }

    /// - Parameter loop: its clients, warm-up and rules; the trace gives the window and the pace.
    func run(_ loop: LoopPlan, by route: Route, live: LiveCounters) throws(LoadGenError) -> Outcome {
        var loop = loop
        loop.windowSeconds = plan.windowSeconds(after: loop.warmupSeconds)
        if plan.speed != nil {
            let rate = Double(plan.survey.operations) / (loop.warmupSeconds + loop.windowSeconds)
            let flat = RateProfile(phases: [RatePhase(seconds: loop.windowSeconds, from: rate, to: rate)])
            loop.pace = Pace(arrivals: .recorded, perSecond: rate, profile: flat)
            loop.warmupSeconds += Self.leadSeconds
        }
        let feed = TraceFeed(TraceTimes(try reader(), plan.survey))
        defer { feed.stop() }
        let (speed, expires) = (plan.speed ?? 1, route.language == .resp)
        var clients = TraceClients(
            ledger, clients: loop.clients, isPaced: plan.speed != nil, keepsOrder: plan.keepsOrder
        ) { () throws(LoadGenError) in
            guard var operation = try feed.next() else { return nil }
            operation.nanoseconds = UInt64(Double(operation.nanoseconds) / speed) + UInt64(Self.leadSeconds * 1e9)
            let life = min((operation.expirySeconds / speed).rounded(.up), Double(WorkloadPlan.expirySecondsMax))
            operation.expirySeconds = expires ? life : 0
            return operation
        }
        let result = Result { () throws(LoadGenError) in try LoadLoop.run(loop, &clients, to: route, live: live) }
        (ledger, replayed) = (clients.ledger, clients.taken)
        var done = try result.get()
        if plan.speed == nil { done.endWindow(at: done.ended + 1) }
        let payloads = clients.payloads
        let all = payloads.reduce(0) { $0 + $1.bytes } / max(1, payloads.reduce(0) { $0 + $1.operations })
        return Outcome(
            loop: done, findings: ledger.drainFindings(),
            bytes: (payloads.map { $0.bytes / max(1, $0.operations) }, all), delayed: clients.delayed,
            starvedSeconds: feed.waitedSeconds)
    }

    /// Reads the keys whose last write is known.
    func readBack(by route: Route, live: LiveCounters) throws(LoadGenError) -> ReadFindings {
        var reads = ledger.readsBack[...]
        try send("the keys could not be read back", by: route, live: live) { reads.popFirst() }
        return ledger.drainFindings()
    }

    /// Deletes every key that may have been written. Also works after an interruption.
    func remove(by route: Route) throws(LoadGenError) {
        let (reader, preloaded, replayed) = (try reader(), preloaded, replayed)
        var recent = [UInt64](repeating: 0, count: Self.recentKeys)
        var passed: UInt64 = 0
        try send("the keys are not all gone", by: route, onInterruption: .ignore, live: LiveCounters()) {
            () throws(LoadGenError) in
            while passed < max(preloaded, replayed), let operation = try reader.next() {
                passed += 1
                let isPreloaded = passed <= preloaded && operation.kind == .read && !operation.wasMiss
                guard isPreloaded || (operation.kind == .update && passed <= replayed) else { continue }
                let place = Int(operation.hash % UInt64(Self.recentKeys))
                guard exchange(&recent[place], with: operation.hash) != operation.hash else { continue }
                return operation.turned(into: .delete)
            }
            return nil
        }
    }

    /// Sends operations as fast as the servers answer, and fails unless all succeed.
    private func send(
        _ failure: String, by route: Route, onInterruption: InterruptionRule = .fail, live: LiveCounters,
        _ next: TraceClients.Source
    ) throws(LoadGenError) {
        var loop = LoopPlan(clients: Self.batchClients)
        (loop.onInterruption, loop.silenceSeconds) = (onInterruption, loop.giveUpSeconds)
        var isAtEnd = false
        while !isAtEnd {
            var batch: ArraySlice<TraceOperation> = []
            while batch.count < Self.batchOperations, !isAtEnd {
                if let operation = try next() { batch.append(operation) } else { isAtEnd = true }
            }
            guard !batch.isEmpty else { return }
            let count = UInt64(batch.count)
            var clients = TraceClients(ledger, clients: loop.clients, isPaced: false) { batch.popFirst() }
            let result = try LoadLoop.run(loop, &clients, to: route, live: live)
            ledger = clients.ledger
            guard result.all.counts.ok == count else {
                throw .cluster("\(failure): \(result.firstError ?? "no reason is known")")
            }
        }
    }
}
