// ListTransactions: the transactional ids that one broker coordinates (KIP-664).

package struct ListTransactionsRequest: KafkaRequest {
    package typealias Response = ListTransactionsResponse
    package static let key: KafkaAPIKey = .listTransactions
    package static let versions: ClosedRange<Int16> = 0...1
    package static let firstFlexibleVersion: Int16 = 0

    /// Empty for all.
    package var states: [String] = []
    /// Empty for all.
    package var producerIDs: [Int64] = []
    /// Asks for transactions that have run for longer; negative for all.
    package var durationMs: Int64 = -1

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&states)
        coder.field(&producerIDs)
        coder.field(&durationMs, from: 1)
    }
}

package struct ListTransactionsResponse: KafkaResponse {
    package struct Transaction: KafkaStructure {
        package var transactionalID: String = ""
        package var producerID: Int64 = -1
        package var state: String = ""

        package init() {}

        package mutating func code(_ coder: inout KafkaCoder) {
            coder.field(&transactionalID)
            coder.field(&producerID)
            coder.field(&state)
        }
    }

    package var throttleTimeMs: Int32 = 0
    package var errorCode: KafkaErrorCode = .none
    package var unknownStates: [String] = []
    package var transactions: [Transaction] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&errorCode)
        coder.field(&unknownStates)
        coder.field(&transactions)
    }
}
