// The bounds of accepted connections. An unauthenticated connection is a connection that has not proved anything yet:
// its TLS handshake is not done, or the node is secured and has seen no good credentials on it. Unauthenticated
// connections have bounds of their own, because they must never use up the room of clients and peers.
package import NIOCore

/// Limits of all listeners of a node together.
package struct ConnectionLimits: Hashable, Sendable {
    /// How long a connection may be an unauthenticated connection.
    package static let unauthenticatedTimeMax = TimeAmount.seconds(10)
    /// After so many bytes of an unauthenticated connection, with its handshake, the node stops reading. A whole TLS
    /// record fits.
    package static let unauthenticatedBytesMax = 32 * 1024
    /// The largest head of an HTTP request.
    package static let httpHeadBytesMax = 256 * 1024
    /// Unauthenticated connections on the HTTP port that may send the largest head instead, at one time: credentials
    /// may come last.
    package static let longHeadsMax = 32
    /// Open HTTP/2 streams of all unauthenticated connections of a secured node.
    package static let unauthenticatedStreamsMax = 4096
    /// Bytes that have arrived of unfinished gRPC messages, from all clients of a secured node.
    package static let unfinishedBytesMax = 256 * 1024 * 1024
    /// On a node with certificates, a client whose write buffer is full must read ``readerBytesMin`` per period.
    package static let readerPeriod = TimeAmount.seconds(30)
    package static let readerBytesMin = 32 * 1024
    /// How long a client may take to send one request.
    package static let requestTimeMax = TimeAmount.seconds(120)
    /// On a node with no more memory than this, each buffer of a client's socket gets one share of the memory.
    package static let smallMemoryBytes: Int = 1 << 30
    package static let socketShares: Int = 4096
    /// A smaller buffer does not hold two of loopback's packets.
    package static let socketBytesMin: Int = 64 << 10

    /// Connections of clients; 0: no limit.
    package var connectionsMax: Int
    /// The same from one IP address.
    package var clientConnectionsMax: Int
    /// Unauthenticated connections that have sent nothing, and so have no TLS state.
    package var silentUnauthenticatedMax: Int
    package var speakingUnauthenticatedMax: Int

    package init(
        connectionsMax: Int = 30_000, clientConnectionsMax: Int = 0, silentUnauthenticatedMax: Int = 2048,
        speakingUnauthenticatedMax: Int = 1024
    ) {
        self.connectionsMax = connectionsMax
        self.clientConnectionsMax = clientConnectionsMax
        self.silentUnauthenticatedMax = silentUnauthenticatedMax
        self.speakingUnauthenticatedMax = speakingUnauthenticatedMax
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
    /// ``SharedBudget``; or the ``InputBudget`` needed its share.
    case evicted
    /// It was an unauthenticated connection for too long.
    case deadline
    /// It spoke plain text where TLS is required.
    case plaintext
    /// Its TLS handshake failed.
    case handshake
    case slowReader = "slow_reader"
}
