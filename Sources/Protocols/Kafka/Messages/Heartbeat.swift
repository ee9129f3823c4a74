// Heartbeat: a member stays in its group, and learns of a rebalance.

package struct HeartbeatRequest: KafkaRequest {
    package typealias Response = HeartbeatResponse
    package static let key: KafkaAPIKey = .heartbeat
    package static let versions: ClosedRange<Int16> = 0...4
    package static let firstFlexibleVersion: Int16 = 4

    package var groupID: String = ""
    package var generationID: Int32 = 0
    package var memberID: String = ""
    package var instanceID: String?

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&groupID)
        coder.field(&generationID)
        coder.field(&memberID)
        coder.field(&instanceID, from: 3)
    }
}

package struct HeartbeatResponse: KafkaResponse {
    package var throttleTimeMs: Int32 = 0
    package var errorCode: KafkaErrorCode = .none

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs, from: 1)
        coder.field(&errorCode)
    }
}
