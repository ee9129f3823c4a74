// The request layer for front ends that serve a request in a task. Each call goes to the connection's event loop, and
// so takes the same path as any other request.
import Cluster
package import KeyValue
package import NIOCore
import Tracing

extension RequestLayer {
    /// Performs a request about keys with revisions. What the store refuses is an answer.
    /// - Parameters:
    ///   - operation: nil if the front end counts this request itself, in the metrics and against the rates.
    ///   - timeout: in nanoseconds.
    /// - Throws: `RequestError` or ``AccessRefusal``.
    package func perform(
        _ request: KeyspaceRequest, session: WriteSequence? = nil, consistency: ReadConsistency = .linearizable,
        caller: Caller, operation: OperationMetrics? = nil, receivedBytes: Int = 0, timeout: UInt64? = nil,
        on loop: any EventLoop
    ) async throws -> KeyspaceAnswer {
        let trace = InstrumentationContext.current
        return try await withCheckedThrowingContinuation { continuation in
            loop.execute { [self] in
                let asked = KeyTicket(
                    from: WaitingTask(continuation), tag: 0, caller: caller, operation: operation,
                    receivedBytes: receivedBytes)
                asked.sender.trace = trace
                if let timeout {
                    asked.sender.timeout = min(timeout, UInt64(PendingRequests.millisecondsMax) * 1_000_000)
                }
                requests(on: loop).submit(.keyspace(request, session: session, consistency: consistency), asked)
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
    private let continuation: CheckedContinuation<KeyspaceAnswer, any Error>

    init(_ continuation: CheckedContinuation<KeyspaceAnswer, any Error>) { self.continuation = continuation }

    func capacity(for tag: UInt64) -> AnswerCapacity { .free }

    func accept(_ answer: KeyAnswer, to tag: UInt64) -> Int {
        switch answer {
        case .keyspace(let answer): continuation.resume(returning: answer)
        case .failed(let error, _): continuation.resume(throwing: error)
        case .refused(let refusal, _): continuation.resume(throwing: refusal)
        case .number, .value: continuation.resume(throwing: RequestError.unknown("the answer is of another kind"))
        }
        return 0
    }

    func sendAnswers() {}
}
