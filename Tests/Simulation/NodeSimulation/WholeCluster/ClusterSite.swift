// A simulated cluster with its servers and its story: what the loads, the faults and the operator all act on.
import Base
import Broker
import Cluster
import Raft
import StrataNode

final class ClusterSite {
    let plan: ClusterPlan
    let story: ClusterStory
    let cluster: SimulatedCluster
    private(set) var servers: [SimulatedServer]

    var world: SimulatedWorld { cluster.world }
    var running: [SimulatedServer] { servers.filter(\.node.isUp) }

    init(_ plan: ClusterPlan, size: Int, story: ClusterStory) throws {
        (self.plan, self.story) = (plan, story)
        cluster = try SimulatedCluster(
            seed: plan.seed, size: size, leaseReads: plan.hasLeases, snapshots: plan.snapshots, runsKeyUpkeep: true,
            diskBytes: plan.diskBytes.map { Array(repeating: $0, count: size) } ?? [],
            history: plan.hasHistory ? true : nil, isShortOfProcessors: plan.isShortOfProcessors,
            cleaningLimits: CompactionRun.tiny, memoryBytes: plan.memoryBytes ?? .max, configure: plan.configure)
        cluster.resendDelay = plan.resends ? 20 * SimulatedTime.millisecond : 0
        cluster.skippedMilliseconds = 1_700_000_000_000
        cluster.reportBrokenPromise = { story.fail($0, $1) }
        servers = cluster.nodes.map(SimulatedServer.init)
        story.follow(cluster.world)
    }

    func add(_ name: String) throws -> SimulatedServer {
        let server = SimulatedServer(try cluster.addNode(named: name, diskBytes: plan.diskBytes))
        servers.append(server)
        return server
    }

    func retire(_ server: SimulatedServer) {
        cluster.retire(server.node)
        server.node.didStart = {}
        servers.removeAll { $0 === server }
    }

    func chance(_ probability: Double) -> Bool { world.random.chance(probability) }

    func pick<Element>(_ all: [Element]) -> Element? { all.randomElement(using: &world.random) }

    func milliseconds(_ range: ClosedRange<UInt64>) -> UInt64 {
        UInt64.random(in: range, using: &world.random) * SimulatedTime.millisecond
    }

    /// Bytes that don't compress.
    func noise(_ count: Int) -> [UInt8] {
        var random = SeededRandom(seed: world.random.next())
        return (0..<count).map { _ in UInt8(truncatingIfNeeded: random.next()) }
    }

    /// The newest members that a running node knows.
    var membership: ClusterMembership? {
        running.compactMap { $0.node.node?.host.members.current }.max { $0.version < $1.version }
    }

    /// Each group's members, as each running replica sees them.
    var configurations: [(group: GroupID, configuration: Configuration)] {
        running.flatMap { $0.node.node?.host.groupMemberships ?? [] }.map { ($0.group, $0.configuration) }
    }

    /// The state of each replica of a group, for the story.
    func describe(_ group: GroupID) -> String {
        servers.compactMap { server in
            guard let node = server.node.node else { return "\(server.name) is down" }
            if let outage = node.statuses.outage(of: group) { return "\(server.name): \(outage.reason)" }
            return node.statuses.status(of: group).map {
                "\(server.name) \($0.role) in term \($0.term), log \($0.firstIndex) to \($0.lastIndex), "
                    + "applied \($0.appliedIndex)"
            }
        }.joined(separator: "; ")
    }
}
