// DeleteTopics: deletes topics by name or by id.

package struct DeleteTopicsRequest: KafkaRequest {
    package typealias Response = DeleteTopicsResponse
    package static let key: KafkaAPIKey = .deleteTopics
    package static let versions: ClosedRange<Int16> = 0...6
    package static let firstFlexibleVersion: Int16 = 4

    package struct Topic: KafkaStructure {
        package var name: String?
        package var id: KafkaUUID = .zero

        package init() {}

        package init(name: String?, id: KafkaUUID) {
            (self.name, self.id) = (name, id)
        }

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&name)
            coder.field(&id)
        }
    }

    package var topics: [Topic] = []
    package var names: [String] = []
    package var timeoutMs: Int32 = 0

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&topics, from: 6)
        coder.field(&names, through: 5)
        coder.field(&timeoutMs)
    }
}

package struct DeleteTopicsResponse: KafkaResponse {
    package struct Topic: KafkaStructure {
        package var name: String?
        package var id: KafkaUUID = .zero
        package var errorCode: KafkaErrorCode = .none
        package var errorMessage: String?

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&name, nullableFrom: 6)
            coder.field(&id, from: 6)
            coder.field(&errorCode)
            coder.field(&errorMessage, from: 5)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var topics: [Topic] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs, from: 1)
        coder.field(&topics)
    }
}
