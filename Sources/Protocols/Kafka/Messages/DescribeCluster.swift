// DescribeCluster: the cluster's id, its controller and its brokers.

package struct DescribeClusterRequest: KafkaRequest {
    package typealias Response = DescribeClusterResponse
    package static let key: KafkaAPIKey = .describeCluster
    package static let versions: ClosedRange<Int16> = 0...1
    package static let firstFlexibleVersion: Int16 = 0
    /// The endpoint type of brokers; 2 is that of controllers.
    package static let brokerEndpoints: Int8 = 1

    package var includeClusterAuthorizedOperations: Bool = false
    package var endpointType: Int8 = brokerEndpoints

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&includeClusterAuthorizedOperations)
        coder.field(&endpointType, from: 1)
    }
}

package struct DescribeClusterResponse: KafkaResponse {
    package struct Broker: KafkaStructure {
        package var brokerID: Int32 = 0
        package var host: String = ""
        package var port: Int32 = 0
        package var rack: String?

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&brokerID)
            coder.field(&host)
            coder.field(&port)
            coder.field(&rack)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var errorCode: KafkaErrorCode = .none
    package var errorMessage: String?
    package var endpointType: Int8 = DescribeClusterRequest.brokerEndpoints
    package var clusterID: String = ""
    package var controllerID: Int32 = -1
    package var brokers: [Broker] = []
    package var clusterAuthorizedOperations: Int32 = .min

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&errorCode)
        coder.field(&errorMessage)
        coder.field(&endpointType, from: 1)
        coder.field(&clusterID)
        coder.field(&controllerID)
        coder.field(&brokers)
        coder.field(&clusterAuthorizedOperations)
    }
}
