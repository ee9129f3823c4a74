// The key routes behind Hummingbird, for the requests that ``DirectKeyRoutes`` passes on: those with new credentials, a
// large or chunked body, or a mistake. The route table has admitted and counts them.
import AccessControl
import FrontEndKit
import HTTPTypes
import Hummingbird
import KeyValue
import NIOCore
import Tracing

extension HTTPRoutes {
    func addKeyRoutes(to table: HTTPRouteTable) {
        for (path, routes) in Dictionary(grouping: KeyRoute.allCases, by: \.path) {
            let metrics = routes[0].metrics(in: operations.keys)
            table.add(
                RouterPath(path), counting: { _ in metrics }, headers: routes[0].headerRules,
                routes.map { route in
                    (route.methods, .someOf(route == .get ? .read : .write, .key), { try await answer(route, $0, $1) })
                })
        }
    }

    private func answer(_ route: KeyRoute, _ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let query = try route.parameters(request.uri.query)
        let body = route.readsBody(by: request.method) ? try await HTTPBody.bytes(of: request, context) : nil
        let operation = try route.operation(query, body)
        let (loop, caller, trace) = (context.channel.eventLoop, context.caller, InstrumentationContext.current)
        let answer = try await withCheckedThrowingContinuation { continuation in
            loop.execute { [layer] in
                let waiter = WaitingRoute(operation: operation, continuation: continuation)
                let request = KeyTicket(from: waiter, tag: 0, caller: caller, operation: nil, receivedBytes: 0)
                request.sender.trace = trace
                layer.requests(on: loop).submit(operation, request)
            }
        }
        return .json(answer.status, answer.body)
    }
}

/// A task that waits for the request layer.
private final class WaitingRoute: KeyClient {
    private let operation: KeyOperation
    private let continuation: CheckedContinuation<JSONAnswer, any Error>

    init(operation: KeyOperation, continuation: CheckedContinuation<JSONAnswer, any Error>) {
        self.operation = operation
        self.continuation = continuation
    }

    /// Hummingbird runs one request of a connection at a time.
    func capacity(for tag: UInt64) -> AnswerCapacity { .free }

    func accept(_ answer: KeyAnswer, to tag: UInt64) -> Int {
        continuation.resume(with: Result { try JSONAnswer(answer, to: operation) })
        return 0
    }

    func sendAnswers() {}
}
