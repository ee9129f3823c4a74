// Produce: record batches for partitions. Versions 0 to 2 carry older record formats. They are described because
// librdkafka compresses only for a broker that lists version 0 (KAFKA-18659).
package import NIOCore

package struct ProduceRequest: KafkaRequest {
    package typealias Response = ProduceResponse
    package static let key: KafkaAPIKey = .produce
    package static let versions: ClosedRange<Int16> = 0...9
    package static let firstFlexibleVersion: Int16 = 9

    package struct Partition: KafkaHotStructure {
        package var index: Int32 = 0
        /// One record batch.
        package var records: [UInt8] = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&index)
            coder.field(&records)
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

    package var transactionalID: String?
    /// 0 asks for no response, 1 for the leader's log, and -1 for all replicas that count.
    package var acks: Int16 = 0
    package var timeoutMs: Int32 = 0
    package var topics: [Topic] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&transactionalID, from: 3)
        coder.field(&acks)
        coder.field(&timeoutMs)
        coder.field(&topics)
    }
}

extension ProduceRequest {
    /// Reads ``acks`` from what follows the header, without copying the batches. It is right for a request without a
    /// transactional id: from version 3 on, two bytes then precede the field in both encodings.
    package static func peekAcks(in body: ByteBuffer) -> Int16? { body.getInteger(at: body.readerIndex + 2) }
}

package struct ProduceResponse: KafkaResponse {
    package struct RecordError: KafkaHotStructure {
        package var batchIndex: Int32 = 0
        package var message: String?

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&batchIndex)
            coder.field(&message)
        }
    }

    package struct Partition: KafkaHotStructure {
        package var index: Int32 = 0
        package var errorCode: KafkaErrorCode = .none
        package var baseOffset: Int64 = -1
        package var logAppendTimeMs: Int64 = -1
        package var logStartOffset: Int64 = -1
        package var recordErrors: [RecordError] = []
        package var errorMessage: String?

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&index)
            coder.field(&errorCode)
            coder.field(&baseOffset)
            coder.field(&logAppendTimeMs, from: 2)
            coder.field(&logStartOffset, from: 5)
            coder.field(&recordErrors, from: 8)
            coder.field(&errorMessage, from: 8)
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

    package var topics: [Topic] = []
    package var throttleTimeMs: Int32 = 0

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&topics)
        coder.field(&throttleTimeMs, from: 1)
    }
}
