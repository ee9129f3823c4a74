// DescribeGroups: the states and members of groups.

package struct DescribeGroupsRequest: KafkaRequest {
    package typealias Response = DescribeGroupsResponse
    package static let key: KafkaAPIKey = .describeGroups
    package static let versions: ClosedRange<Int16> = 0...5
    package static let firstFlexibleVersion: Int16 = 5

    package var groups: [String] = []
    package var includeAuthorizedOperations: Bool = false

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&groups)
        coder.field(&includeAuthorizedOperations, from: 3)
    }
}

package struct DescribeGroupsResponse: KafkaResponse {
    package struct Member: KafkaStructure {
        package var memberID: String = ""
        package var instanceID: String?
        package var clientID: String = ""
        package var clientHost: String = ""
        package var metadata: [UInt8] = []
        package var assignment: [UInt8] = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&memberID)
            coder.field(&instanceID, from: 4)
            coder.field(&clientID)
            coder.field(&clientHost)
            coder.field(&metadata)
            coder.field(&assignment)
        }
    }

    package struct Group: KafkaStructure {
        package var errorCode: KafkaErrorCode = .none
        package var groupID: String = ""
        package var state: String = ""
        package var protocolType: String = ""
        package var protocolName: String = ""
        package var members: [Member] = []
        package var authorizedOperations: Int32 = .min

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&errorCode)
            coder.field(&groupID)
            coder.field(&state)
            coder.field(&protocolType)
            coder.field(&protocolName)
            coder.field(&members)
            coder.field(&authorizedOperations, from: 3)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var groups: [Group] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs, from: 1)
        coder.field(&groups)
    }
}
