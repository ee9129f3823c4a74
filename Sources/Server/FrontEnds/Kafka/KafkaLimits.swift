// The bounds of Kafka connections. Those that all listeners share are in `ConnectionLimits`.
import FrontEndKit
import NIOCore
import ServerConfig

enum KafkaLimits {
    /// The largest Produce request. It is Kafka's default, which some clients fill with a batch for each partition.
    static let produceBytesMax: Int = 100 * 1024 * 1024
    /// The largest request of any other API.
    static let requestBytesMax: Int = 16 * 1024 * 1024 - 1
    /// The largest request before the client has signed in, where it must.
    static let unauthenticatedRequestBytesMax: Int = 8 * 1024
    /// Requests of one connection without an answer, and their bytes. Beyond either, the node stops reading.
    static let pipelinedRequestsMax: Int = 1024
    static let pipelinedBytesMax: Int = 32 * 1024 * 1024
    /// What a Fetch may return however little of the node's ``OutputBudget`` is left.
    static let fetchBytesMin: Int = 64 * 1024
    /// Topics that one Metadata request creates. The client asks again for the others.
    static let createdTopicsMax: Int = 16
    /// How long Metadata waits for the first leader of a partition.
    static let leaderWaitMax: Duration = .seconds(2)
    /// The same for CreateTopics and CreatePartitions.
    static let creationWaitMax: Duration = .seconds(15)
    /// How long DescribeProducers waits while partitions read their tables of producers.
    static let producersWaitMax: Duration = .seconds(5)
    /// The bindings in one answer to DescribeAcls.
    static let aclBindingsMax: Int = 100_000
    /// The length of an error message.
    static let messageBytesMax: Int = 2048
    /// Nanoseconds for which a connection is told of a missing leader before it is closed, and between such answers.
    static let missedLeaderTime: UInt64 = 2_000_000_000
    static let missedLeaderGap: UInt64 = 10_000_000_000
    /// The idle time is Kafka's default, which clients expect.
    static let timeouts: ConnectionFlow.Timeouts = ConnectionFlow.Timeouts(
        closing: .seconds(15), silence: .seconds(1), linger: .seconds(1), idle: .minutes(10))
}
