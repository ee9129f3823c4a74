// ListOffsets: the first or the next offset of partitions, or the offset for a time.

package struct ListOffsetsRequest: KafkaRequest {
    package typealias Response = ListOffsetsResponse
    package static let key: KafkaAPIKey = .listOffsets
    package static let versions: ClosedRange<Int16> = 1...7
    package static let firstFlexibleVersion: Int16 = 6

    /// The timestamp that asks for the offset of the next record.
    package static let latest: Int64 = -1
    /// The timestamp that asks for the first offset.
    package static let earliest: Int64 = -2
    /// The timestamp that asks for the record with the newest time, from version 7 on.
    package static let maxTimestamp: Int64 = -3

    package struct Partition: KafkaStructure {
        package var index: Int32 = 0
        package var currentLeaderEpoch: Int32 = -1
        /// Milliseconds since 1970, or one of the request's constants.
        package var timestamp: Int64 = 0

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&index)
            coder.field(&currentLeaderEpoch, from: 4)
            coder.field(&timestamp)
        }
    }

    package typealias Topic = KafkaTopic<Partition>

    package var replicaID: Int32 = -1
    package var isolationLevel: Int8 = 0
    package var topics: [Topic] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&replicaID)
        coder.field(&isolationLevel, from: 2)
        coder.field(&topics)
    }
}

package struct ListOffsetsResponse: KafkaResponse {
    package struct Partition: KafkaStructure {
        package var index: Int32 = 0
        package var errorCode: KafkaErrorCode = .none
        package var timestamp: Int64 = -1
        /// -1 if no record is as new as the time.
        package var offset: Int64 = -1
        package var leaderEpoch: Int32 = -1

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&index)
            coder.field(&errorCode)
            coder.field(&timestamp)
            coder.field(&offset)
            coder.field(&leaderEpoch, from: 4)
        }
    }

    package typealias Topic = KafkaTopic<Partition>

    package var throttleTimeMs: Int32 = 0
    package var topics: [Topic] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs, from: 2)
        coder.field(&topics)
    }
}
