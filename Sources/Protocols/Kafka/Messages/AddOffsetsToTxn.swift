// AddOffsetsToTxn: a group whose offsets a transaction will commit.

package struct AddOffsetsToTxnRequest: KafkaRequest {
    package typealias Response = AddOffsetsToTxnResponse
    package static let key: KafkaAPIKey = .addOffsetsToTxn
    package static let versions: ClosedRange<Int16> = 0...3
    package static let firstFlexibleVersion: Int16 = 3

    package var transactionalID: String = ""
    package var producerID: Int64 = -1
    package var producerEpoch: Int16 = -1
    package var groupID: String = ""

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&transactionalID)
        coder.field(&producerID)
        coder.field(&producerEpoch)
        coder.field(&groupID)
    }
}

package typealias AddOffsetsToTxnResponse = EndTxnResponse
