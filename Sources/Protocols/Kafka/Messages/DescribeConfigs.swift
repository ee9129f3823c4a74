// DescribeConfigs: the settings of topics and brokers.

package struct DescribeConfigsRequest: KafkaRequest {
    package typealias Response = DescribeConfigsResponse
    package static let key: KafkaAPIKey = .describeConfigs
    package static let versions: ClosedRange<Int16> = 0...4
    package static let firstFlexibleVersion: Int16 = 4

    package struct ConfigResource: KafkaStructure {
        /// 2 for a topic, 4 for a broker.
        package var type: Int8 = 0
        package var name: String = ""
        /// Nil or empty for all.
        package var keys: [String]?

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&type)
            coder.field(&name)
            coder.field(&keys)
        }
    }

    package var resources: [ConfigResource] = []
    package var includeSynonyms: Bool = false
    package var includeDocumentation: Bool = false

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&resources)
        coder.field(&includeSynonyms, from: 1)
        coder.field(&includeDocumentation, from: 3)
    }
}

package struct DescribeConfigsResponse: KafkaResponse {
    package struct Synonym: KafkaStructure {
        package var name: String = ""
        package var value: String?
        package var source: Int8 = 0

        package init() {}

        package init(name: String, value: String?, source: Int8) {
            (self.name, self.value, self.source) = (name, value, source)
        }

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&name)
            coder.field(&value)
            coder.field(&source)
        }
    }

    package struct Config: KafkaStructure {
        package var name: String = ""
        package var value: String?
        package var isReadOnly: Bool = false
        package var isDefault: Bool = false
        package var source: Int8 = -1
        package var isSensitive: Bool = false
        package var synonyms: [Synonym] = []
        package var type: Int8 = 0
        package var documentation: String?

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&name)
            coder.field(&value)
            coder.field(&isReadOnly)
            coder.field(&isDefault, through: 0)
            coder.field(&source, from: 1)
            coder.field(&isSensitive)
            coder.field(&synonyms, from: 1)
            coder.field(&type, from: 3)
            coder.field(&documentation, from: 3)
        }
    }

    package struct ConfigResource: KafkaStructure {
        package var errorCode: KafkaErrorCode = .none
        package var errorMessage: String?
        package var type: Int8 = 0
        package var name: String = ""
        package var configs: [Config] = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&errorCode)
            coder.field(&errorMessage)
            coder.field(&type)
            coder.field(&name)
            coder.field(&configs)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var resources: [ConfigResource] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&resources)
    }
}
