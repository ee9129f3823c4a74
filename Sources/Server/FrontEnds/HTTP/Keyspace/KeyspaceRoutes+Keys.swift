// `/v1/kv`: one key with its value as the body, or a range of keys as JSON.
import FrontEndKit
import HTTPTypes
import Hummingbird
import KeyValue
import NIOCore
import ServerConfig

extension KeyspaceRoutes {
    func read(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let query = try QueryParameters(
            request.uri.query, known: FieldNames.range + FieldNames.page + FieldNames.consistency)
        let range = try Self.range(of: request, below: Self.keysPath, query) ?? .all
        let wanted = try query.page(of: range)
        let condition = try Precondition.of(request.headers)
        if case .key = range, wanted.content != .records {
            throw HTTPProblem.badRequest("'keysOnly' and 'countOnly' are for ranges; ask for one key by HEAD")
        }
        // A range has no entity tag.
        if case .span = range, let problem = HeaderRules().problem(of: request.head) { throw problem }
        try await HTTPBody.refuseBody(ofRead: request, context)
        let (answer, result) = try await run(
            KeyTransaction(then: [.range(wanted)]), query, context)
        guard case .range(let page) = result else { throw HTTPProblem.unexpectedAnswer }
        if case .key = range { return Self.response(with: page.records.first, answer, if: condition) }
        var body = JSONText()
        body.write("revision", answer.revision)
        body.write("now", answer.now)
        body.write(page, content: wanted.content)
        return .json(.ok, body.finished(), Self.headers(answer))
    }

    func put(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let query = try QueryParameters(
            request.uri.query, known: FieldNames.key + FieldNames.lifetime + KeyRoute.sessionNames)
        guard case .key(let key)? = try Self.range(of: request, below: Self.keysPath, query) else {
            throw HTTPProblem.badRequest("the key is missing; write /v1/kv/KEY")
        }
        var put = try query.put(key: key, value: [])
        let condition = try Precondition.of(request.headers)
        put.value = Array(try await HTTPBody.bytes(of: request, context).readableBytesView)
        let (answer, _): (KeyspaceAnswer, StepResult) = try await write(.put(put), key, if: condition, query, context)
        var headers = Self.headers(answer)
        headers[.eTag] = Precondition.entityTag(answer.revision)
        return .json(.ok, JSONText(success: answer).finished(), headers)
    }

    func delete(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let query = try QueryParameters(
            request.uri.query, known: FieldNames.range + ["all"] + KeyRoute.sessionNames)
        let range = try Self.range(of: request, below: Self.keysPath, query)
        let condition = try Precondition.of(request.headers)
        let isAll = try query.flag("all")
        guard range == nil || !isAll else { throw HTTPProblem.badRequest("give 'all' or name keys, not both") }
        try await HTTPBody.refuseInput(of: request, context, beside: query)
        let (answer, result): (KeyspaceAnswer, StepResult)
        if case .key(let key)? = range {
            (answer, result) = try await write(.delete(.key(key)), key, if: condition, query, context)
        } else if condition != nil {
            throw HTTPProblem.badRequest("If-Match and If-None-Match are for one key; use /v1/txn for a range")
        } else {
            let step: TransactionStep = isAll ? .deleteAll : .delete(try query.rangeToDelete())
            (answer, result) = try await run(KeyTransaction(then: [step]), query, context)
        }
        var body = JSONText(success: answer)
        if case .deleted(let count, _) = result { body.write("deleted", Int64(count)) }
        return .json(.ok, body.finished(), Self.headers(answer))
    }

    /// Changes one key, or throws 412.
    private func write(
        _ step: TransactionStep, _ key: [UInt8], if condition: Precondition?, _ query: QueryParameters,
        _ context: HTTPRequestContext
    ) async throws -> (KeyspaceAnswer, StepResult) {
        let (answer, result) = try await run(
            condition?.transaction(guarding: step, on: key) ?? KeyTransaction(then: [step]), query, context)
        if case .range(let page) = result { throw Self.failedPrecondition(page.records.first, answer) }
        return (answer, result)
    }

    /// Performs a transaction whose lists have one step.
    private func run(
        _ transaction: KeyTransaction, _ query: QueryParameters, _ context: HTTPRequestContext
    ) async throws -> (KeyspaceAnswer, StepResult) {
        let answer = try await perform(.transaction(transaction), query, context)
        guard case .transaction(_, let results) = answer.outcome, let result = results.first else {
            throw HTTPProblem.unexpectedAnswer
        }
        if case .failed(let failure) = result { throw HTTPProblem(failure) }
        return (answer, result)
    }
}

// MARK: - Answers

extension KeyspaceRoutes {
    /// A cache must ask again each time, and may use the entity tag for that.
    private static func headers(_ answer: KeyspaceAnswer) -> HTTPFields {
        [.revision: String(answer.revision), .cacheControl: "private, no-cache"]
    }

    private static func failedPrecondition(_ record: KeyRecord?, _ answer: KeyspaceAnswer) -> HTTPProblem {
        let state = record.map { "the key has the revision \($0.modRevision)" } ?? "there is no such key"
        var problem = HTTPProblem(
            .preconditionFailed, code: "preconditionFailed",
            "the condition does not hold: \(state); nothing was changed")
        problem.headers = headers(answer)
        problem.headers[.eTag] = record.map { Precondition.entityTag($0.modRevision) }
        return problem
    }

    private static func response(
        with record: KeyRecord?, _ answer: KeyspaceAnswer, if condition: Precondition?
    ) -> Response {
        var headers = headers(answer)
        guard let record else { return .json(.notFound, HTTPProblem(StepFailure.noSuchKey).answer.body, headers) }
        headers[.eTag] = Precondition.entityTag(record.modRevision)
        if record.createRevision > 0 { headers[.createRevision] = String(record.createRevision) }
        if record.version > 0 { headers[.version] = String(record.version) }
        if record.lease != 0 { headers[.lease] = String(record.lease) }
        if let deadline = record.deadline {
            headers[.timeToLive] = String(Int64(clamping: max(0, Int128(deadline) - Int128(answer.now))))
        }
        if let condition, !condition.holds(for: record.modRevision) {
            guard condition.mustMatch else { return Response(status: .notModified, headers: headers) }
            return .json(.preconditionFailed, failedPrecondition(record, answer).answer.body, headers)
        }
        // A browser must never run a value as a page or a script of this node.
        headers[.contentType] = "application/octet-stream"
        headers[.xContentTypeOptions] = "nosniff"
        headers[.crossOriginResourcePolicy] = "same-origin"
        return Response(status: .ok, headers: headers, body: .init(byteBuffer: ByteBuffer(bytes: record.value)))
    }
}

extension HTTPField.Name {
    fileprivate static let revision: HTTPField.Name = HTTPField.Name("Strata-Revision")!
    fileprivate static let createRevision: HTTPField.Name = HTTPField.Name("Strata-Create-Revision")!
    fileprivate static let version: HTTPField.Name = HTTPField.Name("Strata-Version")!
    fileprivate static let lease: HTTPField.Name = HTTPField.Name("Strata-Lease")!
    fileprivate static let timeToLive: HTTPField.Name = HTTPField.Name("Strata-TTL-Ms")!
}
