// Refuses header fields that would change what a request does, unless its route obeys them. A write must never happen
// without its condition, and a compressed or partial body must never be stored as if it were the value.
//
// A read may leave aside the fields that only save bytes, such as `Range`: the whole answer is right too.
import HTTPTypes
import UserInput

/// Says which header fields of a request a route obeys.
struct HeaderRules: Sendable {
    /// Whether the route writes also by GET.
    var writesByGet: Bool = false
    /// Whether the route reads `If-Match` and `If-None-Match` itself.
    var takesEntityTags: Bool = false

    /// Why a request is refused; nil if it may go on.
    func problem(of request: HTTPRequest) -> HTTPProblem? {
        for field in request.headerFields {
            guard let demand = Demand(field.name) else { continue }
            if let problem = problem(with: demand, field, of: request) { return problem }
        }
        return nil
    }

    private func problem(with demand: Demand, _ field: HTTPField, of request: HTTPRequest) -> HTTPProblem? {
        let isRead = !writesByGet && (request.method == .get || request.method == .head)
        let advice: String
        switch demand {
        case .match where takesEntityTags, .noneMatch where takesEntityTags: return nil
        // If-Match takes its place (RFC 9110 §13.1.4).
        case .unmodified where takesEntityTags && request.headerFields.contains(.ifMatch): return nil
        case .noneMatch where isRead && field.value != "*": return nil
        case .match, .noneMatch, .unmodified: advice = Self.conditionAdvice
        case .method where field.value.uppercased() == request.method.rawValue: return nil
        case .method: advice = "use the method itself"
        case _ where isRead: return nil
        case .otherCondition: advice = Self.conditionAdvice
        case .part: advice = "a value is written and deleted whole"
        case .lifetime: advice = "give 'ttl' or 'lease' in the query of PUT /v1/kv/KEY"
        case .once: advice = "to apply a write once, send it in a session"
        case .encoding: return Self.problem(withEncoding: field.value)
        }
        return .badRequest("this request can't obey the header \(field.name), so nothing was done; \(advice)")
    }

    private static let conditionAdvice: String =
        "send If-Match or If-None-Match to /v1/kv/KEY, or compare in a transaction"

    private static func problem(withEncoding coding: String) -> HTTPProblem? {
        // Some clients name their character set here.
        if ["", "identity", "utf-8", "utf8"].contains(coding.lowercased()) { return nil }
        return HTTPProblem(
            status: .unsupportedMediaType,
            message:
                "this server does not decode the Content-Encoding \(TypedValue.quoted(coding)); send a plain body",
            headers: [.acceptEncoding: "identity"])
    }
}

/// The behaviour that a header field asks for.
private enum Demand {
    case match, noneMatch, unmodified, otherCondition, part, encoding, lifetime, once, method

    private static let byName: [String: Demand] = [
        "if-match": .match, "if-none-match": .noneMatch, "if-unmodified-since": .unmodified,
        "if-modified-since": .otherCondition, "if-range": .otherCondition, "if": .otherCondition,
        "range": .part, "content-range": .part, "content-encoding": .encoding, "strata-ttl-ms": .lifetime,
        "strata-lease": .lifetime, "idempotency-key": .once, "x-http-method-override": .method,
    ]
    /// One bit for each length of those names. It spares the usual fields a lookup.
    private static let lengths: UInt64 = byName.keys.reduce(0) { $0 | 1 << $1.utf8.count }

    init?(_ name: HTTPField.Name) {
        let text = name.canonicalName
        guard (Self.lengths >> text.utf8.count) & 1 == 1, let demand = Self.byName[text] else { return nil }
        self = demand
    }
}
