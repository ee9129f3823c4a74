// SyncGroup: a group's leader hands in the assignments, and each member gets its own.

package struct SyncGroupRequest: KafkaRequest {
    package typealias Response = SyncGroupResponse
    package static let key: KafkaAPIKey = .syncGroup
    package static let versions: ClosedRange<Int16> = 0...5
    package static let firstFlexibleVersion: Int16 = 4

    package struct Assignment: KafkaStructure {
        package var memberID: String = ""
        package var assignment: [UInt8] = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&memberID)
            coder.field(&assignment)
        }
    }

    package var groupID: String = ""
    package var generationID: Int32 = 0
    package var memberID: String = ""
    package var instanceID: String?
    package var protocolType: String?
    package var protocolName: String?
    package var assignments: [Assignment] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&groupID)
        coder.field(&generationID)
        coder.field(&memberID)
        coder.field(&instanceID, from: 3)
        coder.field(&protocolType, from: 5)
        coder.field(&protocolName, from: 5)
        coder.field(&assignments)
    }
}

package struct SyncGroupResponse: KafkaResponse {
    package var throttleTimeMs: Int32 = 0
    package var errorCode: KafkaErrorCode = .none
    package var protocolType: String?
    package var protocolName: String?
    package var assignment: [UInt8] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs, from: 1)
        coder.field(&errorCode)
        coder.field(&protocolType, from: 5)
        coder.field(&protocolName, from: 5)
        coder.field(&assignment)
    }
}
