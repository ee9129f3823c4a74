// TxnOffsetCommit: a group's offsets, which count if their transaction commits.

package struct TxnOffsetCommitRequest: KafkaRequest {
    package typealias Response = TxnOffsetCommitResponse
    package static let key: KafkaAPIKey = .txnOffsetCommit
    package static let versions: ClosedRange<Int16> = 0...3
    package static let firstFlexibleVersion: Int16 = 3

    package struct Partition: KafkaStructure {
        package var index: Int32 = 0
        package var offset: Int64 = 0
        package var leaderEpoch: Int32 = -1
        package var metadata: String?

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&index)
            coder.field(&offset)
            coder.field(&leaderEpoch, from: 2)
            coder.text(&metadata)
        }
    }

    package typealias Topic = KafkaTopic<Partition>

    package var transactionalID: String = ""
    package var groupID: String = ""
    package var producerID: Int64 = -1
    package var producerEpoch: Int16 = -1
    /// Negative from a producer that names no member.
    package var generationID: Int32 = -1
    package var memberID: String = ""
    package var instanceID: String?
    package var topics: [Topic] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&transactionalID)
        coder.field(&groupID)
        coder.field(&producerID)
        coder.field(&producerEpoch)
        coder.field(&generationID, from: 3)
        coder.field(&memberID, from: 3)
        coder.field(&instanceID, from: 3)
        coder.field(&topics)
    }
}

package typealias TxnOffsetCommitResponse = AddPartitionsToTxnResponse
