// The values of this node's options, named as in metrics, logs and results. A measurement is meaningless without them.
package import IOBackend
package import Memory
package import Storage

package struct RuntimeOptions: Sendable {
    /// The disk I/O backend.
    package var io = IOBackendKind.posix
    package var allocator = AllocatorKind.arena
    package var engine = StorageEngineKind.lsm
    /// The transport between nodes.
    package var transport = PeerTransportKind.tcp
    /// The injected disk faults, if any.
    package var fault: String?
    /// Leases for `consistency=lease`. The operator must give all nodes of a cluster the same value.
    package var leases = LeaseMode.off
    /// The durability guarantee of an acknowledged write.
    var durability = "quorum-fsync"

    package var labels: [(name: String, value: String)] {
        [
            ("backend", io.rawValue), ("allocator", allocator.rawValue), ("engine", engine.rawValue),
            ("transport", transport.rawValue),
            ("durability", durability), ("leases", leases.rawValue),
        ] + (fault.map { [("fault", $0)] } ?? [])
    }
}

/// Whether members promise their leader not to vote for another node during a lease, so that the leader can serve reads
/// locally. Delays failover by up to the lease's duration.
package enum LeaseMode: String, Sendable, CaseIterable {
    case off, on
}

/// The transport that nodes use after their handshake.
package enum PeerTransportKind: String, Sendable, CaseIterable {
    /// Client-streaming gRPC calls.
    case grpc
    /// Length-prefixed frames over TCP connections.
    case tcp
}
