// One instance of a transactional producer. It makes the calls of Kafka's protocol and tells the oracle of them. The
// tests choose their order, so it also makes calls that a correct client would not.
import Broker
import Cluster
import ConsumerGroups
import GroupService
import Records
import StrataNode

/// A request that can be sent again.
struct SimulatedCall<Value: Sendable> {
    enum Target {
        case leader(NamedPartition)
        case anyReplica(NamedPartition)
        /// That of a group or of a transactional id.
        case coordinator(String)
    }

    let target: Target
    let send: (Node, @escaping SimulatedCluster.Completion<Value>) -> Void
    /// Runs when the client gets a successful answer.
    var succeeded: (Value) -> Void = { _ in }
}

final class SimulatedTransactor {
    let id: String
    private let timeoutMs: Int32
    private unowned let run: TransactionRun
    private(set) var identity: TransactionalProducer
    /// The number of the last transaction to which it has added.
    private(set) var number: UInt64?
    private var sequences: [NamedPartition: Int32] = [:]
    private var transaction: TransactionOracle.Transaction

    init(_ id: String, timeoutMs: Int32, in run: TransactionRun) {
        (self.id, self.timeoutMs, self.run) = (id, timeoutMs, run)
        identity = TransactionalProducer(id: id, producerID: -1, epoch: -1)
        transaction = run.oracle.begin(by: id)
    }

    /// - Parameter isBump: whether it names its identity, as a client does that only wants a higher epoch.
    func initialize(isBump: Bool = false) -> SimulatedCall<TransactionalProducer> {
        let former = isBump ? identity : nil
        return SimulatedCall(target: .coordinator(id)) { [id, timeoutMs] in
            $0.consumerGroups.initProducer(id, timeoutMs: timeoutMs, former: former, completion: $1)
        } succeeded: { [self] in
            (identity, sequences, transaction) = ($0, [:], run.oracle.begin(by: id))
        }
    }

    func add(_ partitions: [NamedPartition], groups: [String] = []) -> SimulatedCall<UInt64> {
        SimulatedCall(target: .coordinator(id)) { [identity] in
            $0.consumerGroups.add(partitions, groups: groups, to: identity, completion: $1)
        } succeeded: { [self] in
            number = $0
        }
    }

    /// One batch with a record for each key. The answer is its offset.
    /// - Parameter bytes: the size of each value; nil for tombstones.
    func write(_ keys: [String], to partition: NamedPartition, bytes: Int? = 100) -> SimulatedCall<UInt64> {
        let producer = RecordBatch.Producer(
            id: identity.producerID, epoch: identity.epoch, baseSequence: sequences[partition] ?? 0)
        var call = run.batch(keys, to: partition, bytes: bytes, by: producer, in: transaction, isTransactional: true)
        call.succeeded = { [self, place = call.succeeded] in
            place($0)
            sequences[partition] = max(sequences[partition] ?? 0, producer.baseSequence + Int32(keys.count))
        }
        return call
    }

    /// TxnOffsetCommit. The answer is 0.
    func commit(offset: UInt64, of partition: NamedPartition, group: String) -> SimulatedCall<UInt64> {
        let offset = NamedOffset(topic: partition.topic, partition: partition.partition, offset: offset)
        return SimulatedCall(target: .coordinator(group)) { [identity] node, done in
            node.consumerGroups.commit(NamedCommit(group: group, offsets: [offset]), in: identity) {
                done($0.map { 0 })
            }
        }
    }

    /// EndTxn. The answer is 0.
    func end(commits: Bool) -> SimulatedCall<UInt64> {
        let (ending, identity, proof) = (transaction, identity, TransactionProof(number: number))
        return SimulatedCall(target: .coordinator(id)) { node, done in
            if commits { ending.mayCommit = true }
            node.consumerGroups.end(identity, commits: commits, proof: proof) { done($0.map { 0 }) }
        } succeeded: { [self] _ in
            if commits { ending.isCommitted = true }
            if transaction === ending { transaction = run.oracle.begin(by: id) }
        }
    }

    /// Leaves the records that were made so far out of the next commit, because they must have been refused.
    func disown() { transaction = run.oracle.begin(by: id) }
}

extension TransactionRun {
    func batch(
        _ keys: [String], to partition: NamedPartition, bytes: Int?, by producer: RecordBatch.Producer,
        in transaction: TransactionOracle.Transaction, isTransactional: Bool
    ) -> SimulatedCall<UInt64> {
        let labels = keys.map { oracle.label(key: $0, to: partition, in: transaction) }
        var records = RecordBatch(producer: producer)
        for (key, label) in zip(keys, labels) {
            records.append(
                key: Array(key.utf8), value: bytes.map { [UInt8](repeating: 46, count: $0) },
                headers: [RecordHeader(key: label, value: nil)], timestamp: cluster.date)
        }
        let batch = isTransactional ? Self.transactional(records.encoded()) : records.encoded()
        return SimulatedCall(target: .leader(partition)) { node, done in
            node.broker.produce(topic: partition.topic, partition: partition.partition, batch: batch, acks: .quorum) {
                done($0.map(\.baseOffset))
            }
        } succeeded: { [oracle] offset in
            for (place, label) in labels.enumerated() { oracle.place(label, at: offset + UInt64(place)) }
        }
    }

    private static let checksumTable: [UInt32] = (0..<256).map { byte in
        (0..<8).reduce(UInt32(byte)) { sum, _ in sum >> 1 ^ (sum & 1 == 0 ? 0 : 0x82F6_3B78) }
    }

    /// Sets the transactional bit of a batch, and its CRC-32C again.
    private static func transactional(_ batch: [UInt8]) -> [UInt8] {
        var (batch, sum, table) = (batch, UInt32.max, checksumTable)
        batch[22] |= 0x10
        for byte in batch[21...] { sum = sum >> 8 ^ table[Int(UInt8(truncatingIfNeeded: sum) ^ byte)] }
        batch.replaceSubrange(17..<21, with: [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: ~sum >> $0) })
        return batch
    }
}
