// The calls about transactional ids. An id has the coordinator that a group of the same name would have.
internal import GRPCCore
internal import StrataProtocol
internal import SwiftProtobuf

/// A transactional id, and its newest transaction.
public struct TransactionInfo: Hashable, Sendable {
    /// The transactional id.
    public var id: String
    /// The producer id in its batches.
    public var producerID: Int64
    /// The epoch of the producer that has the id now.
    public var producerEpoch: Int16
    /// Empty, Ongoing, PrepareCommit, PrepareAbort, CompleteCommit or CompleteAbort, as Kafka calls them.
    public var state: String
    /// How long a transaction may be open.
    public var timeout: Duration
    /// The time since the transaction was opened; nil once it is complete.
    public var age: Duration?
    /// The transaction's partitions that the user may see, sorted; empty in a list. The coordinator of a consumer group
    /// appears as a partition of the internal topic.
    public var partitions: [AssignedPartition]
}

extension StrataClient {
    private typealias Method = Strata_V1_Transactions.Method

    /// Lists the transactional ids that the user may see, sorted by id.
    /// - Throws: ``ClientError/Code/unavailable`` if a coordinator can't be reached in time. Also fails if a
    ///   coordinator has more than 20,000 idle ids on its disk.
    public func listTransactions() async throws(ClientError) -> [TransactionInfo] {
        try await listTransactions(onlyUnfinished: false)
    }

    /// - Parameter onlyUnfinished: lists only the ids whose transaction is open or ending, however many are idle.
    package func listTransactions(onlyUnfinished: Bool) async throws(ClientError) -> [TransactionInfo] {
        let listings: [Strata_V1_ListTransactionsResponse] = try await askAllCoordinators(
            Strata_V1_ListTransactionsRequest(), Method.ListTransactions.descriptor, takesPart: onlyUnfinished)
        let found = listings.flatMap(\.transactions).map { (Array($0.producer.transactionalID.utf8), $0) }
        return Dictionary(found) { $1 }.values.filter { !onlyUnfinished || $0.hasAgeMs }
            .map { TransactionInfo($0) }.sorted { $0.id < $1.id }
    }

    /// Describes a transactional id, with the partitions of its transaction.
    /// - Throws: ``ClientError/Code/invalid`` with ``ClientError/Reason/unknownTransaction`` when there is none.
    public func describeTransaction(_ id: String) async throws(ClientError) -> TransactionInfo {
        let request = Strata_V1_DescribeTransactionRequest.with { $0.transactionalID = id }
        let response: Strata_V1_DescribeTransactionResponse = try await send(
            request, Method.DescribeTransaction.descriptor, toCoordinatorOf: id, effect: .none
        ) { $0.hasError ? $0.error : nil }
        return TransactionInfo(response.transaction)
    }

    func initTransactions(
        _ id: String, timeout: Duration, former: Strata_V1_TransactionalProducer?
    ) async throws(ClientError) -> Strata_V1_TransactionalProducer {
        var request = Strata_V1_InitTransactionsRequest()
        (request.transactionalID, request.timeoutMs) = (id, Self.milliseconds(timeout))
        if let former { request.former = former }
        let response: Strata_V1_InitTransactionsResponse = try await send(
            request, Method.InitTransactions.descriptor, toCoordinatorOf: id, effect: .none
        ) { $0.hasError ? $0.error : nil }
        return response.producer
    }

    /// - Returns: the transaction's number.
    func addParticipants(
        _ request: Strata_V1_AddParticipantsRequest, doubt: SentFlag
    ) async throws(ClientError) -> UInt64 {
        let response: Strata_V1_AddParticipantsResponse = try await send(
            request, over: transactionStreams.additions, toCoordinatorOf: request.producer.transactionalID,
            effect: .none, doubt: doubt
        ) { $0.hasError ? $0.error : nil }
        return response.number
    }

    func commitTransactionOffsets(
        _ request: Strata_V1_CommitTransactionOffsetsRequest, doubt: SentFlag
    ) async throws(ClientError) {
        let _: Strata_V1_CommitTransactionOffsetsResponse = try await send(
            request, over: transactionStreams.offsets, toCoordinatorOf: request.commit.group, effect: .none,
            doubt: doubt
        ) { $0.hasError ? $0.error : nil }
    }

    func endTransaction(
        _ request: Strata_V1_EndTransactionRequest, until deadline: ClientClock.Instant, doubt: SentFlag
    ) async throws(ClientError) {
        let _: Strata_V1_EndTransactionResponse = try await send(
            request, over: transactionStreams.ends, toCoordinatorOf: request.producer.transactionalID,
            until: deadline, effect: .write, doubt: doubt
        ) { $0.hasError ? $0.error : nil }
    }

    /// Sends a step of a transaction.
    /// - Parameter doubt: set if an attempt was repeated that may still be carried out.
    private func send<Request: Message, Response: Message>(
        _ request: Request, over streams: RequestStreams<Request, Response>, toCoordinatorOf name: String,
        until deadline: ClientClock.Instant? = nil, effect: RequestEffect, doubt: SentFlag,
        error: @escaping @Sendable (Response) -> Strata_V1_GroupError?
    ) async throws(ClientError) -> Response {
        try await atCoordinator(of: name, until: deadline, effect: effect, error: error) {
            (address, options) async -> Attempt<Response> in
            let sent = SentFlag()
            let result = await self.attempt(at: address, sent: sent) { _ -> Response in
                try await streams.send(
                    request, over: self.pool.connection(to: address), to: address, options: options, sent: sent)
            } error: {
                error($0)
            }
            if case .retry(let failure, _) = result, failure.code == .unknown { doubt.set() }
            return result
        }
    }
}

/// The calls that carry the steps of a client's transactions.
struct TransactionStreams: Sendable {
    typealias Method = Strata_V1_Transactions.Method

    let additions: RequestStreams<Method.AddParticipants.Input, Method.AddParticipants.Output>
    let offsets: RequestStreams<Method.CommitTransactionOffsets.Input, Method.CommitTransactionOffsets.Output>
    let ends: RequestStreams<Method.EndTransaction.Input, Method.EndTransaction.Output>

    init(idleMax: Duration) {
        additions = RequestStreams(Method.AddParticipants.descriptor, idleMax: idleMax)
        offsets = RequestStreams(Method.CommitTransactionOffsets.descriptor, idleMax: idleMax)
        ends = RequestStreams(Method.EndTransaction.descriptor, idleMax: idleMax)
    }

    func close() {
        additions.close()
        offsets.close()
        ends.close()
    }
}

extension Strata_V1_ListTransactionsResponse: CoordinatorListing {}

extension TransactionInfo {
    fileprivate init(_ status: Strata_V1_TransactionStatus) {
        self.init(
            id: status.producer.transactionalID, producerID: status.producer.producerID,
            producerEpoch: Int16(truncatingIfNeeded: status.producer.producerEpoch), state: status.state,
            timeout: .milliseconds(status.timeoutMs), age: status.hasAgeMs ? .milliseconds(status.ageMs) : nil,
            partitions: status.topics.flatMap { topic in
                topic.partitions.map { AssignedPartition(topic: topic.topic, partition: $0) }
            })
    }
}
