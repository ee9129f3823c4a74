// The request layer for front ends that serve a request in a task. Each call goes to the connection's event loop, and
// so takes the same path as any other request.
import Cluster
package import KeyValue
package import NIOCore
import Tracing

extension RequestLayer {
    /// Performs an operation for a request that the front end has counted, in the metrics and against the rates.
    /// - Parameters:
    ///   - hold: runs on the loop with the size of a large answer, which the caller must count until it is written.
    ///   - read: runs on the loop, while the bytes of the answer are valid.
    package func perform<Value: Sendable>(
        _ operation: KeyOperation, caller: Caller, on loop: any EventLoop,
        hold: (@Sendable (Int) -> Void)? = nil, read: @escaping @Sendable (KeyAnswer) throws -> Value
    ) async throws -> Value {
        let trace = InstrumentationContext.current
        return try await withCheckedThrowingContinuation { continuation in
            loop.execute { [self] in
                let task = WaitingTask { answer in
                    if let hold, case let bytes = answer.memoryBytes, bytes > MemoryBudget.smallBytesMax { hold(bytes) }
                    continuation.resume(with: Result { try read(answer) })
                }
                let ticket = KeyTicket(from: task, tag: 0, caller: caller, counting: .paid, receivedBytes: 0)
                ticket.sender.trace = trace
                requests(on: loop).submit(operation, ticket)
            }
        }
    }

    /// Does the same for a request about keys with revisions. A refusal of the store is an answer.
    /// - Throws: `RequestError` or ``AccessRefusal``.
    package func perform(
        _ request: KeyspaceRequest, session: WriteSequence?, consistency: ReadConsistency, caller: Caller,
        on loop: any EventLoop, hold: (@Sendable (Int) -> Void)? = nil
    ) async throws -> KeyspaceAnswer {
        let operation: KeyOperation = .keyspace(request, session: session, consistency: consistency)
        return try await perform(operation, caller: caller, on: loop, hold: hold) {
            switch $0 {
            case .keyspace(let answer): return answer
            case .failed(let error, _): throw error
            case .refused(let refusal, _): throw refusal
            case .number, .value: throw RequestError.unknown("the store's answer does not fit the request")
            }
        }
    }

    /// Opens a watch; see ``KeyDispatcher/watch(_:consistency:caller:completion:)``.
    /// - Throws: `WatchEnd` or ``AccessRefusal``.
    package func watch(
        _ query: WatchQuery, consistency: ReadConsistency = .linearizable, caller: Caller, on loop: any EventLoop
    ) async throws -> KeyWatch {
        try await withCheckedThrowingContinuation { continuation in
            loop.execute { [self] in
                requests(on: loop).watch(query, consistency: consistency, caller: caller) {
                    continuation.resume(with: $0)
                }
            }
        }
    }
}

/// A task that waits for one answer.
private final class WaitingTask: KeyClient {
    private let resume: (KeyAnswer) -> Void

    init(resume: @escaping (KeyAnswer) -> Void) { self.resume = resume }

    func capacity(for tag: UInt64) -> AnswerCapacity { .free }

    func accept(_ answer: KeyAnswer, to tag: UInt64) -> Int {
        resume(answer)
        return 0
    }

    func sendAnswers() {}
}
