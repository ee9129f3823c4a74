// OffsetCommit: stores where a group goes on reading.

package struct OffsetCommitRequest: KafkaRequest {
    package typealias Response = OffsetCommitResponse
    package static let key: KafkaAPIKey = .offsetCommit
    package static let versions: ClosedRange<Int16> = 0...9
    package static let firstFlexibleVersion: Int16 = 8

    package struct Partition: KafkaStructure {
        package var index: Int32 = 0
        package var offset: Int64 = 0
        package var leaderEpoch: Int32 = -1
        package var commitTimestamp: Int64 = -1
        package var metadata: String?

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&index)
            coder.field(&offset)
            coder.field(&leaderEpoch, from: 6)
            coder.field(&commitTimestamp, from: 1, through: 1)
            coder.text(&metadata)
        }
    }

    package typealias Topic = KafkaTopic<Partition>

    package var groupID: String = ""
    /// Negative from a consumer that is no member.
    package var generationID: Int32 = -1
    package var memberID: String = ""
    package var instanceID: String?
    package var retentionTimeMs: Int64 = -1
    package var topics: [Topic] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&groupID)
        coder.field(&generationID, from: 1)
        coder.field(&memberID, from: 1)
        coder.field(&instanceID, from: 7)
        coder.field(&retentionTimeMs, from: 2, through: 4)
        coder.field(&topics)
    }
}

package struct OffsetCommitResponse: KafkaResponse {
    package struct Partition: KafkaStructure {
        package var index: Int32 = 0
        package var errorCode: KafkaErrorCode = .none

        package init() {}

        package init(index: Int32, errorCode: KafkaErrorCode) {
            (self.index, self.errorCode) = (index, errorCode)
        }

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&index)
            coder.field(&errorCode)
        }
    }

    package typealias Topic = KafkaTopic<Partition>

    package var throttleTimeMs: Int32 = 0
    package var topics: [Topic] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs, from: 3)
        coder.field(&topics)
    }
}
