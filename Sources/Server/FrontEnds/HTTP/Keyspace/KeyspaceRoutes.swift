// The routes for keys with revisions. Docs/Use/HTTP.md describes them.
//
//   GET, HEAD, PUT, DELETE   /v1/kv/KEY            one key, with its value as the body
//   GET, HEAD, DELETE        /v1/kv                a range of keys
//   GET                      /v1/watch[/KEY]       changes, as server-sent events
//   POST                     /v1/txn               a transaction
//   GET, POST, DELETE        /v1/leases[/ID]       leases; POST /v1/leases/ID/renew
//   POST                     /v1/compact           forgets history
//
// The route table admits and counts a request. The request layer checks the permissions for its keys.
import AccessControl
import Cluster
import FrontEndKit
import HTTPTypes
import Hummingbird
import KeyValue
import NIOCore
import ServerConfig

/// The handlers of the paths below `/v1`.
struct KeyspaceRoutes: Sendable {
    static let keysPath: String = "/v1/kv"
    static let watchPath: String = "/v1/watch"

    let layer: RequestLayer
    let operations: KeyMetrics
    let streams: HTTPWatches

    func add(to table: HTTPRouteTable) {
        let reader: HTTPAccess = .someOf(.read, .key)
        let writer: HTTPAccess = .someOf(.write, .key)
        for path in [Self.keysPath, "/v1/kv/**"] {
            table.add(
                RouterPath(path), counting: operation, headers: HeaderRules(takesEntityTags: true),
                [([.get, .head], reader, read), ([.put], writer, put), ([.delete], writer, delete)])
        }
        for path in [Self.watchPath, "/v1/watch/**"] {
            table.add(
                RouterPath(path), counting: { _ in operations.watch }, recover: Self.endResumedWatch,
                [([.get], reader, watch)])
        }
        table.add("/v1/txn", operations.transaction, [([.post], .authenticated, transact)])
        table.add("/v1/compact", operations.history, [([.post], .authenticated, compact)])
        table.add(
            "/v1/leases", operations.lease,
            [([.get, .head], .authenticated, listLeases), ([.post], writer, grantLease)])
        table.add(
            "/v1/leases/{id}", operations.lease,
            [([.get, .head], .authenticated, describeLease), ([.delete], writer, revokeLease)])
        table.add("/v1/leases/{id}/renew", operations.lease, [([.post], .leaseHolder, renewLease)])
    }

    private func operation(of request: Request) -> OperationMetrics {
        if request.method == .put { return operations.put }
        if request.method == .delete { return operations.delete }
        let isOneKey =
            request.uri.path.utf8.count > Self.keysPath.utf8.count + 1
            || QueryParameters(request.uri.query)?.names.contains(where: { FieldNames.key.contains($0) }) == true
        return isOneKey ? operations.get : operations.range
    }

    /// The keys that the path or the query names; nil if neither names any. The router ignores repeated and final
    /// slashes, but here they are part of the key.
    static func range(of request: Request, below base: String, _ query: QueryParameters) throws(HTTPProblem)
        -> KeyRange?
    {
        let path = request.uri.path.utf8
        guard path.starts(with: base.utf8) else { throw .badRequest("the path must begin with \(base)") }
        let rest: Substring.UTF8View = path.dropFirst(base.utf8.count)
        guard let key = QueryParameters.decoded(rest.dropFirst(), isPath: true) else {
            throw .badRequest("the path has a broken percent escape; write % as %25")
        }
        let named = try query.range()
        guard key.isEmpty else {
            guard named == nil else { throw .badRequest("name the keys in the path or in the query, not in both") }
            return .key(key)
        }
        guard rest.isEmpty || named != nil else { throw .badRequest("the key is empty; write \(base)/KEY") }
        return named
    }

    /// Performs a request with the session and the consistency of its query. A refusal is thrown.
    func perform(
        _ request: KeyspaceRequest, _ query: QueryParameters, _ context: HTTPRequestContext
    ) async throws -> KeyspaceAnswer {
        let answer = try await layer.perform(
            request, session: KeyRoute.session(query, nil), consistency: Self.consistency(query),
            caller: context.caller, on: context.channel.eventLoop, hold: context.holdAnswer)
        if case .refused(let refusal) = answer.outcome { throw HTTPProblem(refusal) }
        return answer
    }

    private static func consistency(_ query: QueryParameters) throws(HTTPProblem) -> ReadConsistency {
        try KeyRoute.consistency(query.word("consistency"), query.word("maxStaleness"))
    }

    // MARK: Transactions and history

    private func transact(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let query = try QueryParameters(
            request.uri.query, known: KeyRoute.sessionNames + FieldNames.consistency)
        let transaction = try TransactionBody.transaction(
            await HTTPBody(
                of: request, context, known: TransactionBody.names, example: TransactionBody.example, beside: query,
                valuesMax: TransactionBody.valuesMax))
        let answer = try await perform(.transaction(transaction), query, context)
        guard case .transaction(let succeeded, let results) = answer.outcome else { throw HTTPProblem.unexpectedAnswer }
        var body = JSONText(success: answer)
        body.write("succeeded", succeeded)
        body.write("now", answer.now)
        let steps = succeeded ? transaction.success : transaction.failure
        body.write("results", zip(results, steps).map { JSONText($0, of: $1) })
        return .json(.ok, body.finished())
    }

    private func compact(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let query = try QueryParameters(request.uri.query, known: KeyRoute.sessionNames)
        let body = try await HTTPBody(
            of: request, context, known: ["revision"], example: #"{"revision":100}"#, beside: query)
        guard let revision: UInt64 = try body.integer("revision") else { throw body.missing("revision") }
        let answer: KeyspaceAnswer = try await perform(.compact(revision: revision), query, context)
        return .json(.ok, JSONText(success: answer).finished())
    }

    // MARK: Watches

    private func watch(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let query = try QueryParameters(
            request.uri.query, known: FieldNames.range + ["revision", "previous"] + FieldNames.consistency)
        let range = try Self.range(of: request, below: Self.watchPath, query) ?? .all
        let consistency = try Self.consistency(query)
        try await HTTPBody.refuseBody(ofRead: request, context)
        var start: WatchText.Start?
        if let revision: UInt64 = try query.integer("revision", from: 1) { start = WatchText.Start(revision: revision) }
        if let id: String = request.headers[Self.lastEventID], !id.isEmpty { start = try WatchText.start(after: id) }
        let wanted = WatchQuery(range, from: start?.revision, returnsPrevious: try query.flag("previous"))
        let watch: KeyWatch
        do {
            watch = try await layer.watch(
                wanted, consistency: consistency, caller: context.caller, on: context.channel.eventLoop)
        } catch let end as WatchEnd {
            throw HTTPProblem(end)
        }
        return try await HTTPWatchStream.takeOver(
            context.channel, for: watch, from: start ?? WatchText.Start(revision: watch.revision &+ 1),
            needsLeader: consistency != .stale, in: streams)
    }

    /// A browser's EventSource gives up for good after any status but 200. So a watch that resumes learns of a passing
    /// failure from an `end` event.
    private static func endResumedWatch(
        after error: any Error, _ request: Request, _ context: HTTPRequestContext
    ) -> Response? {
        guard request.headers[lastEventID]?.isEmpty == false,
            var problem = error as? HTTPProblem ?? (error as? AccessRefusal).map({ HTTPProblem($0) }),
            problem.status.kind == .serverError || problem.status == .tooManyRequests
        else { return nil }
        problem.code = "unavailable"
        var headers = problem.response(from: request, context: context).headers
        headers[.contentLength] = nil
        headers[.contentType] = "text/event-stream"
        headers[.cacheControl] = "no-store"
        // A load balancer can give a new connection to another node.
        headers[.connection] = "close"
        return Response(status: .ok, headers: headers, body: ResponseBody(byteBuffer: WatchText.end(problem)))
    }

    private static let lastEventID: HTTPField.Name = HTTPField.Name("Last-Event-ID")!
}
