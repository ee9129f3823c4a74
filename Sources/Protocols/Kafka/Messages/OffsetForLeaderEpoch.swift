// OffsetForLeaderEpoch: where a leader's records end. A consumer asks a new leader, to learn whether records that it
// has read were lost (KIP-320).

package struct OffsetForLeaderEpochRequest: KafkaRequest {
    package typealias Response = OffsetForLeaderEpochResponse
    package static let key: KafkaAPIKey = .offsetForLeaderEpoch
    package static let versions: ClosedRange<Int16> = 2...4
    package static let firstFlexibleVersion: Int16 = 4

    package struct Partition: KafkaStructure {
        package var index: Int32 = 0
        package var currentLeaderEpoch: Int32 = -1
        /// The epoch whose end is asked for.
        package var leaderEpoch: Int32 = 0

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&index)
            coder.field(&currentLeaderEpoch)
            coder.field(&leaderEpoch)
        }
    }

    package typealias Topic = KafkaTopic<Partition>

    package var replicaID: Int32 = -2
    package var topics: [Topic] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&replicaID, from: 3)
        coder.field(&topics)
    }
}

package struct OffsetForLeaderEpochResponse: KafkaResponse {
    package struct Partition: KafkaStructure {
        package var errorCode: KafkaErrorCode = .none
        package var index: Int32 = 0
        package var leaderEpoch: Int32 = -1
        package var endOffset: Int64 = -1

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&errorCode)
            coder.field(&index)
            coder.field(&leaderEpoch)
            coder.field(&endOffset)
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
