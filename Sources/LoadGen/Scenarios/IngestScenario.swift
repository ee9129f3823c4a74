// The ingest load: record batches to every partition of some topics at once, over gRPC or Kafka's protocol. Every batch
// is different and is computed from its number. Each partition has a ledger of its acknowledged batches.
import Base
import LabCluster
import LabKit
package import LoadCore
import Records
import StrataClient
import UserInput

struct IngestPlan: Sendable {
    /// The protocol that carries the batches. It also decides which client creates the topics.
    enum Client: Sendable {
        case grpc, kafka
        /// Brokers of another system, which speak only Kafka's protocol.
        case foreignKafka
    }

    var endpoints: [String]
    /// The first topic's name. Further ones have a number before it.
    var topic: String
    /// The partitions of each topic.
    var partitions: UInt32 = 6
    var warmupSeconds: Double
    var windowSeconds: Double
    var seed: UInt64
    /// The timestamp of all records, in milliseconds since 1970.
    var timestamp: Int64
    var topicCount: Int = 1
    /// Whether the topic is the user's, and is there already.
    var isExisting: Bool = false
    var client: Client = .grpc
    /// Replicas per partition; nil for the cluster's default.
    var replicas: UInt32?
    /// Topic settings, by name.
    var settings: [String: String] = [:]
    var shape: BatchShape = BatchShape(records: 1000)
    var acks: ProducerAcks = .quorum
    /// The batches in flight to each partition.
    var batchesInFlight: Int = 6
    /// The batches in flight to all partitions together, in place of `batchesInFlight`.
    var batchesInFlightInAll: Int?
    /// Readers of each partition that must have a batch before it is done.
    var readers: Int = 0
    var giveUpSeconds: Double = LoopPlan.giveUpSecondsUsual

    /// The batches in flight that an open loop allows for each partition.
    static let batchesInFlightPaced: Int = 16
    private static let topicsAtATime: Int = 32

    /// The clients of the load loop. Each client has one batch in flight.
    var clients: Int { batchesInFlightInAll ?? topicCount * Int(partitions) * batchesInFlight }

    var topics: [String] { OwnedData.topicNames(first: topic, count: topicCount) }

    /// Whether Strata may remove the records that later ones of the same key replace.
    var isCompacted: Bool { shape.keys > 0 && client != .foreignKafka && Self.compacts(settings) }

    /// The topics' `delete.retention.ms`; 0 if it is not written as a number.
    var deleteRetentionMilliseconds: UInt64 { settings["delete.retention.ms"].map { UInt64($0) ?? 0 } ?? 86_400_000 }

    /// Whether the topics' own settings may remove their oldest records.
    var hasRetention: Bool {
        ["retention.bytes", "retention.ms"].contains { settings[$0].map { $0 != "-1" } ?? false }
    }

    static func compacts(_ settings: [String: String]) -> Bool {
        TypedValue.list(settings["cleanup.policy"] ?? "").contains { TypedValue.word($0) == "compact" }
    }

    /// The partitions of all topics.
    var logs: [TopicWire.Log] {
        topics.flatMap { topic in (0..<partitions).map { (topic, $0) } }.enumerated().map { index, place in
            let codec = IngestCodec(
                seed: seed, log: index, partitions: Int(partitions), shape: shape, timestamp: timestamp)
            return TopicWire.Log(topic: place.0, partition: place.1, codec: codec)
        }
    }

    /// Describes the load for a result's title.
    func title(isPaced: Bool) -> String {
        var parts = ["\(shape.recordBytes.sizeText) records", "batches of \(shape.records)"]
        if shape.keys > 0 { parts.append("\(NumberText.grouped(UInt64(shape.keys))) keys") }
        if shape.tombstonePercent > 0 { parts.append("\(shape.tombstonePercent) % tombstones") }
        if let payload = shape.payload { parts.append("values \(payload.text)") }
        if shape.compression != .none {
            parts.append("\(shape.compression)" + (shape.payload == nil ? " on half-random values" : ""))
        }
        let places = NumberText.counted(Int(partitions), "partition")
        parts.append(topicCount > 1 ? "\(topicCount) topics of \(places)" : places)
        let (each, rest) = clients.quotientAndRemainder(dividingBy: topicCount * Int(partitions))
        let count = rest == 0 ? each : clients
        let inFlight = "\(count) \(count == 1 ? "batch" : "batches") in flight \(rest == 0 ? "each" : "in all")"
        parts += [isPaced ? "Poisson arrivals" : inFlight, "acks=\(acks.rawValue)"]
        if client != .grpc { parts.append("Kafka's protocol") }
        let until =
            readers == 0 ? "it is acknowledged" : readers == 1 ? "a reader has it" : "\(readers) readers have it"
        var title = parts.joined(separator: ", ")
        title += isPaced ? "; latency is from when a batch is due until \(until)" : "; latency is a batch's"
        if !isPaced, readers > 0 { title += ", until \(until)" }
        if isExisting { title += "; to an existing topic, not read back" }
        if let replicas { title += "; replicas: \(replicas)" }
        for (name, value) in settings.sorted(by: { $0.key < $1.key }) { title += "; \(name)=\(value)" }
        return title
    }

    func kafka() throws(LoadGenError) -> KafkaDriver {
        KafkaDriver(bootstrap: try endpoints.map(SocketAddress.init(parsing:)), access: ClusterAccess.current)
    }

    /// A client for batches, which the caller closes.
    func connect(timeoutSeconds: Double) throws(LoadGenError) -> any BatchClient {
        guard client == .grpc else { return try kafka() }
        let options = ClientOptions(requestTimeout: .seconds(timeoutSeconds))
        return try ClusterAccess.current.connect(endpoints, options: options)
    }

    /// The time for making the topics, and again for their elections. It grows with their partitions.
    private var setupSeconds: Double { IngestScenario.leadersSeconds + 0.03 * Double(topicCount * Int(partitions)) }

    /// Returns when every partition has a leader.
    func createTopics() async throws {
        guard !isExisting else { return try await waitForLeaders() }
        if client == .foreignKafka {
            for topic in topics {
                try await kafka().create(
                    topic, partitions: partitions, replicas: replicas.map(Int.init), settings: settings)
            }
        } else {
            try await forEachTopic { topic, client in
                try await client.createTopic(
                    topic, partitions: partitions, replicationFactor: replicas, settings: settings)
            }
        }
        try await waitForLeaders()
    }

    func waitForLeaders() async throws {
        guard client != .foreignKafka else {
            for topic in topics { try await kafka().waitForLeaders(topic, partitions: partitions) }
            return
        }
        try await forEachTopic { topic, client in
            try await IngestScenario.waitForLeaders(topic, partitions: partitions, client, seconds: setupSeconds)
        }
    }

    /// Works on several topics at a time, because a load may have thousands.
    private func forEachTopic(_ body: @escaping @Sendable (String, StrataClient) async throws -> Void) async throws {
        let options = ClientOptions(requestTimeout: .seconds(setupSeconds))
        try await withStrataClient(endpoints, options: options) { client in
            try await withThrowingTaskGroup(of: Void.self) { group in
                for (index, topic) in topics.enumerated() {
                    if index >= Self.topicsAtATime { try await group.next() }
                    try Interruption.check()
                    group.addTask { try await body(topic, client) }
                }
                try await group.waitForAll()
            }
        }
    }
}

/// Writes the batches of all partitions. In a closed loop, each client stays with one partition if the clients divide
/// evenly among the partitions; otherwise the partitions take turns. In an open loop, each batch goes to a random
/// partition. A stalled partition then soon blocks all others, as it does in a producer's buffer.
struct BatchWriter: LoopWorkload, Sendable {
    private(set) var logs: [TopicWire.Log]
    private(set) var ledgers: [IngestLedger]
    private(set) var failure: LoadGenError?
    /// Set when a partition accepts no batch at all. The load then ends, and its row says why.
    private(set) var isExhausted: Bool = false
    private var nextBatch: [UInt64]
    private var current: [(log: Int, batch: UInt64)] = []
    private var random: SeededRandom
    private var isPaced: Bool = false
    private var begun: Int = 0

    init(_ logs: [TopicWire.Log], seed: UInt64) {
        self.logs = logs
        ledgers = logs.map { IngestLedger(recordsPerBatch: $0.codec.shape.records) }
        nextBatch = logs.map { _ in 0 }
        random = SeededRandom(seed: seed)
    }

    mutating func prepare(for plan: LoopPlan) {
        current = Array(repeating: (0, 0), count: plan.clients)
        isPaced = plan.pace != nil
    }

    var scratchBytes: Int { 0 }
    var weight: Int { logs[0].codec.shape.records }

    mutating func begin(_ client: Int, due: UInt64) -> Int {
        let log = isPaced ? random.below(logs.count) : (current.count % logs.count == 0 ? client : begun) % logs.count
        begun += 1
        current[client] = (log, nextBatch[log])
        nextBatch[log] += 1
        if ledgers[log].entries >= IngestLedger.entriesMax {
            failure = .failed("so many batches of a partition failed that the run can't check it any more")
        }
        return 0
    }

    func request(_ client: Int, in scratch: UnsafeMutableRawBufferPointer) -> Request {
        let (log, batch) = current[client]
        return .produce(log: log, number: batch, batch: logs[log].codec.encode(batch))
    }

    mutating func complete(_ client: Int, _ reply: Reply) -> Completion {
        guard case .stored(let offset) = reply else { return .mismatch }
        let (log, batch) = current[client]
        ledgers[log].acknowledge(batch: batch, baseOffset: offset)
        // The readers of the next trial begin here.
        logs[log].offset = max(logs[log].offset, offset)
        return .done
    }

    mutating func abandon(_ client: Int, mayBeApplied: Bool) {
        let (log, batch) = current[client]
        if mayBeApplied { ledgers[log].markUnknown(batch: batch) } else { ledgers[log].countRefusal() }
        if ledgers[log].isOnlyRefused { isExhausted = true }
    }
}

/// A load on new topics. All its trials write to the same ones.
struct TopicLoad: Sendable {
    let plan: IngestPlan
    private var writer: BatchWriter
    private var trials: UInt64 = 0

    /// Up to this many partitions, each producer looks up its own leader.
    private static let lookupsMax: Int = 100

    /// Creates the topics.
    init(_ plan: IngestPlan) throws(LoadGenError) {
        self.plan = plan
        writer = BatchWriter(plan.logs, seed: plan.seed)
        try Blocking.run { try await plan.createTopics() }
    }

    /// One for each partition.
    var ledgers: [IngestLedger] { writer.ledgers }

    /// Runs one window on the calling thread.
    /// - Parameter rate: records per second; nil for a closed loop.
    mutating func run(
        rate: Double? = nil, profile: RateProfile? = nil, seconds: Double? = nil, control: LoopControl? = nil,
        onInterruption: InterruptionRule = .fail, live: LiveCounters
    ) throws(LoadGenError) -> LoopResult {
        var loop = LoopPlan(
            clients: plan.clients, warmupSeconds: plan.warmupSeconds, windowSeconds: seconds ?? plan.windowSeconds)
        trials += 1
        loop.pace = rate.map {
            Pace(
                arrivals: .poisson(seed: plan.seed &+ trials), perSecond: $0 / Double(plan.shape.records),
                profile: profile)
        }
        (loop.giveUpSeconds, loop.control, loop.onInterruption) = (plan.giveUpSeconds, control, onInterruption)
        if plan.client != .grpc { try DescriptorLimit.require(connections: writer.logs.count * (1 + plan.readers)) }
        writer.prepare(for: loop)
        let client = try plan.connect(timeoutSeconds: plan.giveUpSeconds)
        defer { try? Blocking.run { await client.close() } }
        // One answer tells the client all leaders. Thousands of producers and readers that each ask would stall it.
        if writer.logs.count > Self.lookupsMax, let strata = client as? StrataClient {
            _ = try Blocking.run { [topics = plan.topics] in try await strata.topics(topics) }
        }
        let wire = TopicWire(writer.logs, by: client, acks: plan.acks, readers: plan.readers)
        defer { wire.close() }
        return try LoadLoop.run(loop, &writer, over: wire, live: live)
    }

    func row(_ tally: LoopTally, scenario: String, rate: Double? = nil) -> ScenarioResult {
        var row = ScenarioResult(
            tally, scenario: scenario, operation: plan.readers > 0 ? "produce to consume" : "produce",
            title: plan.title(isPaced: rate != nil), clients: plan.clients, offered: rate,
            operationBytes: plan.shape.meanRecordBytes)
        row.frontEnd = plan.client == .grpc ? "gRPC" : "Kafka's protocol"
        return row
    }
}

package enum IngestScenario {
    static let leadersSeconds: Double = 20

    /// Returns when every partition has a leader.
    static func createTopic(_ topic: String, partitions: UInt32, _ client: StrataClient) async throws {
        try await client.createTopic(topic, partitions: partitions)
        try await waitForLeaders(topic, partitions: partitions, client)
    }

    /// Creates a topic of one partition and returns its leader, once that has stored a record.
    package static func createLog(_ topic: String, endpoints: [SocketAddress]) throws(LoadGenError) -> SocketAddress {
        let leader = try Blocking.run {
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
    static func waitForLeaders(
        _ topic: String, partitions: UInt32, _ client: StrataClient, seconds: Double = leadersSeconds
    ) async throws {
        let deadline = MonotonicClock.now() + UInt64(seconds * 1e9)
        while MonotonicClock.now() < deadline {
            try Interruption.check()
            let found = try await client.topics([topic]).first { $0.name == topic }
            let leaders = found?.partitions.count { $0.leader != nil } ?? 0
            if leaders == Int(partitions) { return }
            try await Task.sleep(for: .milliseconds(20))
        }
        throw LoadGenError.cluster(
            "not every partition of \(topic) has a leader after \(NumberText.fixed(seconds, 0)) s")
    }
}
