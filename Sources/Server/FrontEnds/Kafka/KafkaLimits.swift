// The bounds of Kafka connections. Those that all listeners share are in `ConnectionLimits`.
import FrontEndKit
import NIOCore
import ServerConfig

enum KafkaLimits {
    /// The largest Produce request; a larger one closes the connection. It is Kafka's default, which some clients fill
    /// with a batch for each partition.
    static let produceBytesMax: Int = 100 * 1024 * 1024
    /// The largest request of any other API; a larger one closes the connection.
    static let requestBytesMax: Int = 16 * 1024 * 1024 - 1
    /// The largest request of a client that must sign in and has not yet; a larger one closes the connection.
    static let unauthenticatedRequestBytesMax: Int = 8 * 1024
    /// The most Produce requests of one connection without an answer. Beyond it, the node stops reading. A request of
    /// any other API runs alone.
    static let pipelinedRequestsMax: Int = 1024
    /// The most bytes of those requests. Beyond it, the node stops reading.
    static let pipelinedBytesMax: Int = 32 * 1024 * 1024
    /// The Fetch requests of a node share the free part of its ``OutputBudget``. Each may return at least this many
    /// bytes, and always one batch.
    static let fetchBytesMin: Int = 64 * 1024
    /// The most topics that one Metadata request creates. The others get `LEADER_NOT_AVAILABLE`, and the client asks
    /// again.
    static let createdTopicsMax: Int = 16
    /// How long Metadata waits for the first leader of a partition that it names. Later requests of the connection wait
    /// behind it.
    static let leaderWaitMax: Duration = .milliseconds(250)
    /// The same for a topic that the request has created.
    static let creationWaitMax: Duration = .seconds(2)
    /// How long DescribeProducers waits while partitions read their tables of producers. It then answers
    /// `REQUEST_TIMED_OUT`.
    static let producersWaitMax: Duration = .seconds(5)
    /// The most bindings in one answer to DescribeAcls. A filter that matches more gets `INVALID_REQUEST`.
    static let aclBindingsMax: Int = 100_000
    /// The longest error message, in bytes. A longer one is cut.
    static let messageBytesMax: Int = 2048
    /// Nanoseconds for which a connection is told of a missing leader while a node is away. The connection is then
    /// closed, so that the client asks another broker.
    static let missedLeaderTime: UInt64 = 2_000_000_000
    /// If this many nanoseconds pass between two such answers, `missedLeaderTime` starts again.
    static let missedLeaderGap: UInt64 = 10_000_000_000
    /// How long a connection that ends may take to send its last answers, how long the client then has to close, and
    /// how long a connection may be idle. After each, the node closes it. The idle time is Kafka's default, which
    /// clients expect.
    static let timeouts: ConnectionFlow.Timeouts = ConnectionFlow.Timeouts(
        closing: .seconds(15), silence: .seconds(1), linger: .seconds(1), idle: .minutes(10))
}
