// Sessions and increments over HTTP:
//
//   POST       /session                           {"success":true,"client":N}
//   DELETE     /session    ?client=N              {"success":true}
//   PUT, POST  /increment  ?key=K[&by=N]          {"success":true,"value":N}
//
// A write belongs to a session if it has `client` and `sequence` (and optionally `acknowledged`). Give each in the
// query or in the body. A retry with the same `client` and `sequence` is not applied again, and gets the first answer
// while the session remembers it. See Docs/Sessions.md.
import AccessControl
import Cluster
import FrontEndKit
import Hummingbird
import KeyValue
import ServerConfig

/// The session fields of a body or a query.
struct SessionFields {
    var client: UInt64?
    var sequence: UInt64?
    var acknowledged: UInt64?

    func checked() throws(HTTPProblem) -> WriteSequence? {
        switch (client, sequence) {
        case (nil, nil) where acknowledged == nil: return nil
        case (let client?, let sequence?):
            return WriteSequence(client: client, sequence: sequence, acknowledged: acknowledged ?? 0)
        default: throw .badRequest("a write of a session names both 'client' and 'sequence'")
        }
    }
}

extension HTTPRoutes {
    func session(_ parameters: QueryParameters, _ body: HTTPBody) throws(HTTPProblem) -> WriteSequence? {
        func field(_ name: String) throws(HTTPProblem) -> UInt64? {
            if let number = try number(name, in: parameters) { return number }
            return try body.number(name)
        }
        return try SessionFields(
            client: field("client"), sequence: field("sequence"), acknowledged: field("acknowledged")
        ).checked()
    }

    func openSession(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        try await HTTPBody.refuseInput(of: request, context)
        try await context.caller.confirm()
        try context.caller.require(.write, some: .key)
        let owner = context.caller.sessionOwner
        let client = try await pending.run(.write) { store.openSession(of: owner, completion: $0) }.get()
        var body = JSONText()
        body.write("success", true)
        body.write("client", client)
        return .json(.ok, body.finished())
    }

    func closeSession(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let parameters = try query(request, known: ["client"])
        guard let client = try number("client", in: parameters) else {
            throw HTTPProblem.badRequest("the parameter 'client' is missing; write /session?client=17")
        }
        try await HTTPBody.refuseInput(of: request, context, beside: parameters)
        try await context.caller.confirm()
        try context.caller.require(.write, some: .key)
        if let failure = context.caller.failure(usingSession: client) { throw failure }
        _ = try await pending.run(.write) { store.closeSession(client, completion: $0) }.get()
        var body = JSONText()
        body.write("success", true)
        return .json(.ok, body.finished())
    }
}
