// `--data-set`: the first run loads the keys and keeps the stopped nodes. Each run starts its nodes from that state.
import Foundation
import LabCluster
import LabKit
import LoadCore

extension SuitePlan {
    /// The set for this plan's keys and servers.
    func dataSet(in folder: String, for workload: WorkloadPlan, _ options: LabOptions) throws(LoadGenError) -> DataSet {
        let obstacles = [
            ("--endpoints", options.endpoints != nil), ("--workers", workload.generators > 1),
            ("--ttl", workload.expirySeconds > 0), ("--security", security != .off),
            ("--network namespaces", network == .namespaces),
        ]
        if let obstacle = obstacles.first(where: \.1) {
            throw .usage("--data-set can't be combined with \(obstacle.0)")
        }
        let server = try options.servers.program().path
        let built = try? FileManager.default.attributesOfItem(atPath: server)[.modificationDate] as? Date
        // Each thread of the load has a range of keys, with spare ones for its inserts.
        let threads = min(
            KeyValuePlan.threads(on: RunEnvironment.captureMachine(dataFolder: ".")), clients,
            workload.connections ?? .max)
        let spare = Suite.insertCapacity(workload, seconds: warmupSeconds + writeSeconds, threads: threads)
        let variables = ProcessInfo.processInfo.environment.filter { $0.key.hasPrefix("STRATA_") }
        var content = workload.payload.map { " " + $0.text } ?? ""
        if case .file(_, let bytes) = workload.payload {
            content += " \(DataSet.digest(Data(bytes).base64EncodedString()))"
        }
        return DataSet(
            in: folder,
            description: "\(workload.keys) keys of \(workload.keyBytes) B in \(threads) ranges with \(spare) spare, "
                + "values of \(valueSizes.sizeText)\(content), \(nodes) nodes on \(network.rawValue), "
                + "\(serverArguments), "
                + "settings \(DataSet.digest(variables.map { "\($0)=\($1)" }.sorted().joined())), "
                + "\(server) of \(built?.timeIntervalSince1970 ?? 0)")
    }
}

extension Suite {
    /// Leaves the nodes stopped, with the set's data in their folders.
    func provide(_ set: DataSet, for workload: WorkloadPlan, on cluster: EmbeddedCluster) throws(LoadGenError) {
        // A set that has appeared since the ports were chosen has other ports.
        guard try set.ports() != cluster.ports else {
            progress.begin("load", "a copy of the data set", seconds: 2, live: nil)
            return try set.restore(into: cluster)
        }
        try cluster.startAll()
        var keys = try leaderPlan(plan.writeSeconds, by: workload.wireProtocol)
        keys.route.connections = workload.connections
        var clients = try clients(of: workload, keys, seconds: plan.warmupSeconds + plan.writeSeconds)
        try load(&clients, of: workload, keys)
        if let missing = report.checks.first(where: { $0.check == RunRecord.preparedCheck }) {
            throw .cluster(missing.detail)
        }
        try awaitQuietStores()
        let killed = cluster.stopAll()
        guard killed.isEmpty else { throw .cluster("\(killed.joined(separator: " and ")) did not stop in time") }
        try set.store(cluster)
    }
}
