// AddPartitionsToTxn: partitions that a transaction will write to. Later versions are for brokers.

package struct AddPartitionsToTxnRequest: KafkaRequest {
    package typealias Response = AddPartitionsToTxnResponse
    package static let key: KafkaAPIKey = .addPartitionsToTxn
    package static let versions: ClosedRange<Int16> = 0...3
    package static let firstFlexibleVersion: Int16 = 3

    package typealias Topic = KafkaTopicIndexes

    package var transactionalID: String = ""
    package var producerID: Int64 = -1
    package var producerEpoch: Int16 = -1
    package var topics: [Topic] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&transactionalID)
        coder.field(&producerID)
        coder.field(&producerEpoch)
        coder.field(&topics)
    }
}

package struct AddPartitionsToTxnResponse: KafkaResponse {
    package typealias Topic = OffsetCommitResponse.Topic
    package typealias Partition = OffsetCommitResponse.Partition

    package var throttleTimeMs: Int32 = 0
    package var topics: [Topic] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&topics)
    }
}
