// Ends the connections of members that were removed, on a node with TLS. A removed member opens no new lane from the
// moment of its removal. Its open lanes must never be cut while a group still counts it: it may hold the only replica
// of a partition, or be needed for the majority that lets it go.
import Broker
import Cluster
import Logging
import Raft
import ServiceLifecycle
import Synchronization

/// The open connections from and to members. Each one leaves the table when it ends.
final class OpenPeerConnections: Sendable {
    /// Looks in a row that must find a removed member unneeded. An honest one has ended by itself until then.
    static let farewellLooks = 3

    private struct Entry {
        var peer: NodeID
        var close: @Sendable () -> Void
        var looks = 0
    }

    private let entries = Mutex<[UInt64: Entry]>([:])
    private let lastNumber = Atomic<UInt64>(0)

    var peers: Set<NodeID> { entries.withLock { Set($0.values.map(\.peer)) } }

    /// - Returns: the number for ``forget(_:)``.
    func add(_ peer: NodeID, close: @escaping @Sendable () -> Void) -> UInt64 {
        let number = lastNumber.wrappingAdd(1, ordering: .relaxed).newValue
        entries.withLock { $0[number] = Entry(peer: peer, close: close) }
        return number
    }

    func forget(_ number: UInt64) { entries.withLock { $0[number] = nil } }

    /// Counts one look, and closes the connections whose time is over.
    /// - Returns: the peers that have lost connections.
    func look(unneeded: Set<NodeID>) -> Set<NodeID> {
        let due = entries.withLock { entries -> [Entry] in
            var due: [Entry] = []
            for (number, var entry) in entries {
                entry.looks = unneeded.contains(entry.peer) ? entry.looks + 1 : 0
                entries[number] = entry.looks < Self.farewellLooks ? entry : nil
                if entry.looks >= Self.farewellLooks { due.append(entry) }
            }
            return due
        }
        for entry in due { entry.close() }
        return Set(due.map(\.peer))
    }
}

/// Looks for removed members that are still connected.
struct RemovedPeers: Service {
    static let interval = Duration.seconds(1)

    let gate: ServiceGate
    let logger: Logger

    func run() async throws {
        try? await cancelWhenGracefulShutdown {
            while true {
                try await Task.sleep(for: Self.interval)
                await look()
            }
        }
    }

    private func look() async {
        let connections = gate.directory.connections
        let connected = connections.peers
        let removed = gate.directory.cluster?.membership.removed.filter { connected.contains($0.id) } ?? []
        guard !removed.isEmpty, let topics = gate.current?.topicTable else { return }
        let answer = await PendingRequests.shared.run(.read) { [gate] in gate.overview(completion: $0) }
        guard let overview = try? answer.get() else { return }
        var needed = Set(overview.groups.flatMap(\.configuration.members))
        // Partitions of other nodes count too: a member that is cut off here dials anew, is refused, and ends.
        for id in topics.ids {
            guard let topic = topics.record(id: id), !topic.isEverywhere else { continue }
            for partition in topic.partitions { needed.formUnion(partition.replicas + partition.leaving) }
        }
        let closed = connections.look(unneeded: Set(removed.map(\.id)).subtracting(needed))
        for member in removed where closed.contains(member.id) {
            logger.notice("ended the connections of a removed member", metadata: ["peer": "\(member.name)"])
        }
    }
}
