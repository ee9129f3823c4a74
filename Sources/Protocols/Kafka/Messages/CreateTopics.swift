// CreateTopics: creates topics, or checks that they could be created.

package struct CreateTopicsRequest: KafkaRequest {
    package typealias Response = CreateTopicsResponse
    package static let key: KafkaAPIKey = .createTopics
    package static let versions: ClosedRange<Int16> = 0...7
    package static let firstFlexibleVersion: Int16 = 5

    package struct Assignment: KafkaStructure {
        package var partition: Int32 = 0
        package var brokerIDs: [Int32] = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&partition)
            coder.field(&brokerIDs)
        }
    }

    package struct Config: KafkaStructure {
        package var name: String = ""
        package var value: String?

        package init() {}

        package init(name: String, value: String?) {
            (self.name, self.value) = (name, value)
        }

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&name)
            coder.field(&value)
        }
    }

    package struct Topic: KafkaStructure {
        package var name: String = ""
        /// -1 for the default.
        package var partitions: Int32 = -1
        /// -1 for the default.
        package var replicationFactor: Int16 = -1
        package var assignments: [Assignment] = []
        package var configs: [Config] = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&name)
            coder.field(&partitions)
            coder.field(&replicationFactor)
            coder.field(&assignments)
            coder.field(&configs)
        }
    }

    package var topics: [Topic] = []
    package var timeoutMs: Int32 = 60_000
    package var validateOnly: Bool = false

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&topics)
        coder.field(&timeoutMs)
        coder.field(&validateOnly, from: 1)
    }
}

package struct CreateTopicsResponse: KafkaResponse {
    package struct Config: KafkaStructure {
        package var name: String = ""
        package var value: String?
        package var isReadOnly: Bool = false
        package var source: Int8 = -1
        package var isSensitive: Bool = false

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&name)
            coder.field(&value)
            coder.field(&isReadOnly)
            coder.field(&source)
            coder.field(&isSensitive)
        }
    }

    package struct Topic: KafkaStructure {
        package var name: String = ""
        package var id: KafkaUUID = .zero
        package var errorCode: KafkaErrorCode = .none
        package var errorMessage: String?
        package var partitions: Int32 = -1
        package var replicationFactor: Int16 = -1
        package var configs: [Config]? = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&name)
            coder.field(&id, from: 7)
            coder.field(&errorCode)
            coder.field(&errorMessage, from: 1)
            coder.field(&partitions, from: 5)
            coder.field(&replicationFactor, from: 5)
            coder.field(&configs, from: 5)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var topics: [Topic] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs, from: 2)
        coder.field(&topics)
    }
}
