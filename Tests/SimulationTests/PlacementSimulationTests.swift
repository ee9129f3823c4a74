// Partitions on some of the nodes of a larger cluster: each node holds exactly what it was given, a new node takes its
// share under load, a lost one is replaced, and a topic that is deleted leaves nothing behind. Once for every seed,
// with crashes in the middle of moves.
import Base
import Broker
import Cluster
import Raft
import SimulatedIO
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation

@Suite(.shared) struct PlacementSimulationTests {
    private static let second: UInt64 = 1_000_000_000

    @Test(arguments: [UInt64(1), 2])
    func aSixthNodeTakesItsShareUnderLoadAndALostOneIsReplaced(seed: UInt64) throws {
        let run = try PlacementRun(seed: seed, nodes: 5, partitions: 12)
        #expect(run.produce(for: 20 * Self.second) { run.isSettled }, "seed \(seed): not where it should be")
        #expect(PlacementRun.spread(run.held) <= 1, "seed \(seed): replicas \(run.held)")
        #expect(
            run.produce(for: 20 * Self.second) { PlacementRun.spread(run.led) <= 1 }, "seed \(seed): leaders \(run.led)"
        )

        let sixth = try run.cluster.addNode(named: "node6")
        run.change(.add(sixth.member, .voter))
        #expect(
            run.produce(for: 60 * Self.second) { run.isSettled && run.held.min() == 6 }, "seed \(seed): \(run.held)")
        #expect(run.produce(for: 30 * Self.second) { run.led == [2, 2, 2, 2, 2, 2] }, "seed \(seed): \(run.led)")

        let lost = run.cluster.nodes[Int(seed % 5)]
        run.cluster.retire(lost)
        run.produce(for: Self.second)
        run.change(.remove(name: lost.member.name))
        #expect(run.produce(for: 60 * Self.second) { run.isSettled }, "seed \(seed): not rebuilt")
        #expect(run.held.reduce(0, +) == 36 && PlacementRun.spread(run.held) <= 1, "seed \(seed): replicas \(run.held)")
        run.world.run(for: 5 * Self.second)
        try run.oracle.check(run.cluster, seed: seed)
        for node in run.cluster.nodes {
            let held = run.topic?.partitions.enumerated().filter { $1.replicas.contains(node.member.id) } ?? []
            let names = held.map { "\(TopicOracle.topic)-\($0.offset)" }.sorted()
            #expect(try run.folders(of: node) == names, "seed \(seed): \(node.member.name) keeps what it does not hold")
        }
    }

    /// Nodes that are restarted with a rack each, one after the other and under load.
    @Test func replicasMoveToOtherRacksWhenTheyAreBalanced() throws {
        let run = try PlacementRun(seed: 50, nodes: 6, partitions: 6)
        run.produce(for: 2 * Self.second)
        for (place, node) in run.cluster.nodes.enumerated() {
            node.stop()
            node.rack = "rack\(place / 2)"
            try node.start()
            run.produce(for: Self.second)
        }
        let racks = Dictionary(uniqueKeysWithValues: run.cluster.nodes.map { ($0.member.id, $0.rack) })
        func isApart() -> Bool {
            run.isSettled && run.topic?.partitions.allSatisfy { Set($0.replicas.map { racks[$0] }).count == 3 } == true
        }
        // The last nodes may not have reported their racks yet.
        for _ in 0..<6 where !isApart() {
            run.cluster.leader?.node?.broker.balance(isDryRun: false) { _ in }
            run.produce(for: 10 * Self.second, until: isApart)
        }
        #expect(isApart(), "\(run.topic?.partitions.map(\.replicas) ?? [])")
        run.world.run(for: 5 * Self.second)
        try run.oracle.check(run.cluster, seed: 50)
    }

    /// Replicas move back and forth while nodes crash. A replica that returns to a node has lost its earlier state.
    @Test(arguments: (0..<10).map { UInt64($0) })
    func replicasMoveWhileNodesCrash(seed: UInt64) throws {
        let run = try PlacementRun(seed: 100 + seed, nodes: 4, partitions: 3)
        run.produce(for: 2 * Self.second)
        let names = run.cluster.nodes.map(\.member.name)
        for round in 0..<12 {
            let partition = UInt32.random(in: 0..<3, using: &run.world.random)
            let nodes = Array(names.shuffled(using: &run.world.random).prefix(3))
            run.cluster.nodes.filter(\.isUp).randomElement(using: &run.world.random)?.node?.broker.place(
                topic: TopicOracle.topic, partition: partition, on: nodes, isDryRun: false
            ) { _ in }
            run.produce(for: UInt64.random(in: 50_000_000...2 * Self.second, using: &run.world.random))
            if run.world.random.chance(0.5) {
                let victim = run.cluster.nodes.randomElement(using: &run.world.random)
                victim?.crash()
                run.produce(for: UInt64.random(in: 10_000_000...Self.second, using: &run.world.random))
            }
            if round.isMultiple(of: 3) { try run.cluster.heal() }
        }
        try run.cluster.heal()
        #expect(run.produce(for: 60 * Self.second) { run.isSettled }, "seed \(seed): not where it should be")
        run.world.run(for: 5 * Self.second)
        try run.oracle.check(run.cluster, seed: seed)
    }

    /// A topic is deleted and made anew while a node is down: the node must not take its old files for the new topic's.
    @Test(arguments: (0..<6).map { UInt64($0) })
    func aDeletedTopicLeavesNothingBehind(seed: UInt64) throws {
        let run = try PlacementRun(seed: 200 + seed, nodes: 3, partitions: 2)
        run.produce(for: Self.second)
        let first = try #require(run.topic)
        let away = run.cluster.nodes[Int(seed % 3)]
        if seed.isMultiple(of: 2) { away.crash() }
        let answers = Mutex<[Result<Void, RequestError>]>([])
        run.world.run(for: 2 * Self.second)
        let broker = try #require(run.cluster.leader?.node?.broker)
        broker.deleteTopic(TopicOracle.topic) { result in answers.withLock { $0.append(result) } }
        #expect(run.world.run(for: 5 * Self.second, until: { answers.withLock { !$0.isEmpty } }), "seed \(seed)")
        #expect((try? answers.withLock { $0[0] }.get()) != nil, "seed \(seed): \(answers.withLock { $0 })")
        if !seed.isMultiple(of: 3) { run.world.run(for: Self.second) }

        let oracle = TopicOracle(partitions: 1)
        oracle.create(in: run.cluster)
        if !away.isUp { try away.start() }
        let isBack = run.world.run(for: 20 * Self.second) {
            run.topic.map { $0.id != first.id } == true && run.isSettled
        }
        #expect(isBack, "seed \(seed): the new topic is not there")
        // Two of three go to a node that does not lead.
        for _ in 0..<100 {
            oracle.produce(in: run.cluster)
            run.world.run(for: 10_000_000)
        }
        run.world.run(for: 5 * Self.second)
        try oracle.check(run.cluster, seed: seed)
        for node in run.cluster.nodes {
            #expect(try run.folders(of: node) == ["events-0"], "seed \(seed): \(node.member.name)")
            let states = try node.fileSystem.list("data/node/raft").filter { $0.hasSuffix(".state") }
            #expect(states.count == 3, "seed \(seed): \(states)")
        }
    }
}
