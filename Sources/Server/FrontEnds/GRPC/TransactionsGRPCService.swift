// Transactions over gRPC: it only translates. Refusals and redirections are data, as for consumer groups. Lists show
// only the ids and topics for which the caller has a permission.
import AccessControl
import Cluster
import ConsumerGroups
package import FrontEndKit
import GRPCCore
package import GroupService
import StrataProtocol
import SwiftProtobuf

/// `strata.v1.Transactions` over a node's coordinators.
package struct TransactionsGRPCService: Strata_V1_Transactions.SimpleServiceProtocol {
    private static let timeoutMsDefault: Int32 = 60_000

    private let transactions: ServiceHandle<ReplicatedGroups>
    private let operations: GRPCOperations

    package init(transactions: ServiceHandle<ReplicatedGroups>, operations: GRPCOperations = GRPCOperations()) {
        (self.transactions, self.operations) = (transactions, operations)
    }

    func initTransactions(
        request: Strata_V1_InitTransactionsRequest, context: ServerContext
    ) async throws -> Strata_V1_InitTransactionsResponse {
        let timeoutMs = request.timeoutMs == 0 ? Self.timeoutMsDefault : Int32(clamping: request.timeoutMs)
        var former = request.former
        former.transactionalID = request.transactionalID
        let identity = request.hasFormer ? try TransactionalProducer(former) : nil
        let result = await transactions.call(.write) {
            $0.initProducer(request.transactionalID, timeoutMs: timeoutMs, former: identity, completion: $1)
        }
        return try .answering(result) { $0.producer = Strata_V1_TransactionalProducer($1) }
    }

    func addParticipants(
        request: RPCAsyncSequence<Strata_V1_AddParticipantsRequest, any Error>,
        response: RPCWriter<Strata_V1_AddParticipantsResponse>, context: ServerContext
    ) async throws {
        try await response.answerEach(of: request, as: operations.addParticipants, context) { request in
            let producer = try TransactionalProducer(request.producer)
            let partitions = request.topics.flatMap { topic in
                topic.partitions.map { NamedPartition(topic: topic.topic, partition: $0) }
            }
            let result = await transactions.call(.write) {
                $0.add(partitions, groups: request.groups, to: producer, completion: $1)
            }
            return try .answering(result) { $0.number = $1 }
        }
    }

    func commitTransactionOffsets(
        request: RPCAsyncSequence<Strata_V1_CommitTransactionOffsetsRequest, any Error>,
        response: RPCWriter<Strata_V1_CommitTransactionOffsetsResponse>, context: ServerContext
    ) async throws {
        try await response.answerEach(of: request, as: operations.commitOffsets, context) { request in
            let producer = try TransactionalProducer(request.producer)
            let result = await transactions.call(.write) {
                $0.commit(NamedCommit(request.commit), in: producer, completion: $1)
            }
            return try .answering(result)
        }
    }

    func endTransaction(
        request: RPCAsyncSequence<Strata_V1_EndTransactionRequest, any Error>,
        response: RPCWriter<Strata_V1_EndTransactionResponse>, context: ServerContext
    ) async throws {
        try await response.answerEach(of: request, as: operations.endTransaction, context) { request in
            let producer = try TransactionalProducer(request.producer)
            let proof = TransactionProof(number: request.number)
            let result = await transactions.call(.write) {
                $0.end(producer, commits: request.commit, proof: proof, completion: $1)
            }
            return try .answering(result)
        }
    }

    func listTransactions(
        request: Strata_V1_ListTransactionsRequest, context: ServerContext
    ) async throws -> Strata_V1_ListTransactionsResponse {
        let grants = try Caller.ofCall.currentGrants()
        let whole = await transactions.call(.read) { $0.listTransactions(where: { _ in true }, completion: $1) }
        var result = whole
        // The request has no filter. So the refusal of too many ids comes with those in memory, for a client that wants
        // only the unfinished transactions.
        if case .failure(.invalid) = whole {
            result = await transactions.call(.read) { $0.listTransactions(where: nil, completion: $1) }
        }
        return try .answering(result) { response, listing in
            if case .failure(let refusal) = whole { response.error = Strata_V1_GroupError(refusal) }
            response.transactions = listing.transactions
                .filter { grants.allowsAnyAction(on: .group($0.producer.id)) }.map { Strata_V1_TransactionStatus($0) }
            (response.coordinators, response.coordinatorCount) = (listing.coordinators, listing.coordinatorCount)
        }
    }

    func describeTransaction(
        request: Strata_V1_DescribeTransactionRequest, context: ServerContext
    ) async throws -> Strata_V1_DescribeTransactionResponse {
        let grants = try Caller.ofCall.currentGrants()
        let result = await transactions.call(.read) { $0.describeTransaction(request.transactionalID, completion: $1) }
        return try .answering(result) { response, description in
            response.transaction = Strata_V1_TransactionStatus(description)
            response.transaction.topics.removeAll { !grants.allowsAnyAction(on: .topic($0.topic)) }
        }
    }
}

/// A response of `strata.v1.Transactions`.
protocol TransactionResponse: SwiftProtobuf.Message, AnswerWithError {
    var error: Strata_V1_GroupError { get set }
}

extension TransactionResponse {
    var outcome: RequestOutcome { error.outcome }

    /// - Throws: UNIMPLEMENTED if the service has no transactions.
    fileprivate static func answering<Value>(
        _ result: Result<Value, RequestError>, fill: (inout Self, Value) -> Void = { _, _ in }
    ) throws(RPCError) -> Self {
        var response = Self()
        switch result {
        case .success(let value): fill(&response, value)
        case .failure(let error):
            if case .invalid(.unsupported, _) = error { throw error.status }
            response.error = Strata_V1_GroupError(error)
        }
        return response
    }
}

extension Strata_V1_InitTransactionsResponse: TransactionResponse {}
extension Strata_V1_AddParticipantsResponse: TransactionResponse {}
extension Strata_V1_CommitTransactionOffsetsResponse: TransactionResponse {}
extension Strata_V1_EndTransactionResponse: TransactionResponse {}
extension Strata_V1_ListTransactionsResponse: TransactionResponse {}
extension Strata_V1_DescribeTransactionResponse: TransactionResponse {}

extension TransactionalProducer {
    fileprivate init(_ producer: Strata_V1_TransactionalProducer) throws(RPCError) {
        guard producer.producerID >= 0, let epoch = Int16(exactly: producer.producerEpoch) else {
            throw RPCError(
                code: .invalidArgument, message: "the producer id and epoch must be those that InitTransactions gave")
        }
        self.init(id: producer.transactionalID, producerID: producer.producerID, epoch: epoch)
    }
}

extension Strata_V1_TransactionalProducer {
    fileprivate init(_ producer: TransactionalProducer) {
        self.init()
        (transactionalID, producerID) = (producer.id, producer.producerID)
        producerEpoch = UInt32(clamping: producer.epoch)
    }
}

extension Strata_V1_TransactionStatus {
    fileprivate init(_ description: TransactionDescription) {
        self.init()
        producer = Strata_V1_TransactionalProducer(description.producer)
        (state, timeoutMs) = (description.state.rawValue, UInt32(clamping: description.timeoutMs))
        if let age = description.ageMs { ageMs = age }
        topics = Strata_V1_TopicPartitions.grouping(description.partitions)
    }
}

extension Strata_V1_TopicPartitions {
    /// Joins the neighbouring partitions of one topic.
    static func grouping(_ partitions: [NamedPartition]) -> [Self] {
        var topics: [Self] = []
        for partition in partitions {
            if topics.last?.topic != partition.topic { topics.append(.with { $0.topic = partition.topic }) }
            topics[topics.count - 1].partitions.append(partition.partition)
        }
        return topics
    }
}
