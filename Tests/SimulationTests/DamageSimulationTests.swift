// A running leader finds damage while reading its log. The replica is rebuilt from the other members, and readers
// continue.
import Broker
import Cluster
import FileIO
import SimulatedIO
import StrataNode
import SuiteTraits
import Testing

@testable import NodeSimulation

@Suite(.shared) struct DamageSimulationTests {
    private static let values = (0..<6).map { "m\($0)" }
    private static let segment = "data/tt-0/00000000000000000000.log"

    /// Damages a byte in or near the fourth record's frame.
    private func damage(_ node: SimulatedNode) throws {
        try node.fileSystem.damage(Self.segment, at: 500, mask: 4)
    }

    private func state(of tt: AbsenceCluster) -> String {
        tt.cluster.nodes.map { node in
            let status = node.node?.statuses.status(of: .firstPartition)
            let outage = node.node?.statuses.outage(of: .firstPartition)?.reason
            return "\(node.member.name): \(status.map { "\($0)" } ?? outage ?? "nothing")"
        }.joined(separator: "; ")
    }

    private func expectAllValues(
        _ tt: AbsenceCluster, but excepted: SimulatedNode? = nil, seed: Int
    ) throws {
        for node in tt.cluster.nodes where node !== excepted {
            #expect(try tt.values(on: node) == Self.values, "seed \(seed), \(node.member.name)")
        }
    }

    @Test(arguments: 0..<4)
    func whatAConsumerMeetsIsMended(seed: Int) throws {
        let tt = try AbsenceCluster(seed: UInt64(seed))
        for value in Self.values { _ = try tt.produce(value) }
        tt.run(seconds: 2)
        let damaged = try #require(tt.leader)
        try damage(damaged)
        for offset in 0..<6 {
            damaged.node?.broker.fetch(
                topic: "tt", partition: 0, offset: UInt64(offset), maxBytes: 1, waitMilliseconds: 0
            ) { _ in }
            tt.run(seconds: 1)
        }
        tt.run(seconds: 20)
        #expect(!damaged.reports.texts(of: .damagedReplica).isEmpty, "seed \(seed): \(state(of: tt))")
        try expectAllValues(tt, seed: seed)
    }

    /// Regression: the leader reread the damaged entries without a pause, and the follower never caught up.
    @Test(arguments: 0..<4)
    func whatAFollowerNeedsIsSentByAnotherMember(seed: Int) throws {
        let tt = try AbsenceCluster(seed: UInt64(seed))
        for value in Self.values { _ = try tt.produce(value) }
        tt.run(seconds: 2)
        let nodes = tt.cluster.nodes
        for node in nodes { node.stop() }
        try nodes[2].fileSystem.removeTree("data/tt-0")
        try nodes[0].start()
        try nodes[1].start()
        #expect(tt.cluster.world.run(for: 20_000_000_000, until: { tt.leader != nil }), "seed \(seed)")
        // Let the leader apply its log first. Otherwise a second replica would be lost, and the group with it.
        tt.run(seconds: 3)
        let damaged = try #require(tt.leader)
        try damage(damaged)
        try nodes[2].start()
        tt.run(seconds: 40)
        #expect(damaged.reports.texts(of: .logReadFailed).count < 100, "seed \(seed): it must rest between its tries")
        // Only one replica may be without a vote at a time. The damaged one is rebuilt when it is next read, or when it
        // leads again as the preferred leader.
        #expect(tt.leader != nil, "seed \(seed): \(state(of: tt))")
        try expectAllValues(tt, but: tt.leader === damaged ? nil : damaged, seed: seed)
    }
}
