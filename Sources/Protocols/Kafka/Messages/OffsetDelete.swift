// OffsetDelete: removes committed offsets of a group.

package struct OffsetDeleteRequest: KafkaRequest {
    package typealias Response = OffsetDeleteResponse
    package static let key: KafkaAPIKey = .offsetDelete
    package static let versions: ClosedRange<Int16> = 0...0
    package static let firstFlexibleVersion: Int16 = .max

    package typealias Topic = KafkaTopicIndexes

    package var groupID: String = ""
    package var topics: [Topic] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&groupID)
        coder.field(&topics)
    }
}

package struct OffsetDeleteResponse: KafkaResponse {
    package var errorCode: KafkaErrorCode = .none
    package var throttleTimeMs: Int32 = 0
    package var topics: [OffsetCommitResponse.Topic] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&errorCode)
        coder.field(&throttleTimeMs)
        coder.field(&topics)
    }
}
