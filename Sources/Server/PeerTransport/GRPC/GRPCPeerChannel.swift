// A peer over gRPC: one client-streaming call per lane, which lasts as long as the connection. Snapshots have their own
// connection, so that a vote never waits behind a file in a socket.
import Cluster
import Foundation
import GRPCCore
import NIOCore
import NIOPosix
import StrataProtocol
import SwiftProtobuf

final class GRPCPeerChannel<Transport: ClientTransport>: PeerChannel {
    private let control = LaneQueue(.control)
    private let bulk = LaneQueue(.bulk)
    private let snapshot = LaneQueue(.snapshot)
    private let peer: Strata_V1_Peer.Client<Transport>
    private let snapshotPeer: Strata_V1_Peer.Client<Transport>
    private let identity: Strata_V1_PeerIdentity
    /// The TCP connection of `peer`.
    private let connection: ClientConnection
    /// Counts what waits on the control and snapshot lanes.
    private let backlog: PeerBacklog
    /// Snapshot batches are enqueued from this event loop. Waking a stream may start a thread in the pool that serves
    /// clients, and on Linux that thread would inherit the low priority of the snapshot reader.
    private let loop = PeerLoops.group.next()

    /// `snapshotPeer` is a second client to the same node. `connection` belongs to `peer`.
    init(
        peer: Strata_V1_Peer.Client<Transport>, snapshotPeer: Strata_V1_Peer.Client<Transport>,
        identity: Strata_V1_PeerIdentity, connection: ClientConnection, backlog: PeerBacklog
    ) {
        self.backlog = backlog
        self.connection = connection
        self.peer = peer
        self.snapshotPeer = snapshotPeer
        self.identity = identity
    }

    func push(_ batch: PeerBatch, lane: PeerLane) {
        switch lane {
        case .control: control.push(batch.counted(in: backlog))
        case .bulk: bulk.push(batch)
        case .snapshot: loop.execute { [snapshot, backlog] in snapshot.push(batch.counted(in: backlog)) }
        }
    }

    func isStuck() async -> Bool { await connection.isStuck() }

    var dropped: UInt64 { control.dropped + bulk.dropped + snapshot.dropped }

    func run() async throws {
        let (peer, snapshotPeer) = (peer, snapshotPeer)
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask {
                try await self.carry(self.control) { try await peer.requestVote(options: $0, requestProducer: $1) }
            }
            group.addTask {
                try await self.carry(self.bulk) { try await peer.appendEntries(options: $0, requestProducer: $1) }
            }
            group.addTask {
                try await self.carry(self.snapshot) {
                    try await snapshotPeer.installSnapshot(options: $0, requestProducer: $1)
                }
            }
            try await group.next()
            group.cancelAll()
        }
    }

    private typealias Producer = @Sendable (RPCWriter<Strata_V1_PeerBatch>) async throws -> Void

    private func carry(
        _ queue: LaneQueue, by call: (CallOptions, @escaping Producer) async throws -> Strata_V1_PeerSummary
    ) async throws {
        var options = CallOptions.defaults
        options.waitForReady = false
        let identity = identity
        _ = try await call(options) { writer in
            try await writer.write(.with { $0.identity = identity })
            for await _ in queue.arrivals {
                while case let batches = queue.take(batchBytesMax: PeerLimits.batchBytesMax), !batches.isEmpty {
                    for batch in batches { try await writer.write(.with { $0.messages = Data(batch) }) }
                }
            }
        }
    }
}
