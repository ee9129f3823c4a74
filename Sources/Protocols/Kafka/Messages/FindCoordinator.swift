// FindCoordinator: the broker that coordinates a group or a transactional id.

package struct FindCoordinatorRequest: KafkaRequest {
    package typealias Response = FindCoordinatorResponse
    package static let key: KafkaAPIKey = .findCoordinator
    package static let versions: ClosedRange<Int16> = 0...6
    package static let firstFlexibleVersion: Int16 = 3

    package var key: String = ""
    /// 0 for a group, 1 for a transaction, 2 for a share group.
    package var keyType: Int8 = 0
    package var keys: [String] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&key, through: 3)
        coder.field(&keyType, from: 1)
        coder.field(&keys, from: 4)
    }
}

package struct FindCoordinatorResponse: KafkaResponse {
    package struct Coordinator: KafkaStructure {
        package var key: String = ""
        package var nodeID: Int32 = -1
        package var host: String = ""
        package var port: Int32 = -1
        package var errorCode: KafkaErrorCode = .none
        package var errorMessage: String?

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&key)
            coder.field(&nodeID)
            coder.field(&host)
            coder.field(&port)
            coder.field(&errorCode)
            coder.field(&errorMessage)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var errorCode: KafkaErrorCode = .none
    package var errorMessage: String?
    package var nodeID: Int32 = -1
    package var host: String = ""
    package var port: Int32 = -1
    package var coordinators: [Coordinator] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs, from: 1)
        coder.field(&errorCode, through: 3)
        coder.field(&errorMessage, from: 1, through: 3)
        coder.field(&nodeID, through: 3)
        coder.field(&host, through: 3)
        coder.field(&port, through: 3)
        coder.field(&coordinators, from: 4)
    }
}
