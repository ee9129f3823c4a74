// ListPartitionReassignments: the partitions that are moving.

package struct ListPartitionReassignmentsRequest: KafkaRequest {
    package typealias Response = ListPartitionReassignmentsResponse
    package static let key: KafkaAPIKey = .listPartitionReassignments
    package static let versions: ClosedRange<Int16> = 0...0
    package static let firstFlexibleVersion: Int16 = 0

    package typealias Topic = KafkaTopicIndexes

    package var timeoutMs: Int32 = 0
    /// Nil for all.
    package var topics: [Topic]?

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&timeoutMs)
        coder.field(&topics)
    }
}

package struct ListPartitionReassignmentsResponse: KafkaResponse {
    package struct Partition: KafkaStructure {
        package var index: Int32 = 0
        package var replicas: [Int32] = []
        package var adding: [Int32] = []
        package var removing: [Int32] = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&index)
            coder.field(&replicas)
            coder.field(&adding)
            coder.field(&removing)
        }
    }

    package typealias Topic = KafkaTopic<Partition>

    package var throttleTimeMs: Int32 = 0
    package var errorCode: KafkaErrorCode = .none
    package var errorMessage: String?
    package var topics: [Topic] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&errorCode)
        coder.field(&errorMessage)
        coder.field(&topics)
    }
}
