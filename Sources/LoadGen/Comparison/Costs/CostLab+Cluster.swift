// What a cluster of three processes costs: durable writes for each committed write, and the processor time of groups
// that nobody uses.
import LabCluster
import LabKit
import LabScenarios
import LoadCore

extension CostLab {
    private static let valueBytes = 256
    private static let syncsMax = 0.05
    private static let idleSeconds = 20.0
    private static let idleShareMax = 0.02

    /// Measures each node's log syncs per committed write, which shows how well group commit works.
    func syncs() throws(LoadGenError) -> [CostRow] {
        try withCluster { cluster throws(LoadGenError) in
            let leader = cluster.nodes[try cluster.waitForLeader()]
            func write(_ count: Int, seed: UInt64) throws(LoadGenError) -> Double {
                try fill(leader, clients: command.clients, count: count, valueBytes: Self.valueBytes, seed: seed)
            }
            func counts() throws(LoadGenError) -> [[Double]] {
                let counts = cluster.nodes.compactMap {
                    $0.probe.metrics().map {
                        [$0.sum("strata_log_syncs_total"), $0.sum("strata_committed_commands_total")]
                    }
                }
                guard counts.count == cluster.nodes.count else {
                    throw .cluster("a node did not answer the request for its metrics")
                }
                return counts
            }
            _ = try write(command.writes / 10, seed: seed)
            let before = try counts()
            let rate = try write(command.writes, seed: seed &+ 1)
            let grown = zip(try counts(), before).map { zip($0, $1).map { $0 - $1 } }
            let committed = grown.reduce(0) { $0 + $1[1] }
            guard committed > 0 else { throw .cluster("the nodes committed nothing") }
            return [
                .greatest(
                    .syncs, "durable writes for each committed write, by node", "", grown.map { $0[0] / committed },
                    atMost: Self.syncsMax),
                .median(.syncs, "writes meanwhile", "ops/s", [rate]),
            ]
        }
    }

    func idle() throws(LoadGenError) -> [CostRow] {
        try withCluster { cluster throws(LoadGenError) in
            var left = command.groups
            while true {
                let scenario = ManyPartitionsScenario(
                    ManyPartitionsPlan(
                        endpoints: cluster.grpcEndpoints.map(\.description), topic: "idle-\(left)",
                        partitions: UInt32(min(left, SuitePlan.partitionsMax)), idleSeconds: Self.idleSeconds),
                    cluster: cluster)
                _ = try scenario.create()
                left -= min(left, SuitePlan.partitionsMax)
                guard left == 0 else { continue }
                try scenario.waitUntilQuiet()
                let shares = try scenario.idleShares()
                let name = "of a core, by node, with \(command.groups) idle groups"
                return [.greatest(.idle, name, "%", shares.map { $0 * 100 }, atMost: Self.idleShareMax * 100)]
            }
        }
    }
}
