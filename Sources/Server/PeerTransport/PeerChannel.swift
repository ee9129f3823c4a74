// The interface between `PeerNetwork`, which tracks connected peers, and the transports, which carry bytes. Both
// transports separate control traffic from bulk traffic, are bounded, and drop rather than wait.
package import Cluster
package import Raft

/// The outgoing channel to one connected peer.
protocol PeerChannel: AnyObject, Sendable {
    /// Queues a batch; must not block, may drop. Called from the host's thread, log writers and snapshot threads.
    func push(_ batch: PeerBatch, lane: PeerLane)

    /// Batches that were dropped because too many bytes waited.
    var dropped: UInt64 { get }

    /// Whether sent data is still unacknowledged after several TCP retransmissions. The network path is broken, or was
    /// until recently, and TCP is backing off.
    func isStuck() async -> Bool

    /// Sends pushed batches until the connection breaks or the task is cancelled.
    func run() async throws
}

/// Bounds of a peer's queues.
enum PeerLimits {
    /// The most bytes queued for one peer on a lane. Further batches are dropped, and the peer catches up later.
    static func waitingBytesMax(_ lane: PeerLane) -> Int {
        switch lane {
        case .control: 4 * 1024 * 1024
        case .bulk: 64 * 1024 * 1024
        // Larger than a transfer's window. Dropped chunks are requested again.
        case .snapshot: 32 * 1024 * 1024
        }
    }
    /// How often a receiver that has stopped reading a bulk lane checks whether the host has capacity again.
    static let backlogCheckMilliseconds: Int64 = 2
    /// Bytes joined into one gRPC message.
    static let batchBytesMax = 4 * 1024 * 1024
    /// The size limit of a TCP frame from an admitted peer. A larger frame closes the connection.
    static let frameBytesMax = 128 * 1024 * 1024
    /// The most memory reserved for a frame on its claimed length alone, because that can't be trusted. For a longer
    /// frame the buffer grows to twice the bytes received, which costs extra copying.
    static let frameReservedBytes = 4 * 1024 * 1024
    /// The size limit of the hello, the first TCP frame, which identifies the caller. It bounds an unauthenticated
    /// connection's memory. A larger hello closes the connection.
    static let helloBytesMax = 4 * 1024
    /// How long a TCP connection may take to send its hello. Then it is closed.
    static let helloSecondsMax: Int64 = 10
    /// The most nodes in each list of a handshake. A handshake with more is refused, with the reason.
    static let handshakeMembersMax = 1024
    /// The size limit of each string in a handshake's identity. A handshake with a longer one is refused.
    static let handshakeTextBytesMax = 1024
}

/// Carries messages to other nodes. `PeerNetwork` implements it for both TCP and gRPC.
package protocol PeerTransport: AnyObject, Sendable {
    /// Must not block; may drop.
    func send(_ messages: PeerBatch, lane: PeerLane, to peer: NodeID)
    /// Whether a message sent to the peer now is expected to arrive.
    func canReach(_ peer: NodeID) -> Bool
}
