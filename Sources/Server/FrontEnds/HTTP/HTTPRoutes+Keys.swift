// The key routes behind Hummingbird, for the requests that ``DirectKeyRoutes`` passes on: those with new credentials, a
// large or chunked body, or a mistake, and a browser's `GET /put`. The route table has admitted and counts them.
import AccessControl
import FrontEndKit
import HTTPTypes
import Hummingbird
import KeyValue
import NIOCore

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
        if route.needsConfirmation(request.head), case .write(.put(let key, let value), _) = operation {
            return WritePage(key: key, value: value).response
        }
        let answer = try await layer.perform(
            operation, caller: context.caller, on: context.channel.eventLoop, hold: context.holdAnswer
        ) {
            try JSONAnswer($0, to: operation)
        }
        return .json(answer.status, answer.body)
    }
}
