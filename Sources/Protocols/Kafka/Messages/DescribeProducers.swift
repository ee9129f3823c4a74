// DescribeProducers: the idempotent producers that partitions remember (KIP-664).

package struct DescribeProducersRequest: KafkaRequest {
    package typealias Response = DescribeProducersResponse
    package static let key: KafkaAPIKey = .describeProducers
    package static let versions: ClosedRange<Int16> = 0...0
    package static let firstFlexibleVersion: Int16 = 0

    package typealias Topic = KafkaTopicIndexes

    package var topics: [Topic] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&topics)
    }
}

package struct DescribeProducersResponse: KafkaResponse {
    package struct Producer: KafkaStructure {
        package var id: Int64 = 0
        package var epoch: Int32 = 0
        package var lastSequence: Int32 = -1
        package var lastTimestamp: Int64 = -1
        package var coordinatorEpoch: Int32 = -1
        package var transactionStartOffset: Int64 = -1

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&id)
            coder.field(&epoch)
            coder.field(&lastSequence)
            coder.field(&lastTimestamp)
            coder.field(&coordinatorEpoch)
            coder.field(&transactionStartOffset)
        }
    }

    package struct Partition: KafkaStructure {
        package var index: Int32 = 0
        package var errorCode: KafkaErrorCode = .none
        package var errorMessage: String?
        package var producers: [Producer] = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&index)
            coder.field(&errorCode)
            coder.field(&errorMessage)
            coder.field(&producers)
        }
    }

    package typealias Topic = KafkaTopic<Partition>

    package var throttleTimeMs: Int32 = 0
    package var topics: [Topic] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&topics)
    }
}
