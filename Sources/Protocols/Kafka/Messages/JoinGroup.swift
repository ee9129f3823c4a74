// JoinGroup: a member enters a classic group, and waits for its next generation.

package struct JoinGroupRequest: KafkaRequest {
    package typealias Response = JoinGroupResponse
    package static let key: KafkaAPIKey = .joinGroup
    package static let versions: ClosedRange<Int16> = 0...9
    package static let firstFlexibleVersion: Int16 = 6

    package struct Offer: KafkaStructure {
        package var name: String = ""
        package var metadata: [UInt8] = []

        package init() {}

        package init(name: String, metadata: [UInt8]) {
            (self.name, self.metadata) = (name, metadata)
        }

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&name)
            coder.field(&metadata)
        }
    }

    package var groupID: String = ""
    package var sessionTimeoutMs: Int32 = 0
    package var rebalanceTimeoutMs: Int32 = -1
    /// Empty from a client that has no id yet.
    package var memberID: String = ""
    package var instanceID: String?
    package var protocolType: String = ""
    package var protocols: [Offer] = []
    package var reason: String?

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&groupID)
        coder.field(&sessionTimeoutMs)
        coder.field(&rebalanceTimeoutMs, from: 1)
        coder.field(&memberID)
        coder.field(&instanceID, from: 5)
        coder.field(&protocolType)
        coder.field(&protocols)
        coder.text(&reason, from: 8)
    }
}

package struct JoinGroupResponse: KafkaResponse {
    package struct Member: KafkaStructure {
        package var memberID: String = ""
        package var instanceID: String?
        package var metadata: [UInt8] = []

        package init() {}

        package init(memberID: String, instanceID: String?, metadata: [UInt8]) {
            (self.memberID, self.instanceID, self.metadata) = (memberID, instanceID, metadata)
        }

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&memberID)
            coder.field(&instanceID, from: 5)
            coder.field(&metadata)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var errorCode: KafkaErrorCode = .none
    package var generationID: Int32 = -1
    package var protocolType: String?
    package var protocolName: String?
    package var leader: String = ""
    package var skipAssignment: Bool = false
    package var memberID: String = ""
    package var members: [Member] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs, from: 2)
        coder.field(&errorCode)
        coder.field(&generationID)
        coder.field(&protocolType, from: 7)
        coder.field(&protocolName, nullableFrom: 7)
        coder.field(&leader)
        coder.field(&skipAssignment, from: 9)
        coder.field(&memberID)
        coder.field(&members)
    }
}
