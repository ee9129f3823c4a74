// ConsumerGroupHeartbeat: a member joins, reports its partitions or leaves, and learns its assignment (KIP-848).

package struct ConsumerGroupHeartbeatRequest: KafkaRequest {
    package typealias Response = ConsumerGroupHeartbeatResponse
    package static let key: KafkaAPIKey = .consumerGroupHeartbeat
    package static let versions: ClosedRange<Int16> = 0...1
    package static let firstFlexibleVersion: Int16 = 0

    package struct Topic: KafkaStructure {
        package var id: KafkaUUID = .zero
        package var partitions: [Int32] = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&id)
            coder.field(&partitions)
        }
    }

    package var groupID: String = ""
    package var memberID: String = ""
    package var memberEpoch: Int32 = 0
    package var instanceID: String?
    package var rackID: String?
    /// -1, and nil in the fields that follow, mean no change.
    package var rebalanceTimeoutMs: Int32 = -1
    package var subscribedTopics: [String]?
    package var subscribedPattern: String?
    package var assignor: String?
    package var ownedTopics: [Topic]?

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&groupID)
        coder.field(&memberID)
        coder.field(&memberEpoch)
        coder.field(&instanceID)
        coder.field(&rackID)
        coder.field(&rebalanceTimeoutMs)
        coder.field(&subscribedTopics)
        coder.field(&subscribedPattern, from: 1)
        coder.field(&assignor)
        coder.field(&ownedTopics)
    }
}

package struct ConsumerGroupHeartbeatResponse: KafkaResponse {
    package struct Assignment: KafkaStructure {
        package var topics: [ConsumerGroupHeartbeatRequest.Topic] = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&topics)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var errorCode: KafkaErrorCode = .none
    package var errorMessage: String?
    package var memberID: String?
    package var memberEpoch: Int32 = 0
    package var heartbeatIntervalMs: Int32 = 0
    package var assignment: Assignment?

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&errorCode)
        coder.field(&errorMessage)
        coder.field(&memberID)
        coder.field(&memberEpoch)
        coder.field(&heartbeatIntervalMs)
        coder.nullableStructure(&assignment)
    }
}
