// EndTxn: commits or aborts a transaction.

package struct EndTxnRequest: KafkaRequest {
    package typealias Response = EndTxnResponse
    package static let key: KafkaAPIKey = .endTxn
    package static let versions: ClosedRange<Int16> = 0...3
    package static let firstFlexibleVersion: Int16 = 3

    package var transactionalID: String = ""
    package var producerID: Int64 = -1
    package var producerEpoch: Int16 = -1
    package var commits: Bool = false

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&transactionalID)
        coder.field(&producerID)
        coder.field(&producerEpoch)
        coder.field(&commits)
    }
}

package struct EndTxnResponse: KafkaResponse {
    package var throttleTimeMs: Int32 = 0
    package var errorCode: KafkaErrorCode = .none

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&errorCode)
    }
}
