// Kafka's error codes. Clients decide by the code alone whether to retry, to ask for metadata or to give up.

/// The code of an answer. A client may meet codes that have no name here.
package struct KafkaErrorCode: RawRepresentable, Hashable, Sendable {
    package var rawValue: Int16

    package init(rawValue: Int16) { self.rawValue = rawValue }

    package static var unknownServerError: Self { Self(rawValue: -1) }
    package static var none: Self { Self(rawValue: 0) }
    package static var offsetOutOfRange: Self { Self(rawValue: 1) }
    package static var corruptMessage: Self { Self(rawValue: 2) }
    package static var unknownTopicOrPartition: Self { Self(rawValue: 3) }
    package static var leaderNotAvailable: Self { Self(rawValue: 5) }
    package static var notLeaderOrFollower: Self { Self(rawValue: 6) }
    package static var requestTimedOut: Self { Self(rawValue: 7) }
    package static var messageTooLarge: Self { Self(rawValue: 10) }
    package static var offsetMetadataTooLarge: Self { Self(rawValue: 12) }
    package static var coordinatorLoadInProgress: Self { Self(rawValue: 14) }
    package static var coordinatorNotAvailable: Self { Self(rawValue: 15) }
    package static var notCoordinator: Self { Self(rawValue: 16) }
    package static var invalidTopic: Self { Self(rawValue: 17) }
    package static var notEnoughReplicas: Self { Self(rawValue: 19) }
    package static var invalidRequiredAcks: Self { Self(rawValue: 21) }
    package static var illegalGeneration: Self { Self(rawValue: 22) }
    package static var inconsistentGroupProtocol: Self { Self(rawValue: 23) }
    package static var invalidGroupID: Self { Self(rawValue: 24) }
    package static var unknownMemberID: Self { Self(rawValue: 25) }
    package static var invalidSessionTimeout: Self { Self(rawValue: 26) }
    package static var rebalanceInProgress: Self { Self(rawValue: 27) }
    package static var topicAuthorizationFailed: Self { Self(rawValue: 29) }
    package static var groupAuthorizationFailed: Self { Self(rawValue: 30) }
    package static var clusterAuthorizationFailed: Self { Self(rawValue: 31) }
    package static var invalidTimestamp: Self { Self(rawValue: 32) }
    package static var unsupportedSaslMechanism: Self { Self(rawValue: 33) }
    package static var illegalSaslState: Self { Self(rawValue: 34) }
    package static var unsupportedVersion: Self { Self(rawValue: 35) }
    package static var topicAlreadyExists: Self { Self(rawValue: 36) }
    package static var invalidPartitions: Self { Self(rawValue: 37) }
    package static var invalidReplicationFactor: Self { Self(rawValue: 38) }
    package static var invalidReplicaAssignment: Self { Self(rawValue: 39) }
    package static var invalidConfig: Self { Self(rawValue: 40) }
    package static var notController: Self { Self(rawValue: 41) }
    package static var invalidRequest: Self { Self(rawValue: 42) }
    package static var unsupportedForMessageFormat: Self { Self(rawValue: 43) }
    package static var policyViolation: Self { Self(rawValue: 44) }
    package static var outOfOrderSequenceNumber: Self { Self(rawValue: 45) }
    package static var duplicateSequenceNumber: Self { Self(rawValue: 46) }
    package static var invalidProducerEpoch: Self { Self(rawValue: 47) }
    package static var invalidTxnState: Self { Self(rawValue: 48) }
    package static var invalidProducerIDMapping: Self { Self(rawValue: 49) }
    package static var invalidTransactionTimeout: Self { Self(rawValue: 50) }
    package static var concurrentTransactions: Self { Self(rawValue: 51) }
    package static var transactionalIDAuthorizationFailed: Self { Self(rawValue: 53) }
    package static var securityDisabled: Self { Self(rawValue: 54) }
    package static var operationNotAttempted: Self { Self(rawValue: 55) }
    package static var kafkaStorageError: Self { Self(rawValue: 56) }
    package static var saslAuthenticationFailed: Self { Self(rawValue: 58) }
    package static var nonEmptyGroup: Self { Self(rawValue: 68) }
    package static var groupIDNotFound: Self { Self(rawValue: 69) }
    package static var fetchSessionIDNotFound: Self { Self(rawValue: 70) }
    package static var fencedLeaderEpoch: Self { Self(rawValue: 74) }
    package static var unknownLeaderEpoch: Self { Self(rawValue: 75) }
    package static var offsetNotAvailable: Self { Self(rawValue: 78) }
    package static var memberIDRequired: Self { Self(rawValue: 79) }
    package static var groupMaxSizeReached: Self { Self(rawValue: 81) }
    package static var fencedInstanceID: Self { Self(rawValue: 82) }
    package static var noReassignmentInProgress: Self { Self(rawValue: 85) }
    package static var groupSubscribedToTopic: Self { Self(rawValue: 86) }
    package static var invalidRecord: Self { Self(rawValue: 87) }
    package static var unstableOffsetCommit: Self { Self(rawValue: 88) }
    package static var producerFenced: Self { Self(rawValue: 90) }
    package static var unknownTopicID: Self { Self(rawValue: 100) }
    package static var transactionalIDNotFound: Self { Self(rawValue: 105) }
    package static var fencedMemberEpoch: Self { Self(rawValue: 110) }
    package static var unreleasedInstanceID: Self { Self(rawValue: 111) }
    package static var unsupportedAssignor: Self { Self(rawValue: 112) }
    package static var staleMemberEpoch: Self { Self(rawValue: 113) }
    package static var mismatchedEndpointType: Self { Self(rawValue: 114) }
    package static var unsupportedEndpointType: Self { Self(rawValue: 115) }
    package static var invalidRegularExpression: Self { Self(rawValue: 128) }
}
