// The bounds of accepted connections. An unauthenticated connection is a connection that has not proved anything yet:
// its TLS handshake is not done, or the node is secured and has seen no good credentials on it. Unauthenticated
// connections have bounds of their own, because they must never crowd out clients and peers.
package import NIOCore

/// Limits of all listeners of a node together.
package struct ConnectionLimits: Hashable, Sendable {
    /// How long a connection may stay unauthenticated. Then the node closes it.
    package static let unauthenticatedTimeMax = TimeAmount.seconds(10)
    /// The bytes that the node reads from an unauthenticated connection, with its handshake. A whole TLS record fits.
    /// At the limit, a connection that is still in its handshake is closed; any other is not read until its credentials
    /// are checked.
    package static let unauthenticatedBytesMax = 32 * 1024
    /// The largest head of an HTTP request.
    package static let httpHeadBytesMax = 256 * 1024
    /// The most unauthenticated HTTP connections that may send a whole head beyond ``unauthenticatedBytesMax`` at one
    /// time, because the credentials may come last. The node stops reading from further ones.
    package static let longHeadsMax = 32
    /// The most open HTTP/2 streams of all unauthenticated connections of a secured node. Beyond it, the node closes
    /// the connection that has the most.
    package static let unauthenticatedStreamsMax = 4096
    /// The most received bytes of unfinished gRPC messages, from all clients of a secured node. Beyond it, the node
    /// closes the connection that holds the most.
    package static let unfinishedBytesMax = 256 * 1024 * 1024
    /// On a node with certificates, a client whose write buffer is full must read ``readerBytesMin`` per period.
    /// Otherwise the node closes its connection.
    package static let readerPeriod = TimeAmount.seconds(30)
    package static let readerBytesMin = 32 * 1024
    /// How long a client may take to send one request. Then its connection is closed, or its gRPC call is reset.
    package static let requestTimeMax = TimeAmount.seconds(120)
    /// A node with at most this much memory shrinks the buffers of its clients' sockets, because control groups count
    /// them. A distant client then gets less throughput.
    package static let smallMemoryBytes: Int = 1 << 30
    /// On such a node, each buffer of a socket gets the node's memory divided by this. Linux doubles that size.
    package static let socketShares: Int = 4096
    /// The smallest socket buffer. A smaller one does not hold two loopback packets.
    package static let socketBytesMin: Int = 64 << 10

    /// The most connections of clients; 0: no limit. At the limit, an unauthenticated connection is closed in favor of
    /// the new one, if there is any. The peer port does not count, nor do nodes with a certificate on the gRPC port.
    package var connectionsMax: Int
    /// The most connections from one IP address; 0: no limit.
    package var clientConnectionsMax: Int
    /// The most unauthenticated connections that have sent nothing, and so have no TLS state. For one more, the address
    /// with the most of them loses its oldest.
    package var silentUnauthenticatedMax: Int
    /// The most unauthenticated connections that have sent something. One more displaces another in the same way.
    package var speakingUnauthenticatedMax: Int = 1024

    package init(connectionsMax: Int = 30_000, clientConnectionsMax: Int = 0, silentUnauthenticatedMax: Int = 2048) {
        self.connectionsMax = connectionsMax
        self.clientConnectionsMax = clientConnectionsMax
        self.silentUnauthenticatedMax = silentUnauthenticatedMax
    }

    /// These limits, with a quarter of the process's descriptors at most for unauthenticated connections.
    package func within(descriptors: UInt64) -> ConnectionLimits {
        var limits = self
        let share = max(1, Int(clamping: descriptors / 8))
        limits.silentUnauthenticatedMax = min(silentUnauthenticatedMax, share)
        limits.speakingUnauthenticatedMax = min(speakingUnauthenticatedMax, share)
        return limits
    }
}

extension ConnectionLimits {
    /// - Parameter text: the checked value of a setting.
    package init(_ text: (Setting) throws -> String?) rethrows {
        self.init()
        if let count = try text(.limitConnections).flatMap({ Int($0) }) { connectionsMax = count }
        if let count = try text(.limitClientConnections).flatMap({ Int($0) }) { clientConnectionsMax = count }
    }
}

/// Why the node has ended a connection; a label of `strata_connections_dropped_total`.
package enum ConnectionDrop: String, CaseIterable, Sendable {
    /// There are too many connections, in all or from its address.
    case limit
    /// It was an unauthenticated connection, and a newer connection needed its place; or it held most of a
    /// ``SharedBudget``; or other large requests needed its memory.
    case evicted
    /// It was an unauthenticated connection for too long.
    case deadline
    /// It spoke plain text where TLS is required.
    case plaintext
    /// Its TLS handshake failed.
    case handshake
    case slowReader = "slow_reader"
}
