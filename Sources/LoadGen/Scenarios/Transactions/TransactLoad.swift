// The workload `transact`: producers that write as fast as they can, and commit after a time or a number of records.
// Without transactions the same producers are only idempotent, which is the baseline.
import Base
import LabKit
import LoadCore
import Records
import StrataClient
import Synchronization

/// The options of `transact`.
struct TransactPlan: Hashable, Sendable {
    /// Used unless `records` is set.
    var commitMilliseconds: Int = 100
    /// The records of each transaction.
    var records: Int?
    var abortPercent: Int = 5
    /// False for the baseline. With `records`, the baseline still waits after that many records; it ignores the
    /// interval.
    var isTransactional: Bool = true

    /// The longest `--commit-interval`. An option beyond this bound, or beyond the next two, is refused.
    static let commitMillisecondsMax: Int = 60_000
    /// The most records of one transaction.
    static let recordsMax: Int = 1_000_000
    /// The most `--clients`; each is a producer.
    static let producersMax: Int = 256
    /// The batches in flight to each partition: the most that Kafka allows an idempotent producer.
    static let batchesInFlight: Int = 5

    /// The timeout of a transaction.
    var timeoutMilliseconds: Int { commitMilliseconds + 30_000 }

    /// For a result's title.
    var text: String {
        let size = records.map { NumberText.counted($0, "record") }
        guard isTransactional else {
            return "no transactions" + (size.map { ", \($0) at a time; latency is theirs" } ?? "; latency is a batch's")
        }
        return (size.map { "transactions of \($0)" } ?? "a commit every \(commitMilliseconds) ms")
            + ", \(abortPercent) % aborted; latency is a transaction's"
    }
}

/// One run of `transact`.
final class TransactLoad: TransactionalWorkload {
    let ledger: TransactionLedger
    let plan: TransactPlan
    let ingest: IngestPlan
    private let producers: Int
    /// Whether an operation failed, or was left unfinished.
    private let isBroken: Atomic<Bool> = Atomic(true)

    init(_ plan: TransactPlan, ingest: IngestPlan, producers: Int) {
        self.plan = plan
        self.ingest = ingest
        self.producers = producers
        ledger = TransactionLedger(topics: [ingest.topic], partitions: ingest.partitions)
    }

    /// The operations that one producer has in flight. If it never waits, they are its batches. Otherwise it has one
    /// transaction, or one group of `records` in the baseline.
    var operationsInFlight: Int {
        plan.isTransactional || plan.records != nil ? 1 : TransactPlan.batchesInFlight * Int(ingest.partitions)
    }

    /// Ends at the first failure, which the result names.
    /// - Returns: the result and the rows: first that of the records, then, with transactions, that of the commits.
    func run(live: LiveCounters) throws(LoadGenError) -> (result: LoopResult, rows: [ScenarioResult]) {
        var loop = LoopPlan(
            clients: producers * operationsInFlight, warmupSeconds: ingest.warmupSeconds,
            windowSeconds: ingest.windowSeconds)
        loop.giveUpSeconds = max(ingest.giveUpSeconds, Double(plan.timeoutMilliseconds) / 1000)
        loop.onInterruption = .endWindow
        let (result, commits) = try TaskWire.run(loop, live: live) { gate in
            await withDiscardingTaskGroup { group in
                for number in 0..<self.producers {
                    group.addTask {
                        do { try await TransactProducer(self, number: number, gate: gate).run() } catch {
                            gate.abort(error)
                        }
                    }
                }
            }
        }
        isBroken.store(result.firstError != nil, ordering: .relaxed)
        return (result, rows(result.all, commits: commits))
    }

    func readBack(_ client: StrataClient, live: LiveCounters) async throws -> String? {
        let timeout = Double(plan.timeoutMilliseconds) / 1000
        let open = try await ledger.waitForOpenTransactions(timeoutSeconds: timeout, client)
        try await ledger.readToEnd(topic: 0, by: 0, client, live: live)
        // Without transactions, a failure may leave a part of a batch.
        if open == nil, plan.isTransactional || !isBroken.load(ordering: .relaxed) {
            ledger.checker.withLock { $0.finish(0) }
        }
        return open
    }

    private func rows(_ all: LoopTally, commits: LoopTally) -> [ScenarioResult] {
        func row(_ tally: LoopTally, _ name: String, _ operation: String, _ title: String, bytes: Int) -> ScenarioResult
        {
            ScenarioResult(
                tally, scenario: name, operation: operation, title: title, clients: producers, offered: nil,
                operationBytes: bytes, seconds: all.windowSeconds)
        }
        let shape = ingest.shape
        let title =
            "\(shape.recordBytes.sizeText) records, batches of \(min(shape.records, plan.records ?? .max)), "
            + "\(NumberText.counted(Int(ingest.partitions), "partition")), "
            + (ingest.client == .grpc ? "the Swift client, " : "Kafka's protocol, ") + plan.text
        let records = row(all, "transact", "produce", title, bytes: shape.meanRecordBytes)
        guard plan.isTransactional else { return [records] }
        let caption = "the commits of transact; latency is from when the last batch was sent"
        return [records, row(commits, "transact_commit", "commit", caption, bytes: 0)]
    }
}

/// One producer of `transact`. Its batches go to the partitions in turn.
private final class TransactProducer {
    /// Waits for the acknowledgement of a batch.
    private typealias Pending = @Sendable () async throws -> Void
    private typealias Send = (_ values: [[UInt8]], _ partition: UInt32) async throws -> Pending
    /// Runs a transaction on these partitions. It aborts if the body throws ``PlannedAbort``.
    private typealias Transact = (_ partitions: [UInt32], _ body: (Send) async throws -> Void) async throws -> Void

    private let load: TransactLoad
    private let plan: TransactPlan
    private let id: String
    private let gate: TaskWire.Gate
    /// The number of the producer's first client in the loop.
    private let client: Int
    private var random: SeededRandom
    private var nextPartition: UInt32
    /// The batches without an acknowledgement, the oldest first.
    private var inFlight: [Pending] = []
    private let budget: WriteBudget? = .current

    init(_ load: TransactLoad, number: Int, gate: TaskWire.Gate) {
        self.load = load
        self.gate = gate
        client = number * load.operationsInFlight
        plan = load.plan
        id = load.ledger.transactionalID(number)
        random = SeededRandom(seed: load.ingest.seed, stream: 9300 + UInt64(number))
        nextPartition = UInt32(number) % load.ingest.partitions
    }

    func run() async throws {
        guard load.ingest.client == .grpc else { return try await runByKafka() }
        let topic = load.ingest.topic
        try await withStrataClient(load.ingest.endpoints) { client in
            guard plan.isTransactional else {
                return try await client.withProducer { producer in
                    try await writePlainly { values, partition in
                        try await Self.send(values) { try await producer.enqueue($0, to: topic, partition: partition) }
                    }
                }
            }
            let producer = try await client.transactionalProducer(
                id: id, timeout: .milliseconds(plan.timeoutMilliseconds))
            try await writeTransactions { _, body in
                try await producer.withTransaction { open in
                    try await body { values, partition in
                        try await Self.send(values) { try await open.enqueue($0, to: topic, partition: partition) }
                    }
                }
            }
            await producer.close()
        }
    }

    /// The Swift client forms its own batches, so each record has its receipt.
    private static func send(
        _ values: [[UInt8]], by enqueue: (OutgoingRecord) async throws -> PendingReceipt
    ) async throws -> Pending {
        var receipts: [PendingReceipt] = []
        receipts.reserveCapacity(values.count)
        for value in values { receipts.append(try await enqueue(OutgoingRecord(value: value))) }
        return { [receipts] in
            for pending in receipts { _ = try await pending.receipt }
        }
    }

    private func runByKafka() async throws {
        let producer = KafkaSequencedProducer(
            topic: load.ingest.topic, transactionalID: plan.isTransactional ? id : nil)
        try await producer.start(
            by: try load.ingest.kafka(), partitions: load.ingest.partitions,
            timeoutMilliseconds: Int32(plan.timeoutMilliseconds))
        let timestamp = load.ingest.timestamp
        let send: Send = { values, partition in
            var batch = RecordBatch(reservingBytes: values.count * (values[0].count + 12))
            for value in values { batch.append(key: nil, value: value, timestamp: timestamp) }
            return try producer.send(batch, to: partition)
        }
        guard plan.isTransactional else { return try await writePlainly(send) }
        try await writeTransactions { partitions, body in
            try await producer.begin(partitions: partitions)
            do {
                try await body(send)
            } catch let abort as PlannedAbort {
                try await producer.end(commits: false)
                throw abort
            }
            try await producer.end(commits: true)
        }
    }

    /// The interval counts from one transaction's last batch to the next one's, so it includes the commit. After a
    /// slow commit, a transaction still gets half of the interval.
    private func writeTransactions(_ transact: Transact) async throws {
        var lastSent = MonotonicClock.now()
        while await gate.next(client) {
            let (start, interval) = (MonotonicClock.now(), UInt64(plan.commitMilliseconds) * 1_000_000)
            let due = max(lastSent + interval, start + interval / 2)
            let transaction = load.ledger.checker.withLock { $0.begin() }
            let aborts = random.chance(plan.abortPercent, in: 100)
            var records = 0
            do {
                try await transact(nextPartitions) { send in
                    repeat {
                        let count = min(load.ingest.shape.records, (plan.records ?? .max) - records)
                        inFlight.append(try await write(count, in: transaction, send))
                        records += count
                    } while plan.records.map({ records < $0 }) ?? (MonotonicClock.now() < due && !gate.isEnding)
                    lastSent = MonotonicClock.now()
                    try await drain(to: 0)
                    if aborts { throw PlannedAbort() }
                    load.ledger.checker.withLock { $0.requestCommit(transaction) }
                }
                load.ledger.checker.withLock { $0.end(transaction, as: .committed) }
                gate.finishPart(client, since: lastSent)
                gate.finish(client, weight: records)
            } catch is PlannedAbort {
                load.ledger.checker.withLock { $0.end(transaction, as: .aborted) }
                gate.finish(client, weight: 0)
            }
        }
    }

    /// Writes without transactions. The checker treats each batch as a transaction that its acknowledgement commits.
    /// The producer's clients take turns, and the oldest acknowledgement frees the next client.
    private func writePlainly(_ send: Send) async throws {
        let (records, clients) = (plan.records ?? load.ingest.shape.records, load.operationsInFlight)
        var nextClient = 0
        while true {
            try await drain(to: clients - 1)
            let current = client + nextClient
            nextClient = (nextClient + 1) % clients
            guard await gate.next(current) else { return try await drain(to: 0) }
            var rest = records
            while rest > 0 {
                let count = min(load.ingest.shape.records, rest)
                rest -= count
                let batch = load.ledger.checker.withLock { $0.begin() }
                load.ledger.checker.withLock { $0.requestCommit(batch) }
                let pending = try await write(count, in: batch, send)
                inFlight.append { [load, gate, isLast = rest == 0] in
                    try await pending()
                    load.ledger.checker.withLock { $0.end(batch, as: .committed) }
                    if isLast { gate.finish(current, weight: records) }
                }
            }
        }
    }

    private var inFlightMax: Int { TransactPlan.batchesInFlight * Int(load.ingest.partitions) }

    /// The partitions that the next transaction may write to.
    private var nextPartitions: [UInt32] {
        let all = load.ingest.partitions
        let batches = plan.records.map { UInt32(($0 - 1) / load.ingest.shape.records + 1) } ?? all
        return (0..<min(batches, all)).map { (nextPartition + $0) % all }
    }

    private func write(_ count: Int, in transaction: Int, _ send: Send) async throws -> Pending {
        try await drain(to: inFlightMax - 1)
        while budget?.admits() == false, !gate.isEnding {
            try await drain(to: 0)
            try await Task.sleep(for: .milliseconds(5))
        }
        let first = load.ledger.checker.withLock { $0.write(count, in: transaction) }
        let sizes = load.ingest.shape.recordBytes
        let values = (first.index..<first.index + count).map { index in
            TransactionValue.encode(
                TransactionValue.Record(transaction: transaction, index: index),
                bytes: sizes.lowerBound + (sizes.count > 1 ? random.below(sizes.count) : 0))
        }
        defer { nextPartition = (nextPartition + 1) % load.ingest.partitions }
        guard let budget else { return try await send(values, nextPartition) }
        let charged = budget.charge(bytes: count * sizes.upperBound)
        let pending = try await send(values, nextPartition)
        return {
            defer { budget.settle(charged) }
            try await pending()
        }
    }

    private func drain(to count: Int) async throws {
        while inFlight.count > count { try await inFlight.removeFirst()() }
    }
}

/// Thrown in the body of a transaction to abort it.
struct PlannedAbort: Error {}
