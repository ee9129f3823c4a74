// Fetch: record batches of many partitions, with one wait. From version 13 on, ids replace the topics' names.

package struct FetchRequest: KafkaRequest {
    package typealias Response = FetchResponse
    package static let key: KafkaAPIKey = .fetch
    package static let versions: ClosedRange<Int16> = 4...12
    package static let firstFlexibleVersion: Int16 = 12

    package struct Partition: KafkaHotStructure {
        package var index: Int32 = 0
        package var currentLeaderEpoch: Int32 = -1
        package var fetchOffset: Int64 = 0
        package var lastFetchedEpoch: Int32 = -1
        package var logStartOffset: Int64 = -1
        package var maxBytes: Int32 = 0

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&index)
            coder.field(&currentLeaderEpoch, from: 9)
            coder.field(&fetchOffset)
            coder.field(&lastFetchedEpoch, from: 12)
            coder.field(&logStartOffset, from: 5)
            coder.field(&maxBytes)
        }
    }

    package struct Topic: KafkaHotStructure {
        package var name: String = ""
        package var partitions: [Partition] = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&name)
            coder.field(&partitions)
        }
    }

    package struct ForgottenTopic: KafkaHotStructure {
        package var name: String = ""
        package var partitions: [Int32] = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&name)
            coder.field(&partitions)
        }
    }

    package var replicaID: Int32 = -1
    package var maxWaitMs: Int32 = 0
    package var minBytes: Int32 = 0
    package var maxBytes: Int32 = .max
    /// 1 is `read_committed`.
    package var isolationLevel: Int8 = 0
    package var sessionID: Int32 = 0
    /// Above 0, the request names only what has changed in its session (KIP-227).
    package var sessionEpoch: Int32 = -1
    package var topics: [Topic] = []
    package var forgottenTopics: [ForgottenTopic] = []
    package var rackID: String = ""

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&replicaID)
        coder.field(&maxWaitMs)
        coder.field(&minBytes)
        coder.field(&maxBytes)
        coder.field(&isolationLevel)
        coder.field(&sessionID, from: 7)
        coder.field(&sessionEpoch, from: 7)
        coder.field(&topics)
        coder.field(&forgottenTopics, from: 7)
        coder.field(&rackID, from: 11)
    }
}

package struct FetchResponse: KafkaResponse {
    package struct AbortedTransaction: KafkaHotStructure {
        package var producerID: Int64 = 0
        package var firstOffset: Int64 = 0

        package init() {}

        package init(producerID: Int64, firstOffset: Int64) {
            (self.producerID, self.firstOffset) = (producerID, firstOffset)
        }

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&producerID)
            coder.field(&firstOffset)
        }
    }

    package struct Partition: KafkaHotStructure {
        package var index: Int32 = 0
        package var errorCode: KafkaErrorCode = .none
        package var highWatermark: Int64 = -1
        package var lastStableOffset: Int64 = -1
        package var logStartOffset: Int64 = -1
        package var abortedTransactions: [AbortedTransaction]?
        package var preferredReadReplica: Int32 = -1
        /// Record batches, back to back. The first may begin below the offset that was asked for.
        package var records: [UInt8] = []
        /// The size of batches that are not in `records`. The response must then be written with gaps.
        package var gapBytes: Int = 0

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&index)
            coder.field(&errorCode)
            coder.field(&highWatermark)
            coder.field(&lastStableOffset)
            coder.field(&logStartOffset, from: 5)
            coder.field(&abortedTransactions)
            coder.field(&preferredReadReplica, from: 11)
            if gapBytes > 0 { coder.gap(ofBytes: gapBytes) } else { coder.field(&records) }
        }
    }

    package struct Topic: KafkaHotStructure {
        package var name: String = ""
        package var partitions: [Partition] = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&name)
            coder.field(&partitions)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var errorCode: KafkaErrorCode = .none
    /// 0 means that the broker keeps no session.
    package var sessionID: Int32 = 0
    package var topics: [Topic] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&errorCode, from: 7)
        coder.field(&sessionID, from: 7)
        coder.field(&topics)
    }
}
