// Fills Hummingbird's router. Each route states who may use it, and no handler runs before that is checked. An
// unsupported method gets 405 with `Allow`. Where credentials are required, they are checked before a 404 or 405.
package import AccessControl
import Base
import Cluster
package import FrontEndKit
package import HTTPTypes
package import Hummingbird

/// Who may use a route.
package enum HTTPAccess: Sendable {
    /// A static page: anybody, also by a link from another site.
    case page
    /// Anybody. Credentials are not checked, so the caller may be unauthenticated.
    case anybody
    /// Any caller who has authenticated, where that is required. The handler checks or filters by `context.caller`.
    case authenticated
    /// A caller who may do this with some resource of a kind. The handler checks the one that the request names.
    case someOf(Action, Permission.Kind)
    /// A caller who may write some key. No rate refuses the request, because its lease would end.
    case leaseHolder
    /// A caller who is admitted to this operation, which also says which rates apply.
    case operation(ServiceOperation)
}

/// The routes of the HTTP front end while they are collected.
package struct HTTPRouteTable {
    /// Methods of one path, who may use them, and their handler.
    package typealias Route = (methods: [HTTPRequest.Method], access: HTTPAccess, answer: HTTPRoutes.Answer)
    typealias Recovery = @Sendable (any Error, Request, HTTPRequestContext) -> Response?

    /// The standard methods (RFC 9110, RFC 5789). A path answers 405 to those that it doesn't support.
    static let methods: [HTTPRequest.Method] = [
        .get, .head, .post, .put, .delete, .patch, .options, .trace, .connect,
    ]

    /// The metrics under which routes are counted.
    package let operations: HTTPOperations
    private let authenticator: Authenticator
    private let router = Router(context: HTTPRequestContext.self)

    init(operations: HTTPOperations, authenticator: Authenticator) {
        self.operations = operations
        self.authenticator = authenticator
    }

    /// Adds all routes of a path. A handler may throw `HTTPProblem`, `RequestError` or `AccessRefusal`.
    package func add(_ path: RouterPath, _ operation: OperationMetrics, _ routes: [Route]) {
        add(path, counting: { _ in operation }, routes)
    }

    /// Adds all routes of a path whose requests count as different operations, or that has its own rules.
    /// - Parameter recover: may turn a failure into another answer, after it was counted.
    func add(
        _ path: RouterPath, counting operation: @escaping @Sendable (Request) -> OperationMetrics,
        headers: HeaderRules = HeaderRules(), recover: Recovery? = nil, _ routes: [Route]
    ) {
        for route in routes {
            let answer: HTTPRoutes.Answer = { [authenticator] request, context in
                do {
                    return try await operation(request).observe(request) {
                        var context = context
                        context.caller = try await authenticator.admit(request, context, to: route.access)
                        if let problem = headers.problem(of: request.head) { throw problem }
                        do {
                            let response = try await route.answer(request, context)
                            if route.access.isLimited { context.caller.count(bytes: response.body.contentLength ?? 0) }
                            return response
                        } catch let error as RequestError {
                            throw HTTPProblem(error)
                        }
                    }
                } catch {
                    guard let response = recover?(error, request, context) else { throw error }
                    return response
                }
            }
            for method in route.methods { router.on(path, method: method, use: answer) }
        }
        let allowed = routes.flatMap(\.methods)
        let names = allowed.map(\.rawValue).joined(separator: ", ")
        for method in Self.methods where !allowed.contains(method) {
            router.on(path, method: method) { [operations, authenticator] request, context -> Response in
                operations.unknown.record(since: MonotonicClock.now(), .rejected)
                _ = try await authenticator.admit(request, context, to: .authenticated)
                throw HTTPProblem(
                    status: .methodNotAllowed,
                    message: "\(request.uri.path) does not take \(request.method); use \(names)",
                    headers: [.allow: names])
            }
        }
    }

    func responder() -> RouterResponder<HTTPRequestContext> {
        // Middleware added after the routes runs only for requests that match no route.
        router.add(middleware: UnknownRequest(operation: operations.unknown, authenticator: authenticator))
        return router.buildResponder()
    }
}

/// Answers requests that match no route.
private struct UnknownRequest: RouterMiddleware {
    typealias Context = HTTPRequestContext

    let operation: OperationMetrics
    let authenticator: Authenticator

    func handle(
        _ request: Request, context: HTTPRequestContext, next: (Request, HTTPRequestContext) async throws -> Response
    ) async throws -> Response {
        operation.record(since: MonotonicClock.now(), .rejected)
        _ = try await authenticator.admit(request, context, to: .authenticated)
        guard HTTPRouteTable.methods.contains(request.method) else {
            throw HTTPProblem(status: .notImplemented, message: "this server knows no method \(request.method)")
        }
        throw HTTPProblem(
            status: .notFound,
            message: "there is nothing at this path; try /v1/kv, /v1/watch, /v1/txn, /v1/leases, /get, /set, /put, "
                + "/delete, /increment, /session, /status, /health, /healthz, /readyz, /metrics, /hash, /cluster, "
                + "/cluster/members, /cluster/throttle or /cluster/transfer")
    }
}
