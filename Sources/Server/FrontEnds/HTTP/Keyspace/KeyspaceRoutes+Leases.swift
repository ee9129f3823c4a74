// `/v1/leases`: grants, renews, shows and revokes leases.
import FrontEndKit
import HTTPTypes
import Hummingbird
import KeyValue
import ServerConfig
import UserInput

extension KeyspaceRoutes {
    func grantLease(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let query = try QueryParameters(request.uri.query, known: KeyRoute.sessionNames)
        let body = try await HTTPBody(
            of: request, context, known: ["ttl", "id"], example: #"{"ttl":10}"#, beside: query)
        guard let seconds = try body.timeToLive(in: .seconds(1)) else { throw body.missing("ttl") }
        return try await answer(.grantLease(id: body.integer("id") ?? 0, seconds: seconds), query, context)
    }

    func renewLease(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let query = try QueryParameters(request.uri.query, known: KeyRoute.sessionNames)
        try await HTTPBody.refuseInput(of: request, context, beside: query)
        return try await answer(.renewLease(id: Self.leaseID(context)), query, context)
    }

    func revokeLease(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let query = try QueryParameters(request.uri.query, known: KeyRoute.sessionNames)
        try await HTTPBody.refuseInput(of: request, context, beside: query)
        return try await answer(.revokeLease(id: Self.leaseID(context)), query, context)
    }

    func describeLease(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let query = try QueryParameters(request.uri.query, known: ["keys"] + FieldNames.consistency)
        return try await answer(.describeLease(id: Self.leaseID(context), withKeys: query.flag("keys")), query, context)
    }

    func listLeases(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        try await answer(.listLeases, QueryParameters(request.uri.query, known: FieldNames.consistency), context)
    }

    private static func leaseID(_ context: HTTPRequestContext) throws(HTTPProblem) -> Int64 {
        let text = context.parameters.get("id") ?? ""
        guard let id = Int64(text) else {
            throw .badRequest("\(TypedValue.quoted(text)) is not the ID of a lease; give the field 'id' of its grant")
        }
        return id
    }

    private func answer(
        _ request: KeyspaceRequest, _ query: QueryParameters, _ context: HTTPRequestContext
    ) async throws -> Response {
        let answer = try await perform(request, query, context)
        var body = JSONText(success: answer)
        if case .leases(let ids) = answer.outcome { body.write("leases", strings: ids.map { String($0) }) }
        if case .lease(let lease) = answer.outcome {
            body.write("id", String(lease.id))
            body.write("ttl", lease.grantedSeconds)
            body.write("remainingMs", lease.remainingMilliseconds)
            let keys = lease.keys.map { key in
                var element = JSONText()
                element.write("key", bytes: key)
                return element
            }
            if case .describeLease(_, withKeys: true) = request { body.write("keys", keys) }
        }
        return .json(.ok, body.finished())
    }
}
