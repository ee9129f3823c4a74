// OffsetFetch: the committed offsets of groups.

package struct OffsetFetchRequest: KafkaRequest {
    package typealias Response = OffsetFetchResponse
    package static let key: KafkaAPIKey = .offsetFetch
    package static let versions: ClosedRange<Int16> = 0...9
    package static let firstFlexibleVersion: Int16 = 6

    package typealias Topic = KafkaTopicIndexes

    package struct Group: KafkaStructure {
        package var groupID: String = ""
        package var memberID: String?
        package var memberEpoch: Int32 = -1
        /// Nil asks for all offsets, and an empty list for none.
        package var topics: [Topic]? = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&groupID)
            coder.field(&memberID, from: 9)
            coder.field(&memberEpoch, from: 9)
            coder.field(&topics)
        }
    }

    package var groupID: String = ""
    /// Nil asks for all offsets, and an empty list for none.
    package var topics: [Topic]? = []
    package var groups: [Group] = []
    package var requireStable: Bool = false

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&groupID, through: 7)
        coder.field(&topics, through: 7)
        coder.field(&groups, from: 8)
        coder.field(&requireStable, from: 7)
    }
}

package struct OffsetFetchResponse: KafkaResponse {
    package struct Partition: KafkaStructure {
        package var index: Int32 = 0
        /// -1 if none is committed.
        package var offset: Int64 = -1
        package var leaderEpoch: Int32 = -1
        package var metadata: String? = ""
        package var errorCode: KafkaErrorCode = .none

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&index)
            coder.field(&offset)
            coder.field(&leaderEpoch, from: 5)
            coder.field(&metadata)
            coder.field(&errorCode)
        }
    }

    package typealias Topic = KafkaTopic<Partition>

    package struct Group: KafkaStructure {
        package var groupID: String = ""
        package var topics: [Topic] = []
        package var errorCode: KafkaErrorCode = .none

        package init() {}

        package init(groupID: String, topics: [Topic], errorCode: KafkaErrorCode) {
            (self.groupID, self.topics, self.errorCode) = (groupID, topics, errorCode)
        }

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&groupID)
            coder.field(&topics)
            coder.field(&errorCode)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var topics: [Topic] = []
    package var errorCode: KafkaErrorCode = .none
    package var groups: [Group] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs, from: 3)
        coder.field(&topics, through: 7)
        coder.field(&errorCode, from: 2, through: 7)
        coder.field(&groups, from: 8)
    }
}
