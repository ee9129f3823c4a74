// The loads on topics: idempotent producers, readers at leaders and followers, a consumer group and transactions. They
// write to the same partitions, so one oracle judges all records.
import Base
import Broker
import Cluster
import ConsumerGroups
import GroupService
import Records
import StrataNode
import Testing

final class TopicLoads: SimulatedLoad {
    private let site: ClusterSite
    private let run: TransactionRun
    private var producers: [PlainProducer] = []
    private var tails: [TailingReader] = []
    private var settled: [SettledConsumer] = []
    private var transactions: TransactionWorkload?
    private let ledger: GroupLedger = GroupLedger()
    private var members: [SimulatedConsumer] = []

    init(_ site: ClusterSite) throws {
        let loads = site.plan.loads
        (self.site, run) = (site, TransactionRun(on: site.cluster))
        try run.createTopics(replicas: site.plan.past == .grown ? 1 : 0)
        if loads.contains(.groups) || loads.contains(.transactions) { try run.createCoordinators() }
        if loads.contains(.transactions) { transactions = try TransactionWorkload(in: run) }
        if loads.contains(.groups) {
            members = (0..<2).map {
                SimulatedConsumer("member\($0)", ledger: ledger, speaksKafka: site.plan.seed >> $0 & 1 == 1)
            }
        }
        var written = loads.contains(.records) ? [TransactionRun.left, TransactionRun.right] : []
        if loads.contains(.compaction) { written.append(TransactionRun.table) }
        for (number, partition) in written.enumerated() {
            producers.append(PlainProducer(number, of: partition, in: run, plan: site.plan))
            let style = site.pick(CommittedReader.Style.allCases) ?? .own
            tails.append(TailingReader(style, of: partition, in: run, pause: 10 * site.plan.pace))
            settled.append(SettledConsumer(of: partition, in: run))
        }
        run.strayProbability = 0.1
    }

    var progress: [String: Int] {
        var progress: [String: Int] = [:]
        for producer in producers { progress["the producer of \(producer.partition.name)"] = producer.storedCount }
        for tail in tails { progress["the reader of \(tail.reader.partition.name)"] = Int(tail.reader.position) }
        for consumer in settled {
            progress["the Kafka consumer of \(consumer.partition.name)"] = Int(consumer.position)
        }
        if !members.isEmpty { progress["the consumer group"] = Int(ledger.acknowledged.values.reduce(0, +)) }
        if transactions != nil {
            progress["the transactional producers"] = run.oracle.transactions.count { $0.isCommitted && !$0.isPlain }
        }
        return progress
    }

    func advance() {
        if site.chance(0.3) { for member in members { member.step(in: site.cluster, members) } }
        for consumer in settled { consumer.advance() }
    }

    /// Pauses or replaces a client.
    func disturb() {
        transactions?.disturb()
        site.pick(members)?.pause(until: site.world.now + site.milliseconds(0...3000))
    }

    /// Stops the clients wherever they are.
    func abandon() { run.isAbandoned = true }

    func finish() throws {
        run.strayProbability = 0
        for producer in producers { try producer.stop() }
        if let transactions {
            try transactions.finish(tails)
        } else {
            let readers = try tails.map { try $0.stop() } + run.partitions.flatMap { try run.read($0) }
            for reader in readers { try run.advance(reader) }
            run.judge(readers)
        }
        for problem in run.oracle.problems { site.story.fail("records are read once, and only if committed", problem) }
        for problem in ledger.found { site.story.fail("a partition has one owner, and keeps its offset", problem) }
    }
}

/// An idempotent producer outside transactions, which sends each batch until it is stored.
private final class PlainProducer {
    let partition: NamedPartition
    private unowned let run: TransactionRun
    private let id: Int64
    private let plan: ClusterPlan
    private var pause: UInt64 { 3 * plan.pace }
    private(set) var storedCount: Int = 0
    private var isStopping: Bool = false
    private var hasStopped: Bool = false

    init(_ number: Int, of partition: NamedPartition, in run: TransactionRun, plan: ClusterPlan) {
        (id, self.partition, self.run, self.plan) = (1 << 41 + Int64(number), partition, run, plan)
        send()
    }

    private func send() {
        hasStopped = isStopping
        guard !isStopping else { return }
        let transaction = run.oracle.begin(by: "plain")
        transaction.mayCommit = true
        let producer = RecordBatch.Producer(id: id, epoch: 0, baseSequence: Int32(storedCount))
        let key = "k\(run.world.random.below(20))"
        let bytes = plan.hasLargeWrites && storedCount % 8 == 7 ? 24_000 : 200
        let batch = run.batch([key], to: partition, bytes: bytes, by: producer, in: transaction, isTransactional: false)
        run.start(batch) { [self] answer in
            if case .failure(let error) = answer {
                hasStopped = true
                return run.oracle.report("wrong refusal: the producer of \(partition.name) got \(error)")
            }
            transaction.isCommitted = true
            storedCount += 1
            run.world.after(pause) { self.send() }
        }
    }

    func stop() throws {
        isStopping = true
        try run.wait("a producer to stop") { hasStopped }
    }
}

/// Reads as Kafka's consumers do: it stays at its node until that answers with an error or another epoch, or not at
/// all.
private final class SettledConsumer {
    let partition: NamedPartition
    private unowned let run: TransactionRun
    private var mailbox: Mailbox<FetchedPartitions.Part>
    private var source: (node: SimulatedNode, term: UInt64)?
    private var due: UInt64 = 0
    private var isAsking: Bool = false
    private(set) var position: UInt64 = 0

    init(of partition: NamedPartition, in run: TransactionRun) {
        (self.partition, self.run, mailbox) = (partition, run, Mailbox(run.world))
    }

    func advance() {
        for (part, time) in mailbox.drain() {
            (isAsking, due) = (false, time + 100 * SimulatedTime.millisecond)
            if let batches = try? part.batches.get(), part.term == source?.term {
                position = max(position, batches.nextOffset)
            } else {
                source = nil
            }
        }
        guard run.world.now >= due else { return }
        if isAsking || source?.node.isUp != true { findLeader() }
        guard let node = source?.node.node else { return }
        (isAsking, due, mailbox) = (true, run.world.now + 2 * SimulatedTime.second, Mailbox(run.world))
        guard source?.node.pausedUntil ?? 0 <= run.world.now else { return }
        var fetch = FetchPosition(
            topic: partition.topic, partition: partition.partition, offset: position, maxBytes: 8_000)
        fetch.replica = .any
        node.broker.fetch([fetch], maxBytes: 8_000, isolation: .uncommitted) { [mailbox] in mailbox.post($0.parts[0]) }
    }

    private func findLeader() {
        source = run.findLeader(of: partition).flatMap { node in
            run.status(of: partition, on: node).map { (node, $0.term) }
        }
    }
}
