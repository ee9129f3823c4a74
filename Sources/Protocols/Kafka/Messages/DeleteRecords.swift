// DeleteRecords: removes the oldest records of partitions.

package struct DeleteRecordsRequest: KafkaRequest {
    package typealias Response = DeleteRecordsResponse
    package static let key: KafkaAPIKey = .deleteRecords
    package static let versions: ClosedRange<Int16> = 0...2
    package static let firstFlexibleVersion: Int16 = 2

    package struct Partition: KafkaStructure {
        package var index: Int32 = 0
        /// The first record that stays; -1 for the high watermark.
        package var offset: Int64 = 0

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&index)
            coder.field(&offset)
        }
    }

    package typealias Topic = KafkaTopic<Partition>

    package var topics: [Topic] = []
    package var timeoutMs: Int32 = 0

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&topics)
        coder.field(&timeoutMs)
    }
}

package struct DeleteRecordsResponse: KafkaResponse {
    package struct Partition: KafkaStructure {
        package var index: Int32 = 0
        package var lowWatermark: Int64 = -1
        package var errorCode: KafkaErrorCode = .none

        package init() {}

        package init(index: Int32, lowWatermark: Int64, errorCode: KafkaErrorCode) {
            (self.index, self.lowWatermark, self.errorCode) = (index, lowWatermark, errorCode)
        }

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&index)
            coder.field(&lowWatermark)
            coder.field(&errorCode)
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
