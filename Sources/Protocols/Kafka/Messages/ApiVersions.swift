// ApiVersions: the APIs and versions that a broker serves. It is a client's first request.

package struct ApiVersionsRequest: KafkaRequest {
    package typealias Response = ApiVersionsResponse
    package static let key: KafkaAPIKey = .apiVersions
    package static let versions: ClosedRange<Int16> = 0...4
    package static let firstFlexibleVersion: Int16 = 3

    package var softwareName: String = ""
    package var softwareVersion: String = ""

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&softwareName, from: 3)
        coder.field(&softwareVersion, from: 3)
    }
}

package struct ApiVersionsResponse: KafkaResponse {
    package struct API: KafkaStructure {
        package var key: Int16 = 0
        package var minVersion: Int16 = 0
        package var maxVersion: Int16 = 0

        package init() {}

        package init(_ key: KafkaAPIKey, _ versions: ClosedRange<Int16>) {
            (self.key, minVersion, maxVersion) = (key.rawValue, versions.lowerBound, versions.upperBound)
        }

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&key)
            coder.field(&minVersion)
            coder.field(&maxVersion)
        }
    }

    package var errorCode: KafkaErrorCode = .none
    package var apis: [API] = []
    package var throttleTimeMs: Int32 = 0

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&errorCode)
        coder.field(&apis)
        coder.field(&throttleTimeMs, from: 1)
    }
}
