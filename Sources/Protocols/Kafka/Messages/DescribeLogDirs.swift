// DescribeLogDirs: the sizes of the replicas on one broker, and the space on its disks.

package struct DescribeLogDirsRequest: KafkaRequest {
    package typealias Response = DescribeLogDirsResponse
    package static let key: KafkaAPIKey = .describeLogDirs
    package static let versions: ClosedRange<Int16> = 0...5
    package static let firstFlexibleVersion: Int16 = 2

    package typealias Topic = KafkaTopicIndexes

    /// Nil for all topics.
    package var topics: [Topic]?

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&topics)
    }
}

package struct DescribeLogDirsResponse: KafkaResponse {
    package struct Partition: KafkaStructure {
        package var index: Int32 = 0
        package var sizeBytes: Int64 = 0
        /// How far the replica's log ends before its own high watermark.
        package var offsetLag: Int64 = 0
        /// Whether it is a copy on its way to another folder of the broker.
        package var isFuture: Bool = false

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&index)
            coder.field(&sizeBytes)
            coder.field(&offsetLag)
            coder.field(&isFuture)
        }
    }

    package typealias Topic = KafkaTopic<Partition>

    package struct Folder: KafkaStructure {
        package var errorCode: KafkaErrorCode = .none
        package var path: String = ""
        package var topics: [Topic] = []
        package var totalBytes: Int64 = -1
        package var usableBytes: Int64 = -1
        package var isCordoned: Bool = false

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&errorCode)
            coder.field(&path)
            coder.field(&topics)
            coder.field(&totalBytes, from: 4)
            coder.field(&usableBytes, from: 4)
            coder.field(&isCordoned, from: 5)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var errorCode: KafkaErrorCode = .none
    package var folders: [Folder] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&errorCode, from: 3)
        coder.field(&folders)
    }
}
