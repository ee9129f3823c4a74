// DescribeTransactions: the state of transactional ids (KIP-664).

package struct DescribeTransactionsRequest: KafkaRequest {
    package typealias Response = DescribeTransactionsResponse
    package static let key: KafkaAPIKey = .describeTransactions
    package static let versions: ClosedRange<Int16> = 0...0
    package static let firstFlexibleVersion: Int16 = 0

    package var transactionalIDs: [String] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&transactionalIDs)
    }
}

package struct DescribeTransactionsResponse: KafkaResponse {
    package typealias Topic = KafkaTopicIndexes

    package struct Transaction: KafkaStructure {
        package var errorCode: KafkaErrorCode = .none
        package var transactionalID: String = ""
        package var state: String = ""
        package var timeoutMs: Int32 = 0
        /// Milliseconds since 1970; -1 without a transaction.
        package var startTimeMs: Int64 = -1
        package var producerID: Int64 = -1
        package var producerEpoch: Int16 = -1
        package var topics: [Topic] = []

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&errorCode)
            coder.field(&transactionalID)
            coder.field(&state)
            coder.field(&timeoutMs)
            coder.field(&startTimeMs)
            coder.field(&producerID)
            coder.field(&producerEpoch)
            coder.field(&topics)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var transactions: [Transaction] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&transactions)
    }
}
