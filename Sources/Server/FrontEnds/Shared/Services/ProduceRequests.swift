// Hands admitted record batches to the broker, each with its deadline, metrics and span, and brings the results back to
// their event loop. Small batches that a loop reads in one pass reach the host together, whatever their partitions. The
// broker decompresses a compressed batch to check it, and compresses for some topics; that needs a task of its own.
import Base
package import Broker
package import Cluster
package import NIOCore
import Records
import Synchronization
package import Tracing

/// One batch for one partition.
package struct BatchRequest: Sendable {
    package let bytes: [UInt8]
    package let topic: String
    package let partition: UInt32
    fileprivate let acks: Acks
    fileprivate let isKafkaAcksOne: Bool
    fileprivate let milliseconds: Int64
    /// Counts a large batch while it waits for a task.
    fileprivate var grant: MemoryGrant?

    /// - Parameters:
    ///   - isKafkaAcksOne: whether the topic's `kafka.acks.one` takes the place of `acks`.
    ///   - milliseconds: the client's time limit; 0 for the server's.
    package init(
        _ bytes: [UInt8], to topic: String, _ partition: UInt32, acks: Acks, isKafkaAcksOne: Bool = false,
        milliseconds: UInt32
    ) {
        self.isKafkaAcksOne = isKafkaAcksOne
        (self.bytes, self.topic, self.partition, self.acks) = (bytes, topic, partition, acks)
        self.milliseconds =
            milliseconds == 0
            ? PendingRequests.defaultMilliseconds : min(Int64(milliseconds), PendingRequests.millisecondsMax)
    }
}

/// The end of a ``BatchRequest``.
package struct BatchAnswer {
    package let result: Result<ProduceReceipt, RequestError>
    /// Names a failed request in the node's log.
    package let id: String?
    /// The size of the batch.
    package let byteCount: Int
}

/// Gets the answers to its batches, on its event loop and never inside the call that submits.
package protocol ProduceClient: AnyObject {
    func accept(_ answer: BatchAnswer, to tag: UInt64)
}

/// The batches of one connection or stream, which bounds their number and size.
///
/// Unchecked: other threads touch only constants and `results`. All else belongs to the event loop.
package final class ProduceRequests: @unchecked Sendable {
    /// The services and metrics that all connections of a front end share.
    package struct Service: Sendable {
        fileprivate let broker: ServiceHandle<any BrokerService>
        fileprivate let inbox: HostInbox?
        fileprivate let clock: AgreedClock
        fileprivate let metrics: OperationMetrics

        /// - Parameter inbox: the inbox of the broker's host; with nil each batch goes alone.
        package init(broker: ServiceHandle<any BrokerService>, inbox: HostInbox?, metrics: OperationMetrics) {
            (self.broker, self.inbox, self.metrics) = (broker, inbox, metrics)
            clock = AgreedClock(of: inbox)
        }
    }

    private struct Open: Expiring {
        let client: any ProduceClient
        let tag: UInt64
        let byteCount: Int
        let span: RecordedSpan?
        let begun: UInt64
        var deadline: UInt64 = .max
    }

    private struct Outcome {
        let number: UInt64
        let result: Result<ProduceReceipt, RequestError>
        /// When the broker gave the result; nil if the batch's stages are not timed.
        var time: UInt64?
    }

    /// A batch up to this size delays an idle host's turn until the pass ends, so that batches share the turn.
    /// A larger batch is left to the host's thread, so that the event loop can read the next one meanwhile.
    static let heldBytesMax: Int = 8 * 1024
    /// The most batches of one connection that the broker has at a time, cancelled ones included. Further batches of
    /// Kafka wait in order, and further gRPC Produce calls are refused as unavailable. One request of Kafka could
    /// otherwise fill the node's queues.
    static let sentMax: Int = 4096
    /// A larger batch that keeps no order is checked in a task. Each such task counts as at least this much.
    static let largeBytes: Int = 64 * 1024
    /// The most bytes in such tasks, or the node's ceiling for requests if that is lower. Further gRPC Produce calls
    /// are refused as unavailable.
    static let taskBytesMax: Int = 256 * 1024 * 1024
    /// An array for more results is not kept.
    private static let keptResultsMax: Int = 128

    private let service: Service
    private let loop: any EventLoop
    private let isOrdered: Bool
    private let flow: ConnectionFlow?
    private let results: Mutex<[Outcome]> = Mutex([])
    /// Empty between two collections. It changes places with `results`, so that neither is allocated again.
    private var collected: [Outcome] = []
    private var sent: DeadlineTable<Open> = DeadlineTable()
    private var waiting: CircularBuffer<(batch: BatchRequest, open: Open)> = CircularBuffer(initialCapacity: 1)
    /// A task hands batches over, and later ones must not overtake them.
    private var hasTask: Bool = false
    private var taskBytes: Int = 0

    /// - Parameters:
    ///   - isOrdered: whether the broker must get the batches in the order in which they are submitted.
    ///   - flow: advances once after the answers that arrive together.
    package init(_ service: Service, on loop: any EventLoop, isOrdered: Bool = true, flow: ConnectionFlow? = nil) {
        (self.service, self.loop, self.isOrdered, self.flow) = (service, loop, isOrdered, flow)
    }

    package var clock: AgreedClock { service.clock }

    /// Whether further single calls must be refused. The batches of cancelled calls count, as nothing else bounds them.
    package var isFull: Bool {
        sent.count >= Self.sentMax
            || taskBytes > 0 && taskBytes >= min(Self.taskBytesMax, memory?.ceilingBytes(of: .requests) ?? .max)
    }

    private var memory: MemoryBudget? { service.inbox?.memory }

    /// - Parameter trace: the span that the batch belongs to.
    package func submit(
        _ batch: BatchRequest, from client: any ProduceClient, tag: UInt64, trace: InstrumentationContext? = nil
    ) {
        loop.assertInEventLoop()
        let span = service.metrics.startSpan(below: trace)
        span?.name(topic: batch.topic, partition: batch.partition)
        let now = MonotonicClock.now()
        let open = Open(client: client, tag: tag, byteCount: batch.bytes.count, span: span, begun: now)
        let isCompressed = isCompressed(batch)
        if !isOrdered, isCompressed || batch.bytes.count > Self.largeBytes {
            return sendInOwnTask(counted(batch), as: begin(batch, open, now: now))
        }
        guard waiting.isEmpty, !hasTask, sent.count < Self.sentMax, !isCompressed else {
            waiting.append((counted(batch), open))
            return sendWaiting()
        }
        if batch.bytes.count <= Self.heldBytesMax { service.inbox?.holdTurn(untilEndOfPassOn: loop) }
        send(batch, as: begin(batch, consume open, now: now))
    }

    private func isCompressed(_ batch: BatchRequest) -> Bool {
        RecordBatchView.isCompressed(batch.bytes)
            || service.broker.current?.recompresses(topic: batch.topic) == true
    }

    private func counted(_ batch: consuming BatchRequest) -> BatchRequest {
        if batch.bytes.count > MemoryBudget.smallBytesMax, let memory {
            batch.grant = MemoryGrant(batch.bytes.capacity, for: .requests, in: memory)
        }
        return batch
    }

    /// A batch's time runs from when the broker gets it.
    private func begin(_ batch: BatchRequest, _ open: consuming Open, now: UInt64) -> UInt64 {
        open.deadline = now + UInt64(batch.milliseconds) * 1_000_000
        assert(!isOrdered || sent.count < Self.sentMax, "the broker has too many batches of one connection")
        defer { scheduleSweep() }
        return sent.insert(open)
    }

    private func sendInOwnTask(_ batch: BatchRequest, as number: UInt64) {
        let bytes = max(batch.bytes.count, Self.largeBytes)
        taskBytes += bytes
        Task.detached { [self] in
            await sendWithSlot(batch, as: number)
            loop.execute { self.taskBytes -= bytes }
        }
    }

    /// Waits for half of the capacity, so that one task sends many batches.
    private func sendWaiting() {
        guard !waiting.isEmpty, !hasTask, sent.count <= Self.sentMax / 2 else { return }
        var due: [(batch: BatchRequest, number: UInt64)] = []
        while sent.count < Self.sentMax, let (batch, open) = waiting.popFirst() {
            due.append((batch, begin(batch, open, now: MonotonicClock.now())))
        }
        hasTask = true
        Task.detached { [self, due] in
            for (batch, number) in due { await sendWithSlot(batch, as: number) }
            loop.execute { [self] in
                assert(hasTask, "one task at a time hands ordered batches over")
                hasTask = false
                sendWaiting()
            }
        }
    }

    private func sendWithSlot(_ batch: BatchRequest, as number: UInt64) async {
        guard isCompressed(batch), let slots = service.broker.current?.decompression else {
            return send(batch, as: number)
        }
        await slots.run(batchBytes: batch.bytes.count) { send(batch, as: number) }
    }

    /// Hands a batch to the broker. Any thread may call it.
    private func send(_ batch: BatchRequest, as number: UInt64) {
        // Stop waiting for a leader before the client's time-out, so that the client gets a definite "not written".
        let wait = min(batch.milliseconds - batch.milliseconds / 4, Int64(BrokerLimits.readyWaitMilliseconds))
        let isTimed = batch.acks != .none
        let completion: @Sendable (Result<ProduceReceipt, RequestError>) -> Void = {
            self.post(Outcome(number: number, result: $0, time: isTimed ? MonotonicClock.now() : nil))
        }
        // Only `current` is inlined, so ask it first.
        switch service.broker.current.map({ .success($0) }) ?? service.broker.result {
        case .failure(let error): post(Outcome(number: number, result: .failure(error)))
        case .success(let broker):
            let acks = batch.isKafkaAcksOne ? broker.kafkaAcksOne(topic: batch.topic) : batch.acks
            broker.produce(
                topic: batch.topic, partition: batch.partition, batch: batch.bytes, acks: acks,
                waitMilliseconds: UInt32(wait), from: UInt64(UInt(bitPattern: ObjectIdentifier(self))),
                completion: completion)
        }
    }

    /// Carries a result from any thread to the event loop. Results that arrive before it runs share one wake-up.
    private func post(_ outcome: Outcome) {
        let isFirst = results.withLock { results in
            results.append(outcome)
            return results.count == 1
        }
        guard isFirst else { return }
        loop.execute { [self] in
            if let flow { flow.proceed(after: collectResults) } else { collectResults() }
        }
    }

    private func collectResults() {
        results.withLock { swap(&$0, &collected) }
        for outcome in collected {
            // A batch that is gone was answered at its deadline.
            if let open = sent.remove(outcome.number) { answer(open, with: outcome.result, givenAt: outcome.time) }
        }
        collected.removeAll(keepingCapacity: collected.capacity <= Self.keptResultsMax)
        sendWaiting()
    }

    private func answer(_ open: Open, with result: Result<ProduceReceipt, RequestError>, givenAt time: UInt64? = nil) {
        let (outcome, now) = (RequestOutcome(result), MonotonicClock.now())
        service.metrics.record(since: open.begun, outcome, now: now)
        if outcome == .ok, let time {
            service.inbox?.timer?.record(.answer, of: .records, nanoseconds: now - time, writes: 1)
        }
        service.metrics.count(received: open.byteCount, sent: 0)
        open.span?.end(outcome)
        var id: String?
        if case .failure(let error) = result { id = service.metrics.nameFailure(outcome, why: "\(error)") }
        open.client.accept(BatchAnswer(result: result, id: id, byteCount: open.byteCount), to: open.tag)
    }

    // MARK: Deadlines

    private func scheduleSweep() {
        guard sent.claimSweep() else { return }
        loop.scheduleTask(in: .milliseconds(PendingRequests.sweepMilliseconds)) {
            self.sweep(now: MonotonicClock.now())
        }
    }

    /// Answers the batches whose time is over.
    func sweep(now: UInt64) {
        for open in sent.sweep(now: now) { answer(open, with: .failure(PendingRequests.Kind.write.timeout)) }
        sendWaiting()
        scheduleSweep()
    }
}
