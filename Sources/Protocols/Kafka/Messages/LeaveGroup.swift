// LeaveGroup: members leave their group, or an administrator removes them.

package struct LeaveGroupRequest: KafkaRequest {
    package typealias Response = LeaveGroupResponse
    package static let key: KafkaAPIKey = .leaveGroup
    package static let versions: ClosedRange<Int16> = 0...5
    package static let firstFlexibleVersion: Int16 = 4

    package struct Member: KafkaStructure {
        package var memberID: String = ""
        package var instanceID: String?
        package var reason: String?

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&memberID)
            coder.field(&instanceID)
            coder.text(&reason, from: 5)
        }
    }

    package var groupID: String = ""
    package var memberID: String = ""
    package var members: [Member] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&groupID)
        coder.field(&memberID, through: 2)
        coder.field(&members, from: 3)
    }
}

package struct LeaveGroupResponse: KafkaResponse {
    package struct Member: KafkaStructure {
        package var memberID: String = ""
        package var instanceID: String?
        package var errorCode: KafkaErrorCode = .none

        package init() {}

        package init(memberID: String, instanceID: String?, errorCode: KafkaErrorCode) {
            (self.memberID, self.instanceID, self.errorCode) = (memberID, instanceID, errorCode)
        }

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&memberID)
            coder.field(&instanceID)
            coder.field(&errorCode)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var errorCode: KafkaErrorCode = .none
    package var members: [Member] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs, from: 1)
        coder.field(&errorCode)
        coder.field(&members, from: 3)
    }
}
