// Ends the connections of members that were removed, on a node with TLS. A removed member opens no new lane from the
// moment of its removal. Its open lanes must never be cut while a group still counts it: it may hold the only replica
// of a partition, or be needed for the majority that commits its removal.
import Broker
import Cluster
import FrontEndKit
package import Logging
import PeerNetworking
import Raft
import ServiceLifecycle
import Synchronization

/// Checks for removed members that are still connected.
package struct RemovedPeers: Service {
    static let interval = Duration.seconds(1)

    package let gate: ServiceGate
    let logger: Logger

    package init(gate: ServiceGate, logger: Logger) {
        self.gate = gate
        self.logger = logger
    }

    package func run() async throws {
        try? await cancelWhenGracefulShutdown {
            while true {
                try await Task.sleep(for: Self.interval)
                await check()
            }
        }
    }

    private func check() async {
        let connections = gate.directory.connections
        let connected = connections.peers
        let removed = gate.directory.cluster?.membership.removed.filter { connected.contains($0.id) } ?? []
        guard !removed.isEmpty, let topics = gate.current?.topicTable else { return }
        guard let overview = try? await gate.overview() else { return }
        var needed = Set(overview.groups.flatMap(\.configuration.members))
        // Partitions of other nodes count too: a member that is cut off here dials anew, is refused, and ends.
        for id in topics.ids {
            guard let topic = topics.record(id: id), !topic.isEverywhere else { continue }
            for partition in topic.partitions { needed.formUnion(partition.replicas + partition.leaving) }
        }
        let closed = connections.check(unneeded: Set(removed.map(\.id)).subtracting(needed))
        for member in removed where closed.contains(member.id) {
            logger.notice("ended the connections of a removed member", metadata: ["peer": "\(member.name)"])
        }
    }
}
