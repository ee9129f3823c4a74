// InitProducerId: an id for an idempotent or transactional producer.

package struct InitProducerIDRequest: KafkaRequest {
    package typealias Response = InitProducerIDResponse
    package static let key: KafkaAPIKey = .initProducerID
    package static let versions: ClosedRange<Int16> = 0...4
    package static let firstFlexibleVersion: Int16 = 2

    package var transactionalID: String?
    package var transactionTimeoutMs: Int32 = 0
    /// The id that the producer has had so far.
    package var producerID: Int64 = -1
    package var producerEpoch: Int16 = -1

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&transactionalID)
        coder.field(&transactionTimeoutMs)
        coder.field(&producerID, from: 3)
        coder.field(&producerEpoch, from: 3)
    }
}

package struct InitProducerIDResponse: KafkaResponse {
    package var throttleTimeMs: Int32 = 0
    package var errorCode: KafkaErrorCode = .none
    package var producerID: Int64 = -1
    package var producerEpoch: Int16 = -1

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&errorCode)
        coder.field(&producerID)
        coder.field(&producerEpoch)
    }
}
