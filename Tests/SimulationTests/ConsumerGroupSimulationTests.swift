// Consumers join, leave, die and pause while their coordinators crash and are isolated. For every seed, no partition
// may have two readers at once, and no committed offset may decrease.
import Cluster
import ConsumerGroups
import GroupService
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation

private let second: UInt64 = 1_000_000_000
private let partitions: UInt32 = 8

@Suite(.shared) struct ConsumerGroupSimulationTests {
    private final class Run {
        let seed: UInt64
        let cluster: SimulatedCluster
        let ledger = GroupLedger()
        private(set) var consumers: [SimulatedConsumer] = []
        private(set) var living: [SimulatedConsumer] = []
        var world: SimulatedWorld { cluster.world }

        init(seed: UInt64) throws {
            self.seed = seed
            cluster = try SimulatedCluster(seed: seed)
            let hasLeader = cluster.world.run(for: 10 * second) { [cluster] in cluster.leader != nil }
            #expect(hasLeader, "seed \(seed)")
            TopicOracle(partitions: partitions).create(in: cluster)
        }

        func join() {
            let consumer = SimulatedConsumer("consumer-\(consumers.count)", ledger: ledger)
            consumers.append(consumer)
            living.append(consumer)
        }

        func kill() {
            guard let victim = living.randomElement(using: &world.random) else { return }
            victim.kill()
            living.removeAll { $0 === victim }
        }

        /// Runs the consumers and the cluster for `duration`, or until `done`.
        @discardableResult
        func live(for duration: UInt64, until done: () -> Bool = { false }) -> Bool {
            let end = world.now + duration
            while world.now < end {
                for consumer in living { consumer.step(in: cluster, consumers) }
                world.run(for: 20_000_000)
                if done() { return true }
            }
            return done()
        }

        /// Whether all partitions are assigned, and evenly.
        var isSettled: Bool {
            let owned = living.map { $0.owned(at: world.now) }
            return owned.reduce(0) { $0 + $1.count } == Int(partitions)
                && (owned.map(\.count).max() ?? 0) - (owned.map(\.count).min() ?? 0) <= 1
        }
    }

    @Test(arguments: (0..<4).map { UInt64($0) })
    func nobodySharesAPartitionAndNoOffsetGoesBack(seed: UInt64) throws {
        let run = try Run(seed: 500 + seed)
        for _ in 0..<3 { run.join() }
        #expect(run.live(for: 20 * second) { run.isSettled }, "seed \(seed): the first members never settled")
        for step in 0..<25 {
            if run.world.random.chance(0.25) { run.cluster.nodes.randomElement(using: &run.world.random)?.crash() }
            if run.world.random.chance(0.2) {
                let alone = run.cluster.nodes[step % 3].member.id
                run.cluster.isolated = run.world.random.chance(0.5) ? [] : [alone]
            }
            if run.world.random.chance(0.2) { run.kill() }
            if run.living.count < 4, run.world.random.chance(0.4) { run.join() }
            if run.world.random.chance(0.2) {
                let pause = UInt64.random(in: second / 2...4 * second, using: &run.world.random)
                run.living.randomElement(using: &run.world.random)?.pause(until: run.world.now + pause)
            }
            run.live(for: UInt64.random(in: second / 10...2 * second, using: &run.world.random))
            for node in run.cluster.nodes where !node.isUp && run.world.random.chance(0.6) { try node.start() }
        }
        try run.cluster.heal()
        if run.living.isEmpty { run.join() }
        #expect(run.live(for: 60 * second) { run.isSettled }, "seed \(seed): not settled at the end")
        run.live(for: 2 * second)
        #expect(run.ledger.found.isEmpty, "seed \(seed): \(run.ledger.found.prefix(5))")
        #expect(run.ledger.acknowledged.count == Int(partitions), "seed \(seed): hardly anything was committed")
        try compareReplicas(run)
    }

    /// Restarts all nodes and checks that each has the group and its committed offsets.
    private func compareReplicas(_ run: Run) throws {
        let acknowledged = run.ledger.acknowledged
        for node in run.cluster.nodes { node.crash() }
        for node in run.cluster.nodes { try node.start() }
        run.world.run(for: 10 * second)
        for node in run.cluster.nodes {
            let listing = Mutex<Result<GroupListing, RequestError>?>(nil)
            let offsets = Mutex<[CommittedOffset]>([])
            node.node?.consumerGroups.list { result in listing.withLock { $0 = result } }
            node.node?.consumerGroups.offsets(of: SimulatedConsumer.group) { result in
                offsets.withLock { $0 = (try? result.get()) ?? [] }
            }
            run.world.run(for: 5 * second)
            let found = try listing.withLock { try #require($0).get() }
            #expect(found.coordinators.count == 16, "seed \(run.seed): \(found.coordinators)")
            #expect(found.groups.map(\.name) == [SimulatedConsumer.group], "seed \(run.seed)")
            for offset in offsets.withLock({ $0 }) {
                let least = acknowledged[offset.value.partition, default: 0]
                #expect(offset.value.offset >= least, "seed \(run.seed): \(offset.value)")
            }
            #expect(offsets.withLock { $0.count } == acknowledged.count, "seed \(run.seed)")
        }
    }
}
