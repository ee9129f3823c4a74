// CreatePartitions: adds partitions to topics.

package struct CreatePartitionsRequest: KafkaRequest {
    package typealias Response = CreatePartitionsResponse
    package static let key: KafkaAPIKey = .createPartitions
    package static let versions: ClosedRange<Int16> = 0...3
    package static let firstFlexibleVersion: Int16 = 2

    package struct Assignment: KafkaStructure {
        package var brokerIDs: [Int32] = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&brokerIDs)
        }
    }

    package struct Topic: KafkaStructure {
        package var name: String = ""
        /// The new total.
        package var count: Int32 = 0
        package var assignments: [Assignment]?

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&name)
            coder.field(&count)
            coder.field(&assignments)
        }
    }

    package var topics: [Topic] = []
    package var timeoutMs: Int32 = 0
    package var validateOnly: Bool = false

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&topics)
        coder.field(&timeoutMs)
        coder.field(&validateOnly)
    }
}

package struct CreatePartitionsResponse: KafkaResponse {
    package struct Topic: KafkaStructure {
        package var name: String = ""
        package var errorCode: KafkaErrorCode = .none
        package var errorMessage: String?

        package init() {}

        package init(name: String, errorCode: KafkaErrorCode, errorMessage: String?) {
            (self.name, self.errorCode, self.errorMessage) = (name, errorCode, errorMessage)
        }

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&name)
            coder.field(&errorCode)
            coder.field(&errorMessage)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var topics: [Topic] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&topics)
    }
}
