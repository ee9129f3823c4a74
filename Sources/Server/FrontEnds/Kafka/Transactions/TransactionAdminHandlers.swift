// DescribeTransactions and ListTransactions (KIP-664). An answer names only ids and topics that the caller may see.
import AccessControl
import Base
import Broker
import Cluster
import ConsumerGroups
import FrontEndKit
import GroupService
import KafkaProtocol

/// The requests that administer transactions.
enum TransactionAdminHandlers {
    /// Kafka has two more states. A filter may name them.
    private static let states: Set<String> = Set(
        TransactionState.allCases.map(\.rawValue) + ["Dead", "PrepareEpochFence"])
    private static let unfinishedStates: Set<String> = [
        "Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence",
    ]

    static func describe(
        _ request: DescribeTransactionsRequest, _ context: KafkaContext
    ) async -> DescribeTransactionsResponse {
        let calls = KafkaCalls(context, .transactions)
        var response = DescribeTransactionsResponse()
        response.transactions = await calls.each(request.transactionalIDs.withoutRepeats { $0 }) {
            await describe(id: $0, calls)
        }
        return response
    }

    private static func describe(id: String, _ calls: KafkaCalls) async -> DescribeTransactionsResponse.Transaction {
        var answer = DescribeTransactionsResponse.Transaction()
        answer.transactionalID = id
        if let problem = KafkaFailure(transactionalID: id) {
            answer.errorCode = (calls.refusal(of: .describeTransaction(id)) ?? problem).code
            return answer
        }
        let result = await calls.read(.describeTransaction(id)) { $0.groups.describeTransaction(id, completion: $1) }
        answer.errorCode = result.errorCode
        guard case .success(let found) = result else { return answer }
        (answer.state, answer.timeoutMs) = (found.state.rawValue, found.timeoutMs)
        (answer.producerID, answer.producerEpoch) = (found.producer.producerID, found.producer.epoch)
        if let age = found.ageMs {
            answer.startTimeMs = WallClock.unixMilliseconds() - Int64(clamping: age)
        }
        let grants = calls.context.caller.grants
        answer.topics = Dictionary(grouping: found.partitions, by: \.topic)
            .filter { $0.key != TopicRecord.consumerGroups && grants.allowsAnyAction(on: .topic($0.key)) }
            .map { .init(name: $0.key, partitions: $0.value.map { Int32(clamping: $0.partition) }) }
            .sorted { $0.name < $1.name }
        return answer
    }

    static func list(_ request: ListTransactionsRequest, _ context: KafkaContext) async -> ListTransactionsResponse {
        let (wantedStates, producerIDs) = (Set(request.states), Set(request.producerIDs))
        let isWanted: @Sendable (TransactionDescription) -> Bool = { [duration = request.durationMs] found in
            (wantedStates.isEmpty || wantedStates.contains(found.state.rawValue))
                && (producerIDs.isEmpty || producerIDs.contains(found.producer.producerID))
                && (duration < 0 || found.ageMs.map { $0 >= duration } == true)
        }
        // Only idle ids are on disk, so a search for unfinished transactions need not read it.
        let wantsIdle = request.durationMs < 0 && (wantedStates.isEmpty || !wantedStates.isSubset(of: unfinishedStates))
        let result = await KafkaCalls(context, .transactionLists)
            .read(.listTransactions) { $0.groups.listTransactions(where: wantsIdle ? isWanted : nil, completion: $1) }
        var response = ListTransactionsResponse()
        response.errorCode = result.errorCode
        guard case .success(let listing) = result else { return response }
        response.unknownStates = request.states.filter { !states.contains($0) }.withoutRepeats { $0 }
        let grants = context.caller.grants
        for found in listing.transactions where isWanted(found) && grants.allowsAnyAction(on: .group(found.producer.id))
        {
            var listed = ListTransactionsResponse.Transaction()
            (listed.transactionalID, listed.producerID) = (found.producer.id, found.producer.producerID)
            listed.state = found.state.rawValue
            response.transactions.append(listed)
        }
        return response
    }
}
