// Transactions during faults. Producers write to an input topic, the workers of a consumer group copy each record to an
// output topic, and readers follow both. The checker must only get outcomes that the client reported.
import Base
import LabKit
import LoadCore
import StrataClient
import Synchronization

/// The load of `chaos --transactions`.
final class TransactionChain: TransactionalWorkload {
    /// Readers by their number in the checker.
    private enum Reader: Int, CaseIterable {
        case leaders, replicas
        /// Begins when all is over.
        case last
    }

    /// How a transaction is meant to end.
    private enum Ending {
        case commit, abort
        /// The client is closed while the transaction is open.
        case vanish
    }

    private struct Vanished: Error {}

    let ledger: TransactionLedger
    private let endpoints: [String]
    private let seed: UInt64
    /// The time that a producer spends in each transaction, and between two.
    private let pause: Duration
    private let isStopped: Atomic<Bool> = Atomic(false)
    private let lastFailure: Mutex<String?> = Mutex(nil)

    /// Indexes of the ledger's topics.
    private static let input: Int = 0
    private static let output: Int = 1
    private static let partitions: UInt32 = 3
    /// One for each producer, and one for each worker. The second is short, to produce unknown outcomes.
    private static let requestTimeouts: [Duration] = [.seconds(10), .seconds(1)]
    private static let timeoutSeconds: Double = 10
    private static let recordsMax: Int = 8
    /// The limit for each producer. It bounds the checker's memory.
    private static let transactionsMax: Double = 50_000
    private static let retryPause: Duration = .milliseconds(100)
    /// At the end, the chain may be without progress for this long.
    private static let drainTime: Duration = .seconds(60)

    /// - Parameter seconds: the run's length; a long one gets fewer transactions a second.
    init(_ endpoints: [String], tag: String, seed: UInt64, seconds: Double) {
        self.endpoints = endpoints
        self.seed = seed
        ledger = TransactionLedger(topics: ["input-\(tag)", "output-\(tag)"], partitions: Self.partitions)
        pause = .seconds(max(0.05, seconds / Self.transactionsMax / 2))
    }

    /// Writes, copies and reads until ``stop()``.
    func run() async throws {
        try await withStrataClient(endpoints) { client in
            for topic in ledger.topics {
                try await client.createTopic(topic, partitions: Self.partitions, replicationFactor: 3)
            }
            await withDiscardingTaskGroup { group in
                for number in Self.requestTimeouts.indices { group.addTask { await self.work(number) } }
                for topic in ledger.topics.indices {
                    for partition in 0..<Self.partitions {
                        group.addTask { await self.follow(topic, partition, by: .leaders, client) }
                        group.addTask { await self.follow(topic, partition, by: .replicas, client) }
                    }
                }
                await withDiscardingTaskGroup { producers in
                    for number in Self.requestTimeouts.indices { producers.addTask { await self.produce(number) } }
                }
                group.cancelAll()
            }
        }
    }

    func stop() { isStopped.store(true, ordering: .relaxed) }

    private var isOver: Bool { isStopped.load(ordering: .relaxed) || Interruption.isRequested }
    private var group: String { "chain-\(ledger.topics[Self.input])" }

    // MARK: producers and workers

    /// Runs one instance of a producer, with a client of its own. The next instance fences it.
    private func instance(
        _ number: Int, _ body: (StrataClient, TransactionalProducer) async throws -> Void
    ) async {
        let options = ClientOptions(requestTimeout: Self.requestTimeouts[number % Self.requestTimeouts.count])
        do {
            try await withStrataClient(endpoints, options: options) { client in
                let producer = try await client.transactionalProducer(
                    id: ledger.transactionalID(number), timeout: .seconds(Self.timeoutSeconds))
                try await body(client, producer)
            }
        } catch {
            if error is ClientError { lastFailure.withLock { $0 = "\(error)" } }
            try? await Task.sleep(for: Self.retryPause)
        }
    }

    /// The last transaction stays open, so that only its timeout can end it.
    private func produce(_ number: Int) async {
        var random = SeededRandom(seed: seed, stream: 9400 + UInt64(number))
        var isLast = false
        while !isLast {
            isLast = isOver
            await instance(number) { client, producer in
                repeat {
                    let ending = isLast ? .vanish : Self.ending(&random)
                    let records = (0...random.below(Self.recordsMax)).map { _ in
                        (UInt32(random.below(Int(Self.partitions))), TransactionChecker.Record?.none)
                    }
                    try await transact(records, ending, producer, consuming: nil, client)
                    try await Task.sleep(for: pause)
                } while !isOver
            }
        }
    }

    /// Copies inputs until the task is cancelled.
    private func work(_ worker: Int, commitsOnly: Bool = false) async {
        var random = SeededRandom(seed: seed, stream: 9500 + UInt64(worker))
        var options = ConsumerOptions()
        options.commitInterval = nil
        while !Task.isCancelled {
            await instance(Self.requestTimeouts.count + worker) { client, producer in
                try await client.withConsumer(group: group, topics: [ledger.topics[Self.input]], options: options) {
                    while let inputs = try await $0.nextRecords(atMost: 100) {
                        // A foreign input gets a copy that the checker can't explain.
                        let foreign = TransactionChecker.Record(transaction: -2, index: 0)
                        let records = inputs.map { input in
                            let record = TransactionValue.decode(input.value?[...])?.record ?? foreign
                            return (UInt32(random.below(Int(Self.partitions))), Optional(record))
                        }
                        let ending = commitsOnly ? .commit : Self.ending(&random)
                        try await transact(records, ending, producer, consuming: $0, client)
                    }
                }
            }
        }
    }

    private static func ending(_ random: inout SeededRandom) -> Ending {
        random.chance(1, in: 200) ? .vanish : random.chance(1, in: 5) ? .abort : .commit
    }

    /// Runs a transaction and reports its outcome. Throws if the producer can't go on.
    /// - Parameter consumer: nil to write inputs.
    private func transact(
        _ records: [(partition: UInt32, input: TransactionChecker.Record?)], _ ending: Ending,
        _ producer: TransactionalProducer, consuming consumer: Consumer?, _ client: StrataClient
    ) async throws {
        let number = ledger.checker.withLock { $0.begin() }
        let topic = ledger.topics[consumer == nil ? Self.input : Self.output]
        do {
            try await producer.withTransaction(consuming: consumer) { transaction in
                var receipts: [PendingReceipt] = []
                for (partition, input) in records {
                    let value = TransactionValue.encode(ledger.checker.withLock { $0.write(in: number) }, copyOf: input)
                    receipts.append(
                        try await transaction.enqueue(OutgoingRecord(value: value), to: topic, partition: partition))
                }
                // Stored records that wait for their commit give readers the chance to see them too early.
                for pending in receipts { _ = try await pending.receipt }
                if consumer == nil { try await Task.sleep(for: pause) }
                switch ending {
                case .commit: ledger.checker.withLock { $0.requestCommit(number) }
                case .abort: throw PlannedAbort()
                case .vanish:
                    await client.close()
                    throw Vanished()
                }
            }
            ledger.checker.withLock { $0.end(number, as: .committed) }
        } catch {
            // Any other failure promises that the transaction has not committed, which is checked.
            let reason = (error as? ClientError)?.reason
            ledger.checker.withLock { $0.end(number, as: reason == .commitUnknown ? .unknown : .aborted) }
            guard error is PlannedAbort || reason == .aborted || reason == .commitUnknown else { throw error }
            if !(error is PlannedAbort) { try await Task.sleep(for: Self.retryPause) }
        }
    }

    // MARK: readers

    /// Follows a partition until the task is cancelled, and resumes at the same position after every failure.
    private func follow(_ topic: Int, _ partition: UInt32, by reader: Reader, _ client: StrataClient) async {
        var options = ReadOptions(follows: true)
        options.allowsFollowers = reader == .replicas
        while !Task.isCancelled {
            try? await ledger.read(topic: topic, partition: partition, by: reader.rawValue, options, client)
            try? await Task.sleep(for: Self.retryPause)
        }
    }

    func readBack(_ client: StrataClient, live: LiveCounters) async throws -> String? {
        if let open = try await ledger.waitForOpenTransactions(timeoutSeconds: Self.timeoutSeconds, client) {
            return open
        }
        try await ledger.readToEnd(topic: Self.input, by: Reader.last.rawValue, client, live: live)
        let backlog = try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { await self.work(0, commitsOnly: true) }
            defer { group.cancelAll() }
            return try await waitForChain(client)
        }
        if let open = try await ledger.waitForOpenTransactions(timeoutSeconds: Self.timeoutSeconds, client) {
            return open
        }
        for reader in Reader.allCases {
            for topic in ledger.topics.indices {
                try await ledger.readToEnd(topic: topic, by: reader.rawValue, client, live: live)
            }
            ledger.checker.withLock { $0.finish(reader.rawValue, isChainDrained: backlog == 0) }
        }
        guard backlog > 0 else { return nil }
        return "the copying between topics is stuck, \(backlog) offsets before the end of its input"
            + (lastFailure.withLock { $0 }.map { "; the last error: \($0)" } ?? "")
    }

    /// Waits until the group has committed all inputs that the last reader got.
    /// - Returns: the offsets that are left when the chain makes no more progress.
    private func waitForChain(_ client: StrataClient) async throws -> UInt64 {
        var (least, deadline) = (UInt64.max, ContinuousClock.now + Self.drainTime)
        while least > 0, .now < deadline {
            try Interruption.check()
            try await Task.sleep(for: Self.retryPause)
            let offsets = try await client.committedOffsets(of: group)
            let backlog = (0..<Self.partitions).reduce(UInt64(0)) { sum, partition in
                let end = ledger.position(of: Reader.last.rawValue, topic: Self.input, partition: partition)
                return sum + end - min(end, offsets.first { $0.partition == partition }?.offset ?? 0)
            }
            if backlog < least { (least, deadline) = (backlog, .now + Self.drainTime) }
        }
        return least
    }
}
