// DeleteGroups: removes groups without members.

package struct DeleteGroupsRequest: KafkaRequest {
    package typealias Response = DeleteGroupsResponse
    package static let key: KafkaAPIKey = .deleteGroups
    package static let versions: ClosedRange<Int16> = 0...2
    package static let firstFlexibleVersion: Int16 = 2

    package var groups: [String] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&groups)
    }
}

package struct DeleteGroupsResponse: KafkaResponse {
    package struct Group: KafkaStructure {
        package var groupID: String = ""
        package var errorCode: KafkaErrorCode = .none

        package init() {}

        package init(groupID: String, errorCode: KafkaErrorCode) {
            (self.groupID, self.errorCode) = (groupID, errorCode)
        }

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&groupID)
            coder.field(&errorCode)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var groups: [Group] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&groups)
    }
}
