// Metadata: the brokers, and the leaders of topics' partitions.

package struct MetadataRequest: KafkaRequest {
    package typealias Response = MetadataResponse
    package static let key: KafkaAPIKey = .metadata
    package static let versions: ClosedRange<Int16> = 0...12
    package static let firstFlexibleVersion: Int16 = 9

    package struct Topic: KafkaHotStructure {
        package var id: KafkaUUID = .zero
        package var name: String?

        package init() {}
        package init(name: String) { self.name = name }

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&id, from: 10)
            coder.field(&name, nullableFrom: 10)
        }
    }

    /// Nil asks for all topics. So does an empty list in version 0; later it asks for none.
    package var topics: [Topic]? = []
    package var allowAutoTopicCreation: Bool = true
    package var includeClusterAuthorizedOperations: Bool = false
    package var includeTopicAuthorizedOperations: Bool = false

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&topics)
        coder.field(&allowAutoTopicCreation, from: 4)
        coder.field(&includeClusterAuthorizedOperations, from: 8, through: 10)
        coder.field(&includeTopicAuthorizedOperations, from: 8)
    }
}

package struct MetadataResponse: KafkaResponse {
    package struct Broker: KafkaHotStructure {
        package var nodeID: Int32 = 0
        package var host: String = ""
        package var port: Int32 = 0
        package var rack: String?

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&nodeID)
            coder.field(&host)
            coder.field(&port)
            coder.field(&rack, from: 1)
        }
    }

    package struct Partition: KafkaHotStructure {
        package var errorCode: KafkaErrorCode = .none
        package var index: Int32 = 0
        package var leaderID: Int32 = -1
        package var leaderEpoch: Int32 = -1
        package var replicas: [Int32] = []
        package var inSyncReplicas: [Int32] = []
        package var offlineReplicas: [Int32] = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&errorCode)
            coder.field(&index)
            coder.field(&leaderID)
            coder.field(&leaderEpoch, from: 7)
            coder.field(&replicas)
            coder.field(&inSyncReplicas)
            coder.field(&offlineReplicas, from: 5)
        }
    }

    package struct Topic: KafkaHotStructure {
        package var errorCode: KafkaErrorCode = .none
        package var name: String?
        package var id: KafkaUUID = .zero
        package var isInternal: Bool = false
        package var partitions: [Partition] = []
        package var authorizedOperations: Int32 = .min

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&errorCode)
            coder.field(&name, nullableFrom: 12)
            coder.field(&id, from: 10)
            coder.field(&isInternal, from: 1)
            coder.field(&partitions)
            coder.field(&authorizedOperations, from: 8)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var brokers: [Broker] = []
    package var clusterID: String?
    package var controllerID: Int32 = -1
    package var topics: [Topic] = []
    package var clusterAuthorizedOperations: Int32 = .min

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs, from: 3)
        coder.field(&brokers)
        coder.field(&clusterID, from: 2)
        coder.field(&controllerID, from: 1)
        coder.field(&topics)
        coder.field(&clusterAuthorizedOperations, from: 8, through: 10)
    }
}
