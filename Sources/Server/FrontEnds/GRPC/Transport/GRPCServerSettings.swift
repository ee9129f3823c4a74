// The bounds and the tuning of the gRPC listener.
import Cluster
import FrontEndKit
import GRPCCore
import KeyValue
import NIOCore
import NIOPosix
import ServerConfig
import StrataProtocol

/// The settings of the gRPC listener.
enum GRPCServerSettings {
    /// Bytes that a client may send ahead of the server's reading.
    static let windowBytes = 8 * 1024 * 1024
    /// The window of a stream on a node with little memory. It holds a small message. A larger message waits for memory
    /// and costs a round trip; see ``MessageIntake``.
    static let smallWindowBytes: Int = MemoryBudget.smallBytesMax + 1024
    /// The largest HTTP/2 frame; a longer message takes several. With the usual 16 KiB a batch of records passes every
    /// handler in many parts. A node with little memory sends smaller frames.
    static let frameBytesMax = 256 * 1024
    /// The largest message: the largest value, its key, and space for a batch's framing. A larger one ends its call as
    /// RESOURCE_EXHAUSTED.
    static let requestBytesMax = KeyValueLimits.valueBytesMax + 2 * KeyValueLimits.keyBytesMax
    /// The largest message of the stream on which a peer sends entries, proposals and their answers. It is as much as
    /// the peer queues for that stream. A larger message ends the stream.
    static let peerBytesMax: Int = 64 * 1024 * 1024 + 1024
    static let peerPath: String = "/" + Strata_V1_Peer.Method.AppendEntries.descriptor.fullyQualifiedMethod
    /// On a secured node, a client's largest message to a method that carries no values or records. It holds an offset
    /// without metadata for each of a cluster's 10,000 partitions, with the longest topic names.
    static let controlBytesMax = 4 * 1024 * 1024
    /// The most concurrent calls on one connection; clients queue further calls. The limit must be announced. Otherwise
    /// clients assume none, and nothing bounds the streams of a connection.
    /// It is never raised later, because gRPC's C library would not start the calls that it has queued.
    static let callsMax: Int = streamingCallsMax + 1024
    /// The most streaming calls on one connection, such as watches. They may never end, so one more is refused: in the
    /// client's queue it would hold up all later calls.
    static let streamingCallsMax: Int = 16_384
    /// The idle time after which the server pings a client, so that streams to dead machines end.
    static let keepaliveSeconds = 10
    /// How long the server waits for the answer to that ping before it sends GOAWAY. It closes the connection once the
    /// client has been silent for `ConnectionLimits.requestTimeMax`.
    static let keepaliveTimeoutSeconds = 5
    /// The shortest allowed interval of the pings by which a client detects a dead node, with or without calls.
    static let clientPingSecondsMin = 1

    /// The memory that a connection holds: its HTTP/2 session without the frame buffer, each call, and each call's
    /// task.
    static let sessionStateBytes: Int = 16 * 1024
    static let callStateBytes: Int = 1536
    static let taskStateBytes: Int = 12 * 1024

    static func limits(within memory: MemoryBudget) -> HTTP2Limits {
        memory.totalBytes <= ConnectionLimits.smallMemoryBytes
            ? HTTP2Limits(streamWindowBytes: smallWindowBytes, sentFrameBytesMax: frameBytesMax / 4)
            : HTTP2Limits(streamWindowBytes: windowBytes, sentFrameBytesMax: frameBytesMax)
    }

    /// Runs the listener's connections and calls. The TCP peer transport uses other event loops, so that its heartbeats
    /// don't queue behind a gRPC client's large batch.
    static let executor = EventLoopExecutor(SharedPortLoops.group)
}
