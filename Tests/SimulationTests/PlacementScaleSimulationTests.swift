// Many partitions on many nodes while members change under load: one joins, one is lost for good, and one crashes in
// the middle of the moves. In the end every node holds and leads its share, and no acknowledged record is missing.
// Takes minutes, and therefore runs in the long tier only. STRATA_PLACEMENT_PARTITIONS sets another size.
import Cluster
import Foundation
import SuiteTraits
import Testing

@testable import NodeSimulation

private let partitions =
    ProcessInfo.processInfo.environment["STRATA_PLACEMENT_PARTITIONS"].flatMap { UInt32($0) } ?? 1000

@Suite(.shared(minutes: 60), .enabled(if: isLongTier, "set TEST_TIER=long"))
struct PlacementScaleSimulationTests {
    private static let second: UInt64 = 1_000_000_000

    /// Produces until `done`. That check is slow at this size, so it runs once per simulated second.
    private static func produce(_ run: PlacementRun, seconds: Int, until done: () -> Bool) -> Bool {
        for _ in 0..<seconds {
            if done() { return true }
            run.produce(for: second)
        }
        return done()
    }

    @Test func replicasAndLeadersStayEvenWhileMembersChange() throws {
        let run = try PlacementRun(seed: 1, nodes: 30, partitions: partitions)
        #expect(Self.produce(run, seconds: 20) { run.isSettled }, "not where it should be")
        #expect(PlacementRun.spread(run.held) <= 1, "replicas \(run.held)")

        let joining = try run.cluster.addNode(named: "node31")
        run.change(.add(joining.member, .voter))
        let (lost, crashing) = (run.cluster.nodes[3], run.cluster.nodes[7])
        run.cluster.retire(lost)
        run.change(.remove(name: lost.member.name))
        crashing.crash()
        run.produce(for: 2 * Self.second)
        try crashing.start()

        #expect(Self.produce(run, seconds: 120) { run.isSettled }, "not where it should be after the changes")
        #expect(run.held.reduce(0, +) == 3 * Int(partitions) && PlacementRun.spread(run.held) <= 1, "\(run.held)")
        #expect(Self.produce(run, seconds: 60) { PlacementRun.spread(run.led) <= 1 }, "leaders \(run.led)")
        run.world.run(for: 5 * Self.second)
        try run.oracle.check(run.cluster, seed: 1)
    }
}
