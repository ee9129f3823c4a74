// ConsumerGroupDescribe: the states and members of groups whose coordinator assigns the partitions.

package struct ConsumerGroupDescribeRequest: KafkaRequest {
    package typealias Response = ConsumerGroupDescribeResponse
    package static let key: KafkaAPIKey = .consumerGroupDescribe
    package static let versions: ClosedRange<Int16> = 0...1
    package static let firstFlexibleVersion: Int16 = 0

    package var groups: [String] = []
    package var includeAuthorizedOperations: Bool = false

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&groups)
        coder.field(&includeAuthorizedOperations)
    }
}

package struct ConsumerGroupDescribeResponse: KafkaResponse {
    package struct Topic: KafkaStructure {
        package var id: KafkaUUID = .zero
        package var name: String = ""
        package var partitions: [Int32] = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&id)
            coder.field(&name)
            coder.field(&partitions)
        }
    }

    package struct Assignment: KafkaStructure {
        package var topics: [Topic] = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&topics)
        }
    }

    package struct Member: KafkaStructure {
        package var memberID: String = ""
        package var instanceID: String?
        package var rackID: String?
        package var memberEpoch: Int32 = 0
        package var clientID: String = ""
        package var clientHost: String = ""
        package var subscribedTopics: [String] = []
        package var subscribedPattern: String?
        package var assignment: Assignment = Assignment()
        package var target: Assignment = Assignment()
        /// 1 for the consumer protocol, 0 for the classic one.
        package var type: Int8 = 1

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&memberID)
            coder.field(&instanceID)
            coder.field(&rackID)
            coder.field(&memberEpoch)
            coder.field(&clientID)
            coder.field(&clientHost)
            coder.field(&subscribedTopics)
            coder.field(&subscribedPattern)
            coder.structure(&assignment)
            coder.structure(&target)
            coder.field(&type, from: 1)
        }
    }

    package struct Group: KafkaStructure {
        package var errorCode: KafkaErrorCode = .none
        package var errorMessage: String?
        package var groupID: String = ""
        package var state: String = ""
        package var groupEpoch: Int32 = 0
        package var assignmentEpoch: Int32 = 0
        package var assignor: String = ""
        package var members: [Member] = []
        package var authorizedOperations: Int32 = .min

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&errorCode)
            coder.field(&errorMessage)
            coder.field(&groupID)
            coder.field(&state)
            coder.field(&groupEpoch)
            coder.field(&assignmentEpoch)
            coder.field(&assignor)
            coder.field(&members)
            coder.field(&authorizedOperations)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var groups: [Group] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&groups)
    }
}
