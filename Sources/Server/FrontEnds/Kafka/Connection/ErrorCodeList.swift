// Every error code that a node sends, for each call and at each level of its answer. Clients act on the code alone, and
// some draw harmful conclusions from one that Kafka does not send in that place. So before you add a code, read what
// librdkafka, Java's client, aiokafka and franz-go do on it: none may drop a position, a record or a topic.
//
// A node logs a code that is not listed, and every check with real clients fails on that line.
import KafkaProtocol
import Logging
import Synchronization

extension KafkaAPIKey {
    /// - Parameter level: 0 for the whole answer, and one more for each array that a code is in.
    func errorCodes(at level: Int) -> [KafkaErrorCode] { errorCodes[level] ?? [] }

    private var errorCodes: [Int: [KafkaErrorCode]] {
        switch self {
        case .apiVersions: [0: [.unsupportedVersion]]
        case .shareGroupHeartbeat: [0: .reading + [.unsupportedVersion]]
        case .saslHandshake: [0: [.unsupportedSaslMechanism]]
        case .saslAuthenticate: [0: [.illegalSaslState, .saslAuthenticationFailed]]
        case .describeCluster: [0: [.mismatchedEndpointType, .unsupportedEndpointType]]
        // aiokafka forgets a topic with any code. The last two are only for a topic that this request would create.
        case .metadata:
            [1: .topic + [.unknownTopicID, .leaderNotAvailable, .policyViolation], 2: [.leaderNotAvailable]]
        case .produce: [2: .leader + .batch]
        case .fetch: [0: [.fetchSessionIDNotFound], 2: .leader + .epochs + [.offsetOutOfRange, .invalidRequest]]
        case .listOffsets: [2: .leader + .epochs + [.unknownServerError, .unsupportedVersion, .invalidRequest]]
        case .offsetForLeaderEpoch: [2: .leader + .epochs]
        case .findCoordinator: [0: .search, 1: .search]
        case .joinGroup:
            [
                0: .group + .member + .limits + [
                    .inconsistentGroupProtocol, .invalidSessionTimeout, .topicAuthorizationFailed, .memberIDRequired,
                    .groupMaxSizeReached,
                ]
            ]
        case .syncGroup: [0: .group + .member + .generation + .limits + [.inconsistentGroupProtocol]]
        case .heartbeat: [0: .group + .member + .generation]
        case .leaveGroup: [0: .group + .member + [.invalidRequest], 1: .member]
        case .consumerGroupHeartbeat:
            [
                0: [
                    .notCoordinator, .groupAuthorizationFailed, .topicAuthorizationFailed, .unknownMemberID,
                    .fencedMemberEpoch, .unreleasedInstanceID, .unsupportedAssignor, .groupMaxSizeReached,
                    .groupIDNotFound, .invalidRequest, .unsupportedVersion,
                ]
            ]
        case .offsetCommit: [2: .group + .member + .offsets + .generation + [.staleMemberEpoch]]
        // Version 8 has put the topics into groups.
        case .offsetFetch: [0: .reading, 1: .reading, 2: .committed, 3: .committed]
        case .offsetDelete:
            [
                0: .group + [.nonEmptyGroup, .groupIDNotFound],
                2: [.unknownTopicOrPartition, .notCoordinator, .topicAuthorizationFailed, .groupSubscribedToTopic],
            ]
        case .listGroups: [0: [.coordinatorNotAvailable, .groupAuthorizationFailed]]
        case .describeGroups: [1: .reading]
        case .consumerGroupDescribe: [1: .reading + [.groupIDNotFound]]
        case .deleteGroups: [1: .group + [.nonEmptyGroup, .groupIDNotFound]]
        case .initProducerID:
            [0: .producer + [.coordinatorLoadInProgress, .clusterAuthorizationFailed, .invalidTransactionTimeout]]
        case .addPartitionsToTxn:
            [2: .producer + [.unknownTopicOrPartition, .topicAuthorizationFailed, .operationNotAttempted]]
        case .addOffsetsToTxn: [0: .producer + [.groupAuthorizationFailed]]
        case .endTxn: [0: .producer + [.invalidTxnState]]
        case .txnOffsetCommit:
            [
                2: .group + .member + .offsets + [
                    .illegalGeneration, .coordinatorLoadInProgress, .invalidProducerEpoch, .invalidTxnState,
                    .invalidProducerIDMapping, .transactionalIDAuthorizationFailed,
                ]
            ]
        case .describeTransactions:
            [1: [.notCoordinator, .invalidRequest, .transactionalIDAuthorizationFailed, .transactionalIDNotFound]]
        case .listTransactions:
            [0: [.coordinatorLoadInProgress, .transactionalIDAuthorizationFailed, .policyViolation]]
        case .createTopics: [1: .change + .layout + [.notController, .topicAlreadyExists, .invalidReplicationFactor]]
        case .deleteTopics: [1: .change + [.notController, .unknownTopicID]]
        case .createPartitions: [1: .change + .layout + [.notController]]
        case .deleteRecords: [2: .leader + [.offsetOutOfRange, .requestTimedOut, .invalidConfig, .policyViolation]]
        case .describeConfigs: [1: .cluster + [.unknownTopicOrPartition, .topicAuthorizationFailed, .invalidRequest]]
        case .alterConfigs, .incrementalAlterConfigs: [1: .change + [.clusterAuthorizationFailed]]
        case .alterPartitionReassignments:
            [
                0: [.notController, .clusterAuthorizationFailed],
                2: .cluster + [
                    .unknownTopicOrPartition, .invalidReplicaAssignment, .invalidReplicationFactor,
                    .noReassignmentInProgress, .policyViolation, .unsupportedVersion, .kafkaStorageError,
                ],
            ]
        case .listPartitionReassignments: [0: .cluster + [.notController, .kafkaStorageError]]
        case .describeLogDirs: [0: .cluster, 1: [.requestTimedOut]]
        case .describeProducers: [2: .leader + [.requestTimedOut]]
        case .describeAcls: [0: .cluster + [.invalidRequest, .securityDisabled]]
        case .createAcls, .deleteAcls: [1: .cluster + [.policyViolation, .securityDisabled]]
        }
    }
}

extension [KafkaErrorCode] {
    fileprivate static let topic: Self = [.unknownTopicOrPartition, .invalidTopic, .topicAuthorizationFailed]
    fileprivate static let leader: Self = .topic + [.notLeaderOrFollower, .kafkaStorageError]
    fileprivate static let epochs: Self = [.fencedLeaderEpoch, .unknownLeaderEpoch]
    fileprivate static let batch: Self = [
        .corruptMessage, .requestTimedOut, .messageTooLarge, .notEnoughReplicas, .invalidRequiredAcks,
        .invalidTimestamp, .unsupportedVersion, .unsupportedForMessageFormat, .outOfOrderSequenceNumber,
        .duplicateSequenceNumber, .invalidProducerEpoch, .invalidTxnState, .transactionalIDAuthorizationFailed,
        .invalidRecord,
    ]
    /// Permanent refusals. The application gets an error, and nothing is acknowledged or reset.
    fileprivate static let limits: Self = [.invalidRequest, .policyViolation]
    fileprivate static let search: Self =
        .limits + [.coordinatorNotAvailable, .groupAuthorizationFailed, .transactionalIDAuthorizationFailed]
    fileprivate static let reading: Self = [.notCoordinator, .groupAuthorizationFailed]
    fileprivate static let group: Self = .reading + [.invalidGroupID]
    fileprivate static let member: Self = [.unknownMemberID, .fencedInstanceID]
    fileprivate static let generation: Self = [.illegalGeneration, .rebalanceInProgress]
    fileprivate static let offsets: Self =
        .limits + [.unknownTopicOrPartition, .offsetMetadataTooLarge, .topicAuthorizationFailed]
    /// After UNKNOWN_TOPIC_OR_PARTITION, aiokafka would mistake the partition for one without an offset.
    fileprivate static let committed: Self = .reading + [.topicAuthorizationFailed, .unstableOffsetCommit]
    fileprivate static let producer: Self =
        .limits + [
            .notCoordinator, .invalidProducerEpoch, .invalidProducerIDMapping, .concurrentTransactions,
            .transactionalIDAuthorizationFailed, .producerFenced,
        ]
    fileprivate static let change: Self =
        .topic + [.requestTimedOut, .invalidConfig, .invalidRequest, .kafkaStorageError]
    fileprivate static let layout: Self = [.invalidPartitions, .invalidReplicaAssignment, .policyViolation]
    fileprivate static let cluster: Self = [.requestTimedOut, .clusterAuthorizationFailed]
}

extension KafkaContext {
    /// Logs each of an answer's codes that is not listed, once for each call.
    func checkListed(_ codes: [KafkaCoder.WrittenCode]) {
        let key = entry.api.key
        for written in codes where !key.errorCodes(at: written.level).contains(written.code) {
            guard entry.unlistedCodes.withLock({ $0.insert(written).inserted }) else { continue }
            session.server.logger.warning(
                "a client got an error code that is not listed for its call; please report this",
                metadata: ["call": "\(key.name)", "level": "\(written.level)", "code": "\(written.code.rawValue)"])
        }
    }
}
