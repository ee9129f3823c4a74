// Records the partition and offset of every acknowledged record in a simulated run. Afterwards every replica must have
// these records at these offsets, and all replicas of a partition the same log.
import Broker
import Cluster
import Records
import StrataNode
import Synchronization
import Testing

final class TopicOracle: Sendable {
    private struct Place: Hashable {
        var partition: UInt32
        var offset: UInt64
    }
    private struct State {
        var next = 0
        var acknowledged: [Place: String] = [:]
        var refused: Set<String> = []
    }
    private let state = Mutex(State())
    static let topic = "events"
    private let partitions: UInt32

    init(partitions: UInt32 = 1) { self.partitions = partitions }

    var acknowledgedCount: Int { state.withLock { $0.acknowledged.count } }

    /// Asks for the topic on some node; the request waits there for a leader.
    func create(in cluster: SimulatedCluster) {
        let node = cluster.nodes.first(where: \.isUp)?.node
        node?.broker.createTopic(name: Self.topic, partitions: partitions, ifNotExists: true) { _ in }
        cluster.world.run(for: 1_000_000_000)
    }

    /// Sends one record to a random node; only the partition's leader takes it.
    func produce(in cluster: SimulatedCluster) {
        guard let node = cluster.nodes.filter(\.isUp).randomElement(using: &cluster.world.random)?.node else { return }
        let partition = UInt32.random(in: 0..<partitions, using: &cluster.world.random)
        send(to: partition, through: node, in: cluster, again: partitions > 1)
    }

    /// - Parameter again: whether to follow a redirect to the leader once.
    private func send(to partition: UInt32, through node: Node, in cluster: SimulatedCluster, again: Bool) {
        let value = state.withLock { state in
            state.next += 1
            return "record-\(state.next)"
        }
        var batch = RecordBatch()
        batch.append(key: nil, value: Array(value.utf8), timestamp: 1)
        let redirect = Mutex<String?>(nil)
        node.broker.produce(topic: Self.topic, partition: partition, batch: batch.encoded(), acks: .quorum) {
            [self] result in
            state.withLock { state in
                switch result {
                case .success(let receipt):
                    state.acknowledged[Place(partition: partition, offset: receipt.baseOffset)] = value
                case .failure(.unknown): break
                case .failure(let error):
                    state.refused.insert(value)
                    if case .notLeader(let leader?) = error { redirect.withLock { $0 = leader.name } }
                }
            }
        }
        guard again, let name = redirect.withLock({ $0 }),
            let leader = cluster.nodes.first(where: { $0.member.name == name })?.node
        else { return }
        send(to: partition, through: leader, in: cluster, again: false)
    }

    /// - Parameter trail: the run's history, shown on failure.
    func check(_ cluster: SimulatedCluster, seed: UInt64, trail: String = "") throws {
        let seed = trail.isEmpty ? "\(seed)" : trail
        let (acknowledged, refused) = state.withLock { ($0.acknowledged, $0.refused) }
        #expect(acknowledged.count > 10, "seed \(seed): hardly anything was produced")
        let byPartition = Dictionary(grouping: acknowledged) { $0.key.partition }
        for partition in 0..<partitions {
            let logs = try cluster.nodes.compactMap { try log(of: partition, on: $0, seed) }
            #expect(!logs.isEmpty, "seed \(seed): nobody holds partition \(partition)")
            #expect(Set(logs).count == 1, "seed \(seed): replicas of partition \(partition) differ")
            for (place, value) in byPartition[partition] ?? [] {
                let offset = Int(place.offset)
                #expect(offset < logs[0].count && logs[0][offset] == value, "seed \(seed): \(value) is lost")
            }
            for value in logs[0] {
                #expect(!refused.contains(value), "seed \(seed): \(value) was refused and yet is there")
            }
            #expect(Set(logs[0]).count == logs[0].count, "seed \(seed): a record is there twice")
        }
    }

    /// The values of a partition on one node; nil when the node is not one of its holders.
    private func log(of number: UInt32, on node: SimulatedNode, _ seed: String) throws -> [String]? {
        let topics = try #require(node.node?.topics)
        let topic = try #require(topics.record(Self.topic), "seed \(seed): \(node.member.name) knows no topic")
        guard topic.isHeld(number, by: node.member.id) else { return nil }
        let group = try #require(topic.group(of: number))
        let partition = try #require(topics.partition(group), "seed \(seed): no partition on \(node.member.name)")
        var values: [String] = []
        while UInt64(values.count) < partition.highWatermark {
            let fetched = try partition.read(from: UInt64(values.count), maxBytes: 4096)
            for batch in try RecordBatchView.batches(in: fetched.bytes) {
                for record in try batch.records() {
                    #expect(record.offset == UInt64(values.count), "seed \(seed): offsets have a hole")
                    values.append(String(decoding: record.value ?? [], as: UTF8.self))
                }
            }
        }
        return values
    }
}
