// Offers record batches to a topic at a given rate. Each partition has a schedule of its own; a batch that finds no
// room waits with its clock running. A batch is done when it is acknowledged, or when a reader of its partition has it.
// All trials write to one topic, and every batch that was sent is in a ledger.
import Base
import LabKit
package import LoadCore
import Records
import StrataClient
import Synchronization

package final class BatchRateLoad: Sendable {
    /// One partition: written by the task that sends and by the connection that answers.
    private final class Partition: Sendable {
        struct State {
            var ledger = IngestLedger()
            var nextBatch: UInt64 = 0
            /// The greatest offset at which a batch was stored.
            var lastOffset: UInt64 = 0
            var due: [UInt64: UInt64] = [:]
            /// For each partly delivered batch, a bit mask of the readers that have it.
            var readers: [UInt64: UInt64] = [:]
            var done: [LoadCore.Acknowledgement] = []
            var failed: [LoadCore.Acknowledgement] = []
            var lateness = LatencyHistogram()
            var firstError: String?
        }

        let state = Mutex(State())

        /// - Returns: the number of a batch that is due.
        func begin(due: UInt64) -> UInt64 {
            state.withLock { state in
                defer { state.nextBatch += 1 }
                state.due[state.nextBatch] = due
                return state.nextBatch
            }
        }

        /// Counts a batch as failed because it waited too long to be sent.
        func giveUp(due: UInt64, now: UInt64) {
            state.withLock { $0.failed.append(Acknowledgement(due: due, completed: now)) }
        }

        /// - Parameter receipt: where it was stored, or why not.
        func settle(_ batch: UInt64, _ receipt: Result<BatchReceipt, ClientError>) {
            let now = MonotonicClock.now()
            state.withLock { state in
                switch receipt {
                case .success(let receipt):
                    state.lastOffset = max(state.lastOffset, receipt.baseOffset)
                    state.ledger.acknowledge(batch: batch, baseOffset: receipt.baseOffset)
                case .failure(let error):
                    if error.code == .unknown || error.code == .closed {
                        state.ledger.markUnknown(batch: batch)
                    } else {
                        state.ledger.markRefused(batch: batch)
                    }
                    guard let due = state.due.removeValue(forKey: batch) else { return }
                    state.failed.append(Acknowledgement(due: due, completed: now))
                    if state.firstError == nil { state.firstError = error.description }
                }
            }
        }

        /// Records that a batch was acknowledged, or that `reader` (counted from 0) received it.
        /// - Returns: nanoseconds since the batch was due; nil if it is no longer pending or another reader lacks it.
        func complete(_ batch: UInt64, reader: Int = 0, of readers: Int = 1) -> UInt64? {
            let now = MonotonicClock.now()
            return state.withLock { state in
                if readers > 1 {
                    guard state.due[batch] != nil else { return nil }
                    state.readers[batch, default: 0] |= 1 << UInt64(reader)
                    guard state.readers[batch]?.nonzeroBitCount == readers else { return nil }
                    state.readers[batch] = nil
                }
                guard let due = state.due.removeValue(forKey: batch) else { return nil }
                state.done.append(Acknowledgement(due: due, completed: now))
                return now - min(due, now)
            }
        }

        /// Counts all pending batches as failed.
        func giveUpRest() {
            let now = MonotonicClock.now()
            state.withLock { state in
                state.failed += state.due.values.map { Acknowledgement(due: $0, completed: now) }
                state.due.removeAll()
                state.readers.removeAll()
            }
        }
    }

    /// What is written where.
    let ingest: IngestPlan
    private let plan: RatePlan
    private let partitions: [Partition]

    init(_ ingest: IngestPlan, plan: RatePlan) {
        self.ingest = ingest
        self.plan = plan
        partitions = (0..<ingest.partitions).map { _ in Partition() }
    }

    var ledgers: [IngestLedger] { partitions.map { $0.state.withLock { $0.ledger } } }
    package var firstError: String? { partitions.lazy.compactMap { $0.state.withLock { $0.firstError } }.first }

    func createTopic() async throws {
        try await withStrataClient(ingest.endpoints) { client in
            try await IngestScenario.createTopic(ingest.topic, partitions: ingest.partitions, client)
        }
    }

    /// Runs one trial at `rate` records per second and waits for all its batches.
    package func offer(_ rate: Double, windowSeconds: Double, live: LiveCounters) async throws -> RateTrial {
        for partition in partitions {
            partition.state.withLock { state in
                state.done.removeAll()
                state.failed.removeAll()
                state.lateness.reset()
            }
        }
        let perPartition = rate / Double(plan.recordsPerBatch) / Double(partitions.count)
        var options = ClientOptions()
        options.requestTimeout = .seconds(plan.giveUpSeconds)
        let window = try await withStrataClient(ingest.endpoints, options: options) { client in
            let begun = MonotonicClock.now()
            let start = begun + UInt64(plan.warmupSeconds * 1e9)
            let window = start..<start + UInt64(windowSeconds * 1e9)
            // Read the offsets before sending, so that readers start before this trial's batches.
            let offsets = partitions.map { $0.state.withLock { $0.lastOffset } }
            async let _ = read(client, from: offsets, live)
            await withDiscardingTaskGroup { group in
                for number in partitions.indices {
                    let seed = SeededRandom.mix(ingest.seed ^ begun &+ UInt64(number))
                    let schedule = ArrivalSchedule(.poisson(seed: seed), perSecond: perPartition, start: begun)
                    group.addTask { await self.send(client, number, schedule, until: window.upperBound, live) }
                }
            }
            if plan.workload == .deliver { await awaitReaders() }
            return window
        }
        try Interruption.check()
        return trial(rate, window)
    }

    /// Runs the readers, which record each batch's delivery, until the task is cancelled.
    private func read(_ client: StrataClient, from offsets: [UInt64], _ live: LiveCounters) async {
        guard plan.workload == .deliver else { return }
        await withDiscardingTaskGroup { group in
            for number in partitions.indices {
                for reader in 0..<plan.readers {
                    group.addTask { await self.follow(client, number, reader, from: offsets[number], live) }
                }
            }
        }
    }

    private func follow(
        _ client: StrataClient, _ number: Int, _ reader: Int, from offset: UInt64, _ live: LiveCounters
    ) async {
        let (partition, readers) = (partitions[number], plan.readers)
        // The offset does not give the batch number, because refused batches have no offset.
        let codec = ingest.codec(UInt32(number))
        // A reader that fails leaves its batches undelivered, which the trial counts.
        try? await client.consumeBatches(
            topic: ingest.topic, partition: UInt32(number), from: .offset(offset), options: ReadOptions(follows: true)
        ) { message in
            let batches = try RecordBatchView.batches(in: message.bytes)
            for batch in batches {
                guard let written = codec.claimedNumber(in: batch.bytes) else { continue }
                if let waited = partition.complete(written, reader: reader, of: readers) { live.record(waited) }
            }
            return batches.last?.endOffset ?? message.startOffset
        }
    }

    /// Returns when everything is delivered, or is late enough to count as failed.
    private func awaitReaders() async {
        let end = MonotonicClock.now() + UInt64(plan.giveUpSeconds * 1e9)
        while MonotonicClock.now() < end, !Interruption.isRequested,
            partitions.contains(where: { !$0.state.withLock { $0.due.isEmpty } })
        {
            try? await Task.sleep(for: .milliseconds(5))
        }
        for partition in partitions { partition.giveUpRest() }
    }

    private func send(
        _ client: StrataClient, _ number: Int, _ schedule: ArrivalSchedule, until end: UInt64, _ live: LiveCounters
    ) async {
        let (partition, codec) = (partitions[number], ingest.codec(UInt32(number)))
        let records = UInt64(plan.recordsPerBatch)
        let giveUp = UInt64(plan.giveUpSeconds * 1e9)
        let isFollowed = plan.workload == .deliver
        let producer = ingest.producer(client, UInt32(number)) { batch, result in
            partition.settle(batch, result)
            guard case .success = result else { return live.add(error: records) }
            live.add(ok: records)
            if !isFollowed, let waited = partition.complete(batch) { live.record(waited) }
        }
        async let running: Void = producer.run()
        var schedule = schedule
        while schedule.due < end, !Interruption.isRequested {
            let due = schedule.due
            schedule.advance()
            var now = MonotonicClock.now()
            if now < due {
                try? await Task.sleep(for: .nanoseconds(due - now), tolerance: .zero)
                now = MonotonicClock.now()
                let late = now - min(due, now)
                partition.state.withLock { $0.lateness.record(late) }
            }
            guard now < due + giveUp else {
                partition.giveUp(due: due, now: now)
                continue
            }
            let batch = partition.begin(due: due)
            do {
                try await producer.send(codec.encode(batch), id: batch)
            } catch {
                partition.settle(batch, .failure(error))
                break
            }
        }
        producer.finish()
        await running
    }

    private func trial(_ rate: Double, _ window: Range<UInt64>) -> RateTrial {
        var trial = RateTrial(
            offeredPerSecond: rate, window: window, done: [], failed: [], lateness: LatencyHistogram(),
            weight: plan.recordsPerBatch)
        for partition in partitions {
            partition.state.withLock { state in
                trial.done += state.done
                trial.failed += state.failed
                trial.lateness.merge(state.lateness)
            }
        }
        return trial
    }
}
