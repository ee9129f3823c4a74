// AlterConfigs: replaces all settings of topics.

package struct AlterConfigsRequest: KafkaRequest {
    package typealias Response = AlterConfigsResponse
    package static let key: KafkaAPIKey = .alterConfigs
    package static let versions: ClosedRange<Int16> = 0...2
    package static let firstFlexibleVersion: Int16 = 2

    package struct ConfigResource: KafkaStructure {
        package var type: Int8 = 0
        package var name: String = ""
        package var configs: [CreateTopicsRequest.Config] = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&type)
            coder.field(&name)
            coder.field(&configs)
        }
    }

    package var resources: [ConfigResource] = []
    package var validateOnly: Bool = false

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&resources)
        coder.field(&validateOnly)
    }
}

package struct AlterConfigsResponse: KafkaResponse {
    package struct ConfigResource: KafkaStructure {
        package var errorCode: KafkaErrorCode = .none
        package var errorMessage: String?
        package var type: Int8 = 0
        package var name: String = ""

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&errorCode)
            coder.field(&errorMessage)
            coder.field(&type)
            coder.field(&name)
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
