// Translates the key routes to and from the request layer:
//
//   POST              /set        {"key","value"}       {"success":true,"index":N}
//   GET, HEAD, POST   /get        ?key=K or {"key"}     {"key","value","found"}; 404 when there is no such key
//   GET, PUT, POST    /put        ?key=K&val=V          {"success":true,"index":N}
//   POST, DELETE      /delete     {"key"} or ?key=K     {"success":true,"index":N}
//   PUT, POST         /increment  ?key=K[&by=N]         {"success":true,"value":N}
//   POST              /session                          {"success":true,"client":N}
//   DELETE            /session    ?client=N             {"success":true}
//
// A key is given in the query (percent-escaped `key`, or `keyBase64`) or else in a JSON body (`{"key":…}` or
// `{"keyBase64":…}`). Long keys belong in the body, which accepts every legal key; a query is limited by
// `HTTPConnectionHandler.headFieldBytesMax`. A body gives a value as `value` or `valueBase64`. `/get` also accepts
// `consistency=lease`, or `consistency=stale` with an optional `maxStaleness=<ms>`.
//
// A write belongs to a session if it has `client` and `sequence` (and optionally `acknowledged`), each in the query or
// in the body. See Docs/Use/Sessions.md.
import Cluster
import FrontEndKit
import HTTPTypes
import KeyValue
import NIOCore
import ServerConfig
import UserInput

/// One operation on keys, with its path and its methods.
enum KeyRoute: CaseIterable {
    case get, set, put, delete, increment, openSession, closeSession

    var path: String {
        switch self {
        case .get: "/get"
        case .set: "/set"
        case .put: "/put"
        case .delete: "/delete"
        case .increment: "/increment"
        case .openSession, .closeSession: "/session"
        }
    }

    var methods: [HTTPRequest.Method] {
        switch self {
        case .get: [.get, .head, .post]
        case .set, .openSession: [.post]
        case .put: [.get, .put, .post]
        case .delete: [.post, .delete]
        case .increment: [.put, .post]
        case .closeSession: [.delete]
        }
    }

    var headerRules: HeaderRules { HeaderRules(writesByGet: self == .put) }

    /// Whether a request gets a ``WritePage`` instead of being done. A browser's GET never writes.
    func needsConfirmation(_ request: HTTPRequest) -> Bool {
        self == .put && request.method == .get && CrossSite.isFromBrowser(request)
    }

    func metrics(in operations: KeyMetrics) -> OperationMetrics {
        switch self {
        case .get: operations.get
        case .set, .put: operations.put
        case .delete: operations.delete
        case .increment: operations.increment
        case .openSession, .closeSession: operations.session
        }
    }

    private static let keyNames = ["key", "keyBase64"]
    static let sessionNames = ["client", "sequence", "acknowledged"]
    private static let getNames = keyNames + ["consistency", "maxStaleness"]
    private static let setNames = keyNames + ["value", "valueBase64"] + sessionNames
    private static let putNames = keyNames + ["val"] + sessionNames
    private static let deleteNames = keyNames + sessionNames
    private static let incrementNames = keyNames + ["by"] + sessionNames

    /// Parses the query. That needs no body, so a client that waits for `100 Continue` learns of a mistake first.
    func parameters(_ query: String?) throws(HTTPProblem) -> QueryParameters {
        switch self {
        case .get: return try QueryParameters(query, known: Self.getNames)
        case .set: return try QueryParameters(query, known: [])
        case .put: return try QueryParameters(query, known: Self.putNames)
        case .delete: return try QueryParameters(query, known: Self.deleteNames)
        case .increment: return try QueryParameters(query, known: Self.incrementNames)
        case .closeSession: return try QueryParameters(query, known: ["client"])
        case .openSession:
            try HTTPBody.refuse(query: query, example: "no body")
            return try QueryParameters(nil, known: [])
        }
    }

    func readsBody(by method: HTTPRequest.Method) -> Bool { self != .get || method == .post }

    /// - Parameter bytes: the body; nil if the route reads none.
    func operation(_ query: QueryParameters, _ bytes: ByteBuffer?) throws(HTTPProblem) -> KeyOperation {
        guard let bytes else { return try Self.get(query, nil) }
        switch self {
        case .get: return try Self.get(query, bytes)
        case .set:
            let (key, body) = try Self.key(query, bytes, known: Self.setNames, #"{"key":"name","value":"x"}"#)
            guard let value = try body.bytes("value") else { throw body.missing("value") }
            return .write(.put(key: key, value: value), session: try Self.session(query, body))
        case .put: return try Self.put(query, bytes)
        case .delete:
            let (key, body) = try Self.key(query, bytes, known: Self.deleteNames)
            return .write(.delete(key: key), session: try Self.session(query, body))
        case .increment: return try Self.increment(query, bytes)
        case .openSession, .closeSession:
            _ = try HTTPBody(bytes, known: [], example: "no body", beside: query, isOptional: true)
            if self == .openSession { return .openSession() }
            guard let client = try query.number("client") else {
                throw .badRequest("the parameter 'client' is missing; write /session?client=17")
            }
            return .closeSession(client: client)
        }
    }
}

// MARK: - Reading requests

extension KeyRoute {
    /// The key of a query; nil when it names none.
    private static func key(in query: QueryParameters) throws(HTTPProblem) -> [UInt8]? { try query.bytes("key") }

    /// Reads the body, and the key from the query or the body. The body is optional if the query has the key.
    private static func key(
        _ query: QueryParameters, _ bytes: ByteBuffer, known: [String], _ example: String = #"{"key":"name"}"#
    ) throws(HTTPProblem) -> (key: [UInt8], body: HTTPBody) {
        let queryKey = try key(in: query)
        let body = try HTTPBody(bytes, known: known, example: example, beside: query, isOptional: queryKey != nil)
        switch (queryKey, try body.bytes("key")) {
        case (_?, _?): throw .badRequest("give 'key' or 'keyBase64', not both")
        case (let key?, nil), (nil, let key?): return (key, body)
        case (nil, nil): throw body.missing("key")
        }
    }

    private static func get(_ query: QueryParameters, _ bytes: ByteBuffer?) throws(HTTPProblem) -> KeyOperation {
        var (word, staleness) = (query.word("consistency"), query.word("maxStaleness"))
        let found: [UInt8]
        if let bytes {
            let body: HTTPBody
            (found, body) = try key(query, bytes, known: getNames)
            word = try body.word("consistency") ?? word
            staleness = try body.number("maxStaleness", UInt32.self).map(String.init) ?? staleness
        } else if let queryKey = try key(in: query) {
            found = queryKey
        } else {
            throw .badRequest("the parameter 'key' is missing; write /get?key=name, or send {\"key\":\"name\"} by POST")
        }
        return .get(key: found, try consistency(word, staleness))
    }

    static func consistency(_ word: String?, _ staleness: String?) throws(HTTPProblem) -> ReadConsistency {
        switch word {
        case "stale"?:
            guard let staleness else { return .stale }
            guard let milliseconds = UInt32(staleness), milliseconds > 0 else {
                throw .badRequest(
                    "\(TypedValue.quoted(staleness)) is not a valid maxStaleness; give milliseconds, such as 500")
            }
            return .bounded(milliseconds: milliseconds)
        case nil, "linearizable"?, "lease"?:
            if staleness != nil { throw .badRequest("'maxStaleness' goes with consistency=stale only") }
            return word == "lease" ? .lease : .linearizable
        case let other?:
            throw .badRequest(
                "\(TypedValue.quoted(other)) is not a consistency level; use linearizable, lease or stale")
        }
    }

    private static func put(_ query: QueryParameters, _ bytes: ByteBuffer) throws(HTTPProblem) -> KeyOperation {
        let example = "write /put?key=hello&val=world"
        guard let key = try key(in: query) else { throw .badRequest("the parameter 'key' is missing; \(example)") }
        guard let value = query.first("val") else { throw .badRequest("the parameter 'val' is missing; \(example)") }
        let body = try HTTPBody(
            bytes, known: sessionNames, example: #"no body, or {"client":17,"sequence":1}"#, beside: query,
            isOptional: true)
        return .write(.put(key: key, value: value), session: try session(query, body))
    }

    private static func increment(_ query: QueryParameters, _ bytes: ByteBuffer) throws(HTTPProblem) -> KeyOperation {
        var by: Int64 = 1
        if let text = query.word("by") {
            guard let number = Int64(text) else {
                throw .badRequest("the parameter 'by' must be a number of 64 bits, not \(TypedValue.quoted(text))")
            }
            by = number
        }
        let (key, body) = try key(query, bytes, known: incrementNames, #"{"key":"visits","by":1}"#)
        by = try body.number("by", Int64.self) ?? by
        return .write(.increment(key: key, by: by), session: try session(query, body))
    }

    static func session(_ query: QueryParameters, _ body: HTTPBody?) throws(HTTPProblem) -> WriteSequence? {
        func field(_ name: String) throws(HTTPProblem) -> UInt64? {
            if let number = try query.number(name) { return number }
            return try body?.number(name)
        }
        switch (try field("client"), try field("sequence"), try field("acknowledged")) {
        case (nil, nil, nil): return nil
        case (let client?, let sequence?, let acknowledged):
            return WriteSequence(client: client, sequence: sequence, acknowledged: acknowledged ?? 0)
        default: throw .badRequest("a write in a session needs both 'client' and 'sequence'")
        }
    }
}

// MARK: - Writing answers

extension JSONAnswer {
    /// The answer to an operation on keys.
    init(_ answer: KeyAnswer, to operation: KeyOperation) throws(HTTPProblem) {
        switch answer {
        case .failed(let error, let id): throw HTTPProblem(error).named(id)
        case .refused(let refusal, let id): throw HTTPProblem(refusal).named(id)
        case .value(let value):
            let key: [UInt8] = if case .get(let key, _) = operation { key } else { [] }
            var body = JSONText(capacity: key.count + (value?.count ?? 0) + 64)
            body.write("key", bytes: key)
            body.write("value", bytes: value.map { Array($0) } ?? [])
            body.write("found", value != nil)
            self.init(status: value == nil ? .notFound : .ok, body: body.finished())
        case .number(let number):
            var body = JSONText()
            body.write("success", true)
            switch operation {
            case .write(.increment, _): body.write("value", Int64(bitPattern: number))
            case .write: body.write("index", number)
            case .openSession: body.write("client", number)
            case .closeSession, .get, .keyspace: break
            }
            self.init(status: .ok, body: body.finished())
        case .keyspace: throw .unexpectedAnswer
        }
    }
}
