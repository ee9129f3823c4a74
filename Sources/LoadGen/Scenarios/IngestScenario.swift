// Ingest: record batches to every partition of one topic at once, pipelined to each partition's leader over gRPC. Every
// batch is different and computed from its number; what was acknowledged goes into a ledger per partition.
import Base
import LabKit
package import LoadCore
import StrataClient
import Synchronization

struct IngestPlan: Sendable {
    var endpoints: [String]
    var topic: String
    var partitions: UInt32 = 6
    /// Replicas per partition; nil for the cluster's default.
    var replicas: UInt32?
    /// Topic settings, by name.
    var settings: [String: String] = [:]
    /// Names the row.
    var scenario = "ingest"
    var recordBytes = 100
    var recordsPerBatch = 1000
    /// The acknowledgement level of each batch.
    var acks = Acks.quorum
    /// The limit of queued and sent batches per partition.
    var batchesInFlight = 6
    var warmupSeconds: Double
    var windowSeconds: Double
    var seed: UInt64
    /// The timestamp of all records, in milliseconds since 1970.
    var timestamp: Int64
    /// The pause between two batches of a partition, for loads that should not saturate.
    var pause = Duration.zero
    /// Checked before each batch; true ends the load early.
    var isStopped: @Sendable () -> Bool = { false }

    /// Describes the load for a result's title.
    var title: String { "\(recordBytes) B records, batches of \(recordsPerBatch), acks=\(acks.rawValue)" }

    func producer(
        _ client: StrataClient, _ partition: UInt32, completion: @escaping PartitionProducer.Completion
    ) -> PartitionProducer {
        PartitionProducer(
            client, topic: topic, partition: partition,
            acks: acks == .quorum ? .quorum : acks == .leader ? .leader : .none, batchesMax: batchesInFlight,
            completion: completion)
    }

    func batchProducer(
        _ client: StrataClient, _ partition: UInt32, completion: @escaping BatchCompletion
    ) -> any BatchProducer {
        producer(client, partition) { completion($0, $1.map(\.baseOffset)) }
    }

    func codec(_ partition: UInt32) -> IngestCodec {
        IngestCodec(
            seed: seed, partition: partition, recordBytes: recordBytes, recordsPerBatch: recordsPerBatch,
            timestamp: timestamp)
    }
}

/// One partition under load; shared by the task that sends and the connection that answers.
private final class IngestPartition: Sendable {
    struct State {
        var ledger = IngestLedger()
        var sentAt: [UInt64: UInt64] = [:]
        var service = LatencyHistogram()
        var counts = OperationCounts()
        var firstError: String?
    }

    let state = Mutex(State())
    private let window: Range<UInt64>
    private let live: LiveCounters
    private let recordsPerBatch: UInt64

    init(window: Range<UInt64>, live: LiveCounters, recordsPerBatch: Int) {
        self.window = window
        self.live = live
        self.recordsPerBatch = UInt64(recordsPerBatch)
    }

    func began(_ batch: UInt64) {
        let now = MonotonicClock.now()
        state.withLock { $0.sentAt[batch] = now }
    }

    func completed(_ batch: UInt64, _ result: Result<UInt64, ClientError>) {
        let now = MonotonicClock.now()
        state.withLock { state in
            let sent = state.sentAt.removeValue(forKey: batch) ?? now
            switch result {
            case .success(let baseOffset):
                state.ledger.acknowledge(batch: batch, baseOffset: baseOffset)
                live.add(ok: recordsPerBatch)
                live.record(now - sent)
                if state.service.record(from: sent, to: now, in: window) { state.counts.ok += recordsPerBatch }
            case .failure(let error) where error.code == .unknown || error.code == .closed:
                state.ledger.markUnknown(batch: batch)
                state.counts.unknown += recordsPerBatch
                live.add(unknown: recordsPerBatch)
                if state.firstError == nil { state.firstError = error.description }
            case .failure(let error):
                state.ledger.markRefused(batch: batch)
                state.counts.error += recordsPerBatch
                live.add(error: recordsPerBatch)
                if state.firstError == nil { state.firstError = error.description }
            }
        }
    }
}

struct IngestOutcome: Sendable {
    var result: ScenarioResult
    /// One for each partition.
    var ledgers: [IngestLedger]
    var firstError: String?
}

package enum IngestScenario {
    private static let leadersSeconds = 20.0

    static func run(_ plan: IngestPlan, live: LiveCounters) async throws -> IngestOutcome {
        try await withStrataClient(plan.endpoints) { client in
            try await createTopic(
                plan.topic, partitions: plan.partitions, replicas: plan.replicas, settings: plan.settings, client)
            return try await load(plan, live) { plan.batchProducer(client, $0, completion: $1) }
        }
    }

    /// Returns when every partition has a leader.
    /// - Parameter replicas: of each partition; nil for the cluster's default.
    static func createTopic(
        _ topic: String, partitions: UInt32, replicas: UInt32? = nil, settings: [String: String] = [:],
        _ client: StrataClient
    ) async throws {
        try await client.createTopic(topic, partitions: partitions, replicationFactor: replicas, settings: settings)
        try await waitForLeaders(topic, partitions: partitions, client)
    }

    /// Creates a topic of one partition and returns its leader, once that has stored a record.
    package static func createLog(_ topic: String, endpoints: [SocketAddress]) throws(LoadGenError) -> SocketAddress {
        let leader: String? = try Blocking.run {
            try await withStrataClient(endpoints.map(\.description)) { (client: StrataClient) -> String? in
                try await createTopic(topic, partitions: 1, client)
                _ = try await client.produce(topic: topic, partition: 0, records: [OutgoingRecord(value: "first")])
                return try await client.topics([topic]).first?.partitions.first?.leader
            }
        }
        guard let leader else { throw .cluster("\(topic) has lost its leader") }
        return try SocketAddress(parsing: leader)
    }

    /// Waits until every partition has a leader.
    static func waitForLeaders(_ topic: String, partitions: UInt32, _ client: StrataClient) async throws {
        let deadline = MonotonicClock.now() + UInt64(leadersSeconds * 1e9)
        while MonotonicClock.now() < deadline {
            try Interruption.check()
            let found = try await client.topics([topic]).first { $0.name == topic }
            let leaders = found?.partitions.count { $0.leader != nil } ?? 0
            if leaders == Int(partitions) { return }
            try await Task.sleep(for: .milliseconds(20))
        }
        throw LoadGenError.cluster(
            "not every partition of \(topic) has a leader after \(NumberText.fixed(leadersSeconds, 0)) s")
    }

    /// Runs the load on a topic that exists.
    /// - Parameter makeProducer: of a partition.
    static func load(
        _ plan: IngestPlan, _ live: LiveCounters,
        _ makeProducer: (UInt32, @escaping BatchCompletion) -> any BatchProducer
    ) async throws -> IngestOutcome {
        let start = MonotonicClock.now() + UInt64(plan.warmupSeconds * 1e9)
        let window = start..<start + UInt64(plan.windowSeconds * 1e9)
        let partitions = (0..<plan.partitions).map { _ in
            IngestPartition(window: window, live: live, recordsPerBatch: plan.recordsPerBatch)
        }
        await withTaskGroup(of: Void.self) { group in
            for (number, partition) in partitions.enumerated() {
                let codec = plan.codec(UInt32(number))
                let producer = makeProducer(UInt32(number)) { partition.completed($0, $1) }
                group.addTask { await producer.run() }
                group.addTask { await send(producer, partition, codec, plan, until: window.upperBound) }
            }
            group.addTask { await show(partitions, live, plan, until: window.upperBound) }
        }
        try Interruption.check()
        return outcome(plan, partitions)
    }

    private static func send(
        _ producer: any BatchProducer, _ partition: IngestPartition, _ codec: IngestCodec, _ plan: IngestPlan,
        until end: UInt64
    ) async {
        var batch: UInt64 = 0
        while MonotonicClock.now() < end, !Interruption.isRequested, !plan.isStopped(),
            batch < IngestLedger.batchesMax
        {
            let bytes = codec.encode(batch)
            partition.began(batch)
            do {
                try await producer.send(bytes, id: batch)
            } catch {
                partition.completed(batch, .failure(error as? ClientError ?? ClientError(.unknown, "\(error)")))
                break
            }
            batch += 1
            if plan.pause > .zero { try? await Task.sleep(for: plan.pause) }
        }
        await producer.finish()
    }

    private static func show(
        _ partitions: [IngestPartition], _ live: LiveCounters, _ plan: IngestPlan, until end: UInt64
    ) async {
        while MonotonicClock.now() < end, !Interruption.isRequested, !plan.isStopped() {
            live.show(merged(partitions))
            try? await Task.sleep(for: .milliseconds(250))
        }
    }

    private static func merged(_ partitions: [IngestPartition]) -> LatencyHistogram {
        var service = LatencyHistogram()
        for partition in partitions { service.merge(partition.state.withLock { $0.service }) }
        return service
    }

    private static func outcome(_ plan: IngestPlan, _ partitions: [IngestPartition]) -> IngestOutcome {
        let counts = partitions.reduce(OperationCounts()) { $0 + $1.state.withLock { $0.counts } }
        let rate = Double(counts.ok) / plan.windowSeconds
        var title = "\(plan.recordBytes) B records, batches of \(plan.recordsPerBatch), \(plan.partitions) partitions, "
        title += "\(plan.batchesInFlight) batches in flight each, acks=\(plan.acks.rawValue); latency is a batch's"
        if let replicas = plan.replicas { title += "; replicas: \(replicas)" }
        for (name, value) in plan.settings.sorted(by: { $0.key < $1.key }) { title += "; \(name)=\(value)" }
        var result = ScenarioResult(
            scenario: plan.scenario, operation: "produce", title: title, loop: .closed, clients: Int(plan.partitions),
            windowSeconds: plan.windowSeconds, counts: counts, operationsPerSecond: rate,
            payloadBytesPerSecond: rate * Double(plan.recordBytes))
        result.service = LatencySummary(merged(partitions))
        return IngestOutcome(
            result: result, ledgers: partitions.map { $0.state.withLock { $0.ledger } },
            firstError: partitions.lazy.compactMap { $0.state.withLock { $0.firstError } }.first)
    }
}
