// Kafka's wire protocol without I/O (https://kafka.apache.org/protocol). A message lists its fields once, in `code`;
// that list reads it, measures it and writes it, for a server and for a client.

/// A message, or a structure inside one.
package protocol KafkaStructure: Equatable, Sendable {
    /// Has the values that fields get in versions without them.
    init()
    /// Names each field to the coder, in the order of the wire.
    mutating func code(_ coder: inout KafkaCoder)
}

/// An element of the arrays in Produce, Fetch and Metadata, which are frequent or long. Each gets a coder of its own
/// from the compiler. All other arrays share one, which halves the time to compile this module.
package protocol KafkaHotStructure: KafkaStructure {}

/// The body of a request.
package protocol KafkaRequest: KafkaStructure {
    associatedtype Response: KafkaResponse
    static var key: KafkaAPIKey { get }
    /// The versions that `code` describes, of the request and of its response.
    static var versions: ClosedRange<Int16> { get }
    /// The first version with compact lengths and tagged fields (KIP-482); `Int16.max` if there is none.
    static var firstFlexibleVersion: Int16 { get }
}

/// The body of a response.
package protocol KafkaResponse: KafkaStructure {
    /// How long the client should pause (KIP-219). Some responses do not carry it.
    var throttleTimeMs: Int32 { get set }
}

/// The number of an API.
package enum KafkaAPIKey: Int16, CaseIterable, Sendable {
    case produce = 0, fetch = 1, listOffsets = 2, metadata = 3
    case offsetCommit = 8, offsetFetch = 9, findCoordinator = 10, joinGroup = 11, heartbeat = 12, leaveGroup = 13
    case syncGroup = 14, describeGroups = 15, listGroups = 16, saslHandshake = 17, apiVersions = 18
    case createTopics = 19, deleteTopics = 20, deleteRecords = 21, initProducerID = 22, offsetForLeaderEpoch = 23
    case addPartitionsToTxn = 24, addOffsetsToTxn = 25, endTxn = 26, txnOffsetCommit = 28
    case describeAcls = 29, createAcls = 30, deleteAcls = 31, describeConfigs = 32, alterConfigs = 33
    case describeLogDirs = 35, saslAuthenticate = 36, createPartitions = 37, deleteGroups = 42
    case incrementalAlterConfigs = 44, alterPartitionReassignments = 45, listPartitionReassignments = 46
    case offsetDelete = 47, describeCluster = 60, describeProducers = 61
    case describeTransactions = 65, listTransactions = 66, consumerGroupHeartbeat = 68, consumerGroupDescribe = 69
    case shareGroupHeartbeat = 76

    /// The API's request.
    package var request: any KafkaRequest.Type {
        switch self {
        case .produce: ProduceRequest.self
        case .fetch: FetchRequest.self
        case .listOffsets: ListOffsetsRequest.self
        case .metadata: MetadataRequest.self
        case .offsetCommit: OffsetCommitRequest.self
        case .offsetFetch: OffsetFetchRequest.self
        case .findCoordinator: FindCoordinatorRequest.self
        case .joinGroup: JoinGroupRequest.self
        case .heartbeat: HeartbeatRequest.self
        case .leaveGroup: LeaveGroupRequest.self
        case .syncGroup: SyncGroupRequest.self
        case .describeGroups: DescribeGroupsRequest.self
        case .listGroups: ListGroupsRequest.self
        case .saslHandshake: SaslHandshakeRequest.self
        case .apiVersions: ApiVersionsRequest.self
        case .createTopics: CreateTopicsRequest.self
        case .deleteTopics: DeleteTopicsRequest.self
        case .deleteRecords: DeleteRecordsRequest.self
        case .initProducerID: InitProducerIDRequest.self
        case .offsetForLeaderEpoch: OffsetForLeaderEpochRequest.self
        case .addPartitionsToTxn: AddPartitionsToTxnRequest.self
        case .addOffsetsToTxn: AddOffsetsToTxnRequest.self
        case .endTxn: EndTxnRequest.self
        case .txnOffsetCommit: TxnOffsetCommitRequest.self
        case .describeAcls: DescribeAclsRequest.self
        case .createAcls: CreateAclsRequest.self
        case .deleteAcls: DeleteAclsRequest.self
        case .describeConfigs: DescribeConfigsRequest.self
        case .alterConfigs: AlterConfigsRequest.self
        case .describeLogDirs: DescribeLogDirsRequest.self
        case .saslAuthenticate: SaslAuthenticateRequest.self
        case .createPartitions: CreatePartitionsRequest.self
        case .deleteGroups: DeleteGroupsRequest.self
        case .incrementalAlterConfigs: IncrementalAlterConfigsRequest.self
        case .alterPartitionReassignments: AlterPartitionReassignmentsRequest.self
        case .listPartitionReassignments: ListPartitionReassignmentsRequest.self
        case .offsetDelete: OffsetDeleteRequest.self
        case .describeCluster: DescribeClusterRequest.self
        case .describeProducers: DescribeProducersRequest.self
        case .describeTransactions: DescribeTransactionsRequest.self
        case .listTransactions: ListTransactionsRequest.self
        case .consumerGroupHeartbeat: ConsumerGroupHeartbeatRequest.self
        case .consumerGroupDescribe: ConsumerGroupDescribeRequest.self
        case .shareGroupHeartbeat: ShareGroupHeartbeatRequest.self
        }
    }

    /// The name for people, such as `ListOffsets`.
    package var name: String { String("\(request)".dropLast("Request".count)) }
}

/// Sixteen bytes, such as a topic's id. Zero means none.
package struct KafkaUUID: Hashable, Sendable {
    package var high: UInt64
    package var low: UInt64

    package static let zero: KafkaUUID = KafkaUUID(high: 0, low: 0)

    package init(high: UInt64, low: UInt64) { (self.high, self.low) = (high, low) }
}

/// Why bytes are not a valid message, or why a message can't be written.
package enum KafkaCodingError: Error, Hashable, Sendable, CustomStringConvertible {
    case truncated, invalidLength, invalidText, tooManyElements, unsupportedVersion

    package var description: String {
        switch self {
        case .truncated: "the message ends in the middle of a field"
        case .invalidLength: "a length is negative or too large"
        case .invalidText: "a string is not UTF-8"
        case .tooManyElements: "the message's arrays have too many elements; split the request"
        case .unsupportedVersion: "this version of the message is not supported; ask ApiVersions"
        }
    }
}
