// Idempotent producers go on while the log is truncated and a member is away. That member must know their state when it
// leads, so that no batch is duplicated or lost.
import Base
import Broker
import Cluster
import Raft
import Records
import SegmentedLog
import StrataNode
import SuiteTraits
import Testing

@testable import NodeSimulation

@Suite(.shared) struct ProducerSimulationTests {
    private static let second: UInt64 = 1_000_000_000

    /// A cluster of three with one partition and its producers.
    private final class Run {
        let seed: UInt64
        let cluster: SimulatedCluster
        let producers = (1...4).map { NumberedProducer(id: $0) }
        var world: SimulatedWorld { cluster.world }

        init(seed: UInt64) throws {
            self.seed = seed
            cluster = try SimulatedCluster(seed: seed, snapshots: .small)
            let isLed = cluster.world.run(for: 10 * second, until: { [cluster] in cluster.leader != nil })
            #expect(isLed, "seed \(seed): no leader")
            TopicOracle().create(in: cluster)
        }

        func partition(on node: SimulatedNode) -> Partition? {
            guard let topics = node.node?.topics, let group = topics.record(TopicOracle.topic)?.group(of: 0) else {
                return nil
            }
            return topics.partition(group)
        }

        /// The offset of the first record in the node's log.
        func firstOffset(on node: SimulatedNode) -> UInt64 {
            partition(on: node).flatMap { node.node?.host.log(of: $0.group)?.firstOffset } ?? 0
        }

        var leader: SimulatedNode? {
            cluster.nodes.first { node in
                partition(on: node).map { node.node?.statuses.status(of: $0.group)?.role == .leader } ?? false
            }
        }

        func produce(for duration: UInt64) {
            let end = world.now + duration
            while world.now < end {
                for producer in producers {
                    guard let node = cluster.nodes.filter(\.isUp).randomElement(using: &world.random)?.node else {
                        break
                    }
                    producer.send(to: node, isRepetition: world.random.chance(0.2))
                    if world.random.chance(0.3) { producer.send(to: node) }
                }
                world.run(for: 10_000_000)
            }
        }

        var hasConverged: Bool {
            let marks = cluster.nodes.map { partition(on: $0)?.highWatermark }
            return leader != nil && marks[0] != nil && Set(marks).count == 1
        }

        func check(storedAtLeast count: Int) throws {
            let isEqual = world.run(for: 30 * second, until: { hasConverged })
            #expect(isEqual, "seed \(seed): no convergence")
            #expect(producers.allSatisfy { $0.stored.count >= count }, "seed \(seed): hardly anything was stored")
            for node in cluster.nodes {
                let partition = try #require(self.partition(on: node))
                let (first, values) = (partition.logStartOffset, try values(of: partition))
                for producer in producers {
                    producer.check(values, from: first, "seed \(seed), \(node.member.name), producer \(producer)")
                }
            }
        }

        private func values(of partition: Partition) throws -> [String] {
            var values: [String] = []
            var next = partition.logStartOffset
            while next < partition.highWatermark {
                let fetched = try partition.read(from: next, maxBytes: 1 << 20)
                for batch in try RecordBatchView.batches(in: fetched.bytes) {
                    values += try batch.records().map { String(decoding: $0.value ?? [], as: UTF8.self) }
                }
                next = fetched.nextOffset
            }
            return values
        }
    }

    @Test(arguments: 0..<10 as Range<UInt64>)
    func whoWasAwayWhileTheLogWasCutKnowsAllProducers(seed: UInt64) throws {
        let run = try Run(seed: seed)
        run.produce(for: Self.second)
        let away = try #require(run.cluster.nodes.first { $0 !== run.leader })
        if seed.isMultiple(of: 2) { away.crash() } else { run.cluster.isolated = [away.member.id] }
        run.produce(for: 4 * Self.second)
        for node in run.cluster.nodes where node !== away {
            let partition = try #require(run.partition(on: node))
            partition.discard(before: partition.highWatermark)
        }
        let isCut = run.world.run(
            for: 10 * Self.second,
            until: {
                run.cluster.nodes.allSatisfy { node in
                    node === away || run.firstOffset(on: node) > 0
                }
            })
        #expect(isCut, "seed \(seed): the log was not cut")
        run.cluster.isolated = []
        if !away.isUp { try away.start() }
        if seed % 3 == 0 {
            // Crash, possibly during the snapshot transfer.
            run.world.run(for: UInt64.random(in: 1_000_000...400_000_000, using: &run.world.random))
            away.crash()
            try away.start()
        }
        let hasCome = run.world.run(for: 20 * Self.second, until: { run.hasConverged })
        #expect(hasCome, "seed \(seed): \(away.refusal ?? "no convergence")")
        #expect(run.firstOffset(on: away) > 0, "seed \(seed): no snapshot came")
        // Isolate each leader in turn until the returned node leads.
        for _ in 0..<20 where run.leader !== away {
            run.cluster.isolated = run.leader.map { [$0.member.id] } ?? []
            run.world.run(for: Self.second)
            run.cluster.isolated = []
            run.world.run(for: Self.second)
        }
        run.produce(for: 2 * Self.second)
        try run.check(storedAtLeast: 20)
    }
}
