// Keys and values over HTTP. A key is given in the query (percent-escaped `key`, or `keyBase64`) or else in a JSON body
// (`{"key":…}` or `{"keyBase64":…}`). Long keys belong in the body, which accepts every legal key; a query is limited
// by `HTTPConnectionHandler.headFieldBytesMax`. A body gives a value as `value` or `valueBase64`. `/get` also accepts
// `consistency=lease`, or `consistency=stale` with an optional `maxStaleness=<ms>`.
import AccessControl
import Cluster
import FrontEndKit
import HTTPTypes
package import Hummingbird
import KeyValue
import ServerConfig

extension HTTPRoutes {
    private static let keyNames = ["key", "keyBase64"]
    private static let sessionNames = ["client", "sequence", "acknowledged"]

    /// The key of a query; nil when it names none.
    private func key(in parameters: QueryParameters) throws(HTTPProblem) -> [UInt8]? {
        switch (parameters.first("key"), parameters.first("keyBase64")) {
        case (_?, _?): throw .badRequest("give 'key' or 'keyBase64', not both")
        case (let key?, nil): return key
        case (nil, let text?):
            // An unescaped `+` in a query decodes to a space. Base64 has no spaces, so restore the `+`.
            guard let key = Base64.decoded(text.map { $0 == UInt8(ascii: " ") ? UInt8(ascii: "+") : $0 }) else {
                throw .badRequest("'keyBase64' is not base64")
            }
            return key
        case (nil, nil): return nil
        }
    }

    /// Reads the body, and the key from the query or the body. The body is optional if the query has the key.
    private func keyAndBody(
        of request: Request, _ context: HTTPRequestContext, beside parameters: QueryParameters, known: [String],
        example: String = #"{"key":"name"}"#
    ) async throws -> (key: [UInt8], body: HTTPBody) {
        let queryKey = try key(in: parameters)
        let body = try await HTTPBody(
            of: request, context, known: known, example: example, beside: parameters, isOptional: queryKey != nil)
        switch (queryKey, try body.bytes("key")) {
        case (_?, _?): throw HTTPProblem.badRequest("give 'key' or 'keyBase64', not both")
        case (let key?, nil), (nil, let key?): return (key, body)
        case (nil, nil): throw body.missing("key")
        }
    }

    package func get(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let known = Self.keyNames + ["consistency", "maxStaleness"]
        let parameters = try query(request, known: known)
        var consistency = word("consistency", in: parameters)
        var staleness = word("maxStaleness", in: parameters)
        let key: [UInt8]
        if request.method == .post {
            let body: HTTPBody
            (key, body) = try await keyAndBody(of: request, context, beside: parameters, known: known)
            consistency = try body.word("consistency") ?? consistency
            staleness = try body.number("maxStaleness", UInt32.self).map(String.init) ?? staleness
        } else if let queryKey = try self.key(in: parameters) {
            key = queryKey
        } else {
            throw HTTPProblem.badRequest(
                "the parameter 'key' is missing; write /get?key=name, or send {\"key\":\"name\"} by POST")
        }
        try context.caller.require(.read, .key(key))
        return try await get(key, try Self.consistency(consistency, staleness), context.caller)
    }

    private static func consistency(_ word: String?, _ staleness: String?) throws(HTTPProblem) -> ReadConsistency {
        switch word {
        case "stale"?:
            guard let staleness else { return .stale }
            guard let milliseconds = UInt32(staleness), milliseconds > 0 else {
                throw .badRequest("'\(staleness)' is not a valid maxStaleness; give milliseconds, such as 500")
            }
            return .bounded(milliseconds: milliseconds)
        case nil, "linearizable"?, "lease"?:
            if staleness != nil { throw .badRequest("'maxStaleness' goes with consistency=stale only") }
            return word == "lease" ? .lease : .linearizable
        case let other?:
            throw .badRequest("'\(other)' is not a consistency level; use linearizable, lease or stale")
        }
    }

    private func get(_ key: [UInt8], _ consistency: ReadConsistency, _ caller: Caller) async throws -> Response {
        let value = try await pending.run(.read) { store.get(key: key, consistency: consistency, completion: $0) }.get()
        // The read may have waited. A caller who accepts stale values is judged by the users that this node has.
        if consistency == .linearizable || consistency == .lease {
            try await caller.confirm()
            try caller.require(.read, .key(key))
        }
        var body = JSONText(capacity: key.count + (value?.count ?? 0) + 64)
        body.write("key", bytes: key)
        body.write("value", bytes: value ?? [])
        body.write("found", value != nil)
        return .json(value == nil ? .notFound : .ok, body.finished())
    }

    func set(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let parameters = try query(request, known: [])
        let (key, body) = try await keyAndBody(
            of: request, context, beside: parameters,
            known: Self.keyNames + ["value", "valueBase64"] + Self.sessionNames,
            example: #"{"key":"name","value":"x"}"#)
        guard let value = try body.bytes("value") else { throw body.missing("value") }
        return try await write(.put(key: key, value: value), try session(parameters, body), context.caller)
    }

    func put(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let parameters = try query(request, known: Self.keyNames + ["val"] + Self.sessionNames)
        let example = "write /put?key=hello&val=world"
        guard let key = try key(in: parameters) else {
            throw HTTPProblem.badRequest("the parameter 'key' is missing; \(example)")
        }
        guard let value = parameters.first("val") else {
            throw HTTPProblem.badRequest("the parameter 'val' is missing; \(example)")
        }
        let body = try await HTTPBody(
            of: request, context, known: Self.sessionNames, example: #"no body, or {"client":17,"sequence":1}"#,
            beside: parameters, isOptional: true)
        return try await write(.put(key: key, value: value), try session(parameters, body), context.caller)
    }

    func delete(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let known = Self.keyNames + Self.sessionNames
        let parameters = try query(request, known: known)
        let (key, body) = try await keyAndBody(of: request, context, beside: parameters, known: known)
        return try await write(.delete(key: key), try session(parameters, body), context.caller)
    }

    func increment(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let known = Self.keyNames + ["by"] + Self.sessionNames
        let parameters = try query(request, known: known)
        var by: Int64 = 1
        if let text = word("by", in: parameters) {
            guard let number = Int64(text) else {
                throw HTTPProblem.badRequest("the parameter 'by' must be a number of 64 bits, not '\(text)'")
            }
            by = number
        }
        let (key, body) = try await keyAndBody(
            of: request, context, beside: parameters, known: known, example: #"{"key":"visits","by":1}"#)
        by = try body.number("by", Int64.self) ?? by
        return try await increment(key, by: by, try session(parameters, body), context.caller)
    }

    private func increment(_ key: [UInt8], by: Int64, _ session: WriteSequence?, _ caller: Caller) async throws
        -> Response
    {
        try await caller.confirm()
        try caller.require(.increment(key: key, by: by))
        if let failure = caller.failure(usingSession: session?.client) { throw failure }
        let bits = try await pending.run(.write) {
            store.write(.increment(key: key, by: by), session: session, completion: $0)
        }.get()
        var body = JSONText()
        body.write("success", true)
        body.write("value", Int64(bitPattern: bits))
        return .json(.ok, body.finished())
    }

    private func write(_ write: KeyValueWrite, _ session: WriteSequence?, _ caller: Caller) async throws -> Response {
        try await caller.confirm()
        try caller.require(write)
        if let failure = caller.failure(usingSession: session?.client) { throw failure }
        let index = try await pending.run(.write) { store.write(write, session: session, completion: $0) }.get()
        var body = JSONText()
        body.write("success", true)
        body.write("index", index)
        return .json(.ok, body.finished())
    }
}
