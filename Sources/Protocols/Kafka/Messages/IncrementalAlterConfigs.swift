// IncrementalAlterConfigs: changes some settings of topics.

package struct IncrementalAlterConfigsRequest: KafkaRequest {
    package typealias Response = AlterConfigsResponse
    package static let key: KafkaAPIKey = .incrementalAlterConfigs
    package static let versions: ClosedRange<Int16> = 0...1
    package static let firstFlexibleVersion: Int16 = 1

    package struct Config: KafkaStructure {
        package var name: String = ""
        /// 0 sets, 1 resets, 2 appends to a list, 3 removes from a list.
        package var operation: Int8 = 0
        package var value: String?

        package init() {}

        package init(name: String, operation: Int8, value: String?) {
            (self.name, self.operation, self.value) = (name, operation, value)
        }

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&name)
            coder.field(&operation)
            coder.field(&value)
        }
    }

    package struct ConfigResource: KafkaStructure {
        package var type: Int8 = 0
        package var name: String = ""
        package var configs: [Config] = []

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
