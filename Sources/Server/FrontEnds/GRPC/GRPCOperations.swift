// Maps gRPC calls to the operations of `RequestMetrics`. An interceptor counts unary calls. The services themselves
// count stream messages, and calls that map to more than one operation.
import Cluster
package import FrontEndKit
import GRPCCore
import StrataProtocol

/// The operations of the gRPC front end.
package struct GRPCOperations: Sendable {
    /// One batch, alone or in a stream, until its answer.
    let produce: OperationMetrics
    /// Until the first records are sent, or until it is known that there are none yet.
    let consume: OperationMetrics
    /// A heartbeat with which a member joins its group.
    let joinGroup: OperationMetrics
    /// Any other heartbeat.
    let heartbeat: OperationMetrics
    /// The steps of a transaction. Its offsets count as those of a group do.
    let addParticipants, commitOffsets, endTransaction: OperationMetrics
    /// The operation of each method that the interceptor counts.
    private let calls: [MethodDescriptor: OperationMetrics]
    let keys: KeyMetrics
    let tracer: TraceFile?

    package init(_ metrics: RequestMetrics = RequestMetrics()) {
        func operation(_ api: String) -> OperationMetrics { metrics.operation(api, of: .grpc) }
        tracer = metrics.tracer
        produce = operation("Produce")
        consume = operation("Consume")
        joinGroup = operation("JoinGroup")
        heartbeat = operation("Heartbeat")
        typealias Broker = Strata_V1_LogBroker.Method
        typealias Groups = Strata_V1_ConsumerGroups.Method
        typealias Transactions = Strata_V1_Transactions.Method
        keys = KeyMetrics(metrics, of: .grpc)
        let commit = operation("CommitOffsets")
        let status = operation("Status")
        let initProducer = operation("InitProducer")
        addParticipants = operation("AddParticipants")
        endTransaction = operation("EndTransaction")
        commitOffsets = commit
        var calls = [
            Broker.FetchMetadata.descriptor: operation("FetchMetadata"),
            Broker.InitProducer.descriptor: initProducer, Transactions.InitTransactions.descriptor: initProducer,
            Groups.CommitOffsets.descriptor: commit, Groups.CommitMany.descriptor: commit,
            Groups.FetchOffsets.descriptor: operation("FetchOffsets"),
            Groups.LeaveGroup.descriptor: operation("LeaveGroup"),
            Grpc_Health_V1_Health.Method.Check.descriptor: status,
        ]
        // Occasional calls of operators and their tools.
        let administration = [
            Broker.CreateTopic.descriptor, Broker.ListTopics.descriptor, Groups.ListGroups.descriptor,
            Groups.DescribeGroup.descriptor, Groups.DeleteGroup.descriptor, Groups.ResetOffsets.descriptor,
            Transactions.ListTransactions.descriptor, Transactions.DescribeTransaction.descriptor,
        ]
        let admin = operation("Admin")
        for method in administration + Strata_V1_Admin.Method.descriptors { calls[method] = admin }
        // An open console asks each member once a second, and must not see itself in its charts.
        calls[Strata_V1_Admin.Method.DescribeNode.descriptor] = status
        calls[Strata_V1_Admin.Method.PreviewRecords.descriptor] = status
        self.calls = calls
    }

    /// The server's interceptors. They count only the unary calls in `calls`; tracing applies to all calls.
    var interceptors: [ConditionalInterceptor<any ServerInterceptor>] {
        let observer: ConditionalInterceptor<any ServerInterceptor> = .apply(
            CallObserver(calls: calls), to: .methods(Set(calls.keys)))
        guard let tracer else { return [observer] }
        return [.apply(TraceInterceptor(tracer: tracer), to: .all), observer]
    }

    private struct CallObserver: ServerInterceptor {
        let calls: [MethodDescriptor: OperationMetrics]

        func intercept<Input: Sendable, Output: Sendable>(
            request: StreamingServerRequest<Input>, context: ServerContext,
            next:
                @Sendable (StreamingServerRequest<Input>, ServerContext) async throws -> StreamingServerResponse<
                    Output
                >
        ) async throws -> StreamingServerResponse<Output> {
            guard let operation = calls[context.descriptor] else { return try await next(request, context) }
            let name = request.metadata[stringValues: FailedRequests.header].first { _ in true }
            let observation = RequestObservation(operation)
            do {
                var response = try await observation.run { try await next(request, context) }
                switch response.accepted {
                case .failure(let error):
                    observation.end(RequestOutcome(error))
                    response.accepted = .failure(operation.named(error, given: name))
                case .success(var contents):
                    // The answer is only seen when it is written, and may itself say that the call failed.
                    let produce = contents.producer
                    contents.producer = { writer in
                        try await produce(RPCWriter(wrapping: ObservedAnswer(writer: writer, observation: observation)))
                    }
                    response.accepted = .success(contents)
                }
                return response
            } catch {
                observation.end(RequestOutcome(error))
                throw operation.named(error, given: name)
            }
        }
    }

    /// Counts a call when its one answer is written.
    private struct ObservedAnswer<Answer: Sendable>: RPCWriterProtocol {
        let writer: RPCWriter<Answer>
        let observation: RequestObservation

        func write(_ answer: Answer) async throws {
            observation.end((answer as? any AnswerWithError)?.outcome ?? .ok)
            try await writer.write(answer)
        }

        func write(contentsOf answers: some Sequence<Answer>) async throws {
            for answer in answers { try await write(answer) }
        }
    }
}

extension OperationMetrics {
    /// Adds the request's ID to the error's metadata if the node could not serve the request; see `FailedRequests`.
    func named<Failure: Error>(_ error: Failure, given: String? = nil) -> Failure {
        guard var status = error as? RPCError,
            let name = nameFailure(RequestOutcome(status), why: status.message, given: given)
        else { return error }
        status.metadata.replaceOrAddString(name, forKey: FailedRequests.header)
        return status as? Failure ?? error
    }
}

extension RequestOutcome {
    /// Classifies a call that ended with an error status.
    init(_ error: any Error) {
        self =
            switch (error as? RPCError)?.code {
            case .failedPrecondition: .redirected
            case .unavailable: .unavailable
            case .deadlineExceeded, .internalError, .dataLoss, .unknown: .failed
            default: .rejected
            }
    }
}

// MARK: - Answers that carry an error as data

/// An answer that may say that its call failed.
protocol AnswerWithError {
    var outcome: RequestOutcome { get }
}

extension Strata_V1_ErrorCode {
    fileprivate var outcome: RequestOutcome {
        switch self {
        case .errorNone: .ok
        case .errorNotLeader: .redirected
        case .errorNotEnoughReplicas: .unavailable
        case .errorRequestTimedOut, .errorStorage: .failed
        default: .rejected
        }
    }
}

extension Strata_V1_GroupError {
    var outcome: RequestOutcome {
        switch code {
        case .groupErrorNone: .ok
        case .groupErrorNotCoordinator: .redirected
        case .groupErrorCoordinatorNotAvailable: .unavailable
        case .groupErrorRequestTimedOut, .groupErrorStorage: .failed
        default: .rejected
        }
    }
}

extension Strata_V1_CreateTopicResponse: AnswerWithError { var outcome: RequestOutcome { error.outcome } }
extension Strata_V1_InitProducerResponse: AnswerWithError { var outcome: RequestOutcome { error.outcome } }
extension Strata_V1_GroupHeartbeatResponse: AnswerWithError { var outcome: RequestOutcome { error.outcome } }
extension Strata_V1_LeaveGroupResponse: AnswerWithError { var outcome: RequestOutcome { error.outcome } }
extension Strata_V1_CommitOffsetsResponse: AnswerWithError { var outcome: RequestOutcome { error.outcome } }
extension Strata_V1_CommitManyResponse: AnswerWithError {
    /// The outcome of the first commit that failed.
    var outcome: RequestOutcome { commits.lazy.map(\.outcome).first { $0 != .ok } ?? .ok }
}
extension Strata_V1_FetchOffsetsResponse: AnswerWithError { var outcome: RequestOutcome { error.outcome } }
extension Strata_V1_ResetOffsetsResponse: AnswerWithError { var outcome: RequestOutcome { error.outcome } }
extension Strata_V1_ListGroupsResponse: AnswerWithError { var outcome: RequestOutcome { error.outcome } }
extension Strata_V1_DescribeGroupResponse: AnswerWithError { var outcome: RequestOutcome { error.outcome } }
extension Strata_V1_DeleteGroupResponse: AnswerWithError { var outcome: RequestOutcome { error.outcome } }
