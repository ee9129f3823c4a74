// ShareGroupHeartbeat: a member of a share group (KIP-932). A node only refuses it.

package struct ShareGroupHeartbeatRequest: KafkaRequest {
    package typealias Response = ShareGroupHeartbeatResponse
    package static let key: KafkaAPIKey = .shareGroupHeartbeat
    package static let versions: ClosedRange<Int16> = 1...1
    package static let firstFlexibleVersion: Int16 = 0

    package var groupID: String = ""
    package var memberID: String = ""
    package var memberEpoch: Int32 = 0
    package var rackID: String?
    package var subscribedTopics: [String]?

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&groupID)
        coder.field(&memberID)
        coder.field(&memberEpoch)
        coder.field(&rackID)
        coder.field(&subscribedTopics)
    }
}

package struct ShareGroupHeartbeatResponse: KafkaResponse {
    package var throttleTimeMs: Int32 = 0
    package var errorCode: KafkaErrorCode = .none
    package var errorMessage: String?
    package var memberID: String?
    package var memberEpoch: Int32 = 0
    package var heartbeatIntervalMs: Int32 = 0
    package var assignment: ConsumerGroupHeartbeatResponse.Assignment?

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
