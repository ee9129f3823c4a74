// AlterPartitionReassignments: moves partitions to other brokers, or cancels their moves.

package struct AlterPartitionReassignmentsRequest: KafkaRequest {
    package typealias Response = AlterPartitionReassignmentsResponse
    package static let key: KafkaAPIKey = .alterPartitionReassignments
    package static let versions: ClosedRange<Int16> = 0...1
    package static let firstFlexibleVersion: Int16 = 0

    package struct Partition: KafkaStructure {
        package var index: Int32 = 0
        /// Nil cancels a move.
        package var replicas: [Int32]?

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&index)
            coder.field(&replicas)
        }
    }

    package typealias Topic = KafkaTopic<Partition>

    package var timeoutMs: Int32 = 0
    package var allowsFactorChange: Bool = true
    package var topics: [Topic] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&timeoutMs)
        coder.field(&allowsFactorChange, from: 1)
        coder.field(&topics)
    }
}

package struct AlterPartitionReassignmentsResponse: KafkaResponse {
    package struct Partition: KafkaStructure {
        package var index: Int32 = 0
        package var errorCode: KafkaErrorCode = .none
        package var errorMessage: String?

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&index)
            coder.field(&errorCode)
            coder.field(&errorMessage)
        }
    }

    package typealias Topic = KafkaTopic<Partition>

    package var throttleTimeMs: Int32 = 0
    package var allowsFactorChange: Bool = true
    package var errorCode: KafkaErrorCode = .none
    package var errorMessage: String?
    package var topics: [Topic] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&allowsFactorChange, from: 1)
        coder.field(&errorCode)
        coder.field(&errorMessage)
        coder.field(&topics)
    }
}
