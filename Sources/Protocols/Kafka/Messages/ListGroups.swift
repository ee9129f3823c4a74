// ListGroups: the groups that one broker coordinates.

package struct ListGroupsRequest: KafkaRequest {
    package typealias Response = ListGroupsResponse
    package static let key: KafkaAPIKey = .listGroups
    package static let versions: ClosedRange<Int16> = 0...5
    package static let firstFlexibleVersion: Int16 = 3

    /// Empty for all.
    package var states: [String] = []
    /// Empty for all.
    package var types: [String] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&states, from: 4)
        coder.field(&types, from: 5)
    }
}

package struct ListGroupsResponse: KafkaResponse {
    package struct Group: KafkaStructure {
        package var groupID: String = ""
        package var protocolType: String = ""
        package var state: String = ""
        package var type: String = ""

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&groupID)
            coder.field(&protocolType)
            coder.field(&state, from: 4)
            coder.field(&type, from: 5)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var errorCode: KafkaErrorCode = .none
    package var groups: [Group] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs, from: 1)
        coder.field(&errorCode)
        coder.field(&groups)
    }
}
