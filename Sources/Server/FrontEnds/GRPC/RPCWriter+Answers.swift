// Serves a method that answers each request of a stream, and counts each as a unary call is counted.
import FrontEndKit
import GRPCCore

extension RPCWriter where Element: AnswerWithError {
    /// Answers the requests one after another, until the client has no more or one fails.
    ///
    /// A node that stops ends the call between two requests. Its status says that no other request was carried out.
    func answerEach<Request: Sendable>(
        of requests: RPCAsyncSequence<Request, any Error>, as operation: OperationMetrics, _ context: ServerContext,
        by answer: @escaping @Sendable (Request) async throws -> Element
    ) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask {
                var requests = requests.makeAsyncIterator()
                while let request = try await Self.next(&requests, as: operation) {
                    try await self.write(Self.observe(operation) { try await answer(request) })
                }
            }
            group.addTask { try? await context.cancellation.cancelled }
            try await group.next()
            group.cancelAll()
            try await group.waitForAll()
        }
    }

    /// Counts a request that is refused or malformed.
    private static func next<Request: Sendable>(
        _ requests: inout RPCAsyncSequence<Request, any Error>.AsyncIterator, as operation: OperationMetrics
    ) async throws -> Request? {
        do {
            return try await requests.next()
        } catch is CancellationError {
            throw BrokerGRPCService.shuttingDown(nil, "try again")
        } catch {
            // A closed stream is no request.
            if RequestOutcome(error) != .unavailable { RequestObservation(operation).end(RequestOutcome(error)) }
            throw error
        }
    }

    private static func observe(
        _ operation: OperationMetrics, _ work: () async throws -> Element
    ) async throws -> Element {
        let observation = RequestObservation(operation)
        do {
            let answer = try await observation.run(work)
            observation.end(answer.outcome)
            return answer
        } catch {
            observation.end(RequestOutcome(error))
            throw operation.named(error)
        }
    }
}
