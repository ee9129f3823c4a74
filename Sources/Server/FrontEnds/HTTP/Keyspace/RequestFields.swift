// Ranges, times to live and leases have the same names and forms in a query and in a JSON object. A missing or empty
// field must never make a deletion wider.
import FrontEndKit
import KeyValue
import UserInput

/// The named inputs of a request.
protocol RequestFields {
    /// The bytes of the field `name`, or of the base64 field `name` + `Base64`.
    func bytes(_ name: String) throws(HTTPProblem) -> [UInt8]?
    /// A field that is a word, a number, true or false, as text.
    func scalar(_ name: String) throws(HTTPProblem) -> String?
}

extension HTTPBody: RequestFields {}

extension QueryParameters: RequestFields {
    func scalar(_ name: String) -> String? { word(name) }
}

/// The names that ``RequestFields`` reads.
enum FieldNames {
    static let key: [String] = ["key", "keyBase64"]
    static let range: [String] = key + ["prefix", "prefixBase64", "from", "fromBase64", "to", "toBase64"]
    static let page: [String] = ["limit", "cursor", "keysOnly", "countOnly", "revision"]
    static let lifetime: [String] = ["ttl", "lease"]
    static let consistency: [String] = ["consistency", "maxStaleness"]
}

extension RequestFields {
    /// The records of a page whose request gives no limit.
    private static var pageRecords: Int { 100 }

    func integer<Number: FixedWidthInteger>(_ name: String, from least: Number = 0) throws(HTTPProblem) -> Number? {
        guard let text = try scalar(name) else { return nil }
        guard let number = Number(text), number >= least else {
            throw .badRequest(
                "'\(name)' must be a number from \(least) to \(Number.max), not \(TypedValue.quoted(text))")
        }
        return number
    }

    func flag(_ name: String) throws(HTTPProblem) -> Bool {
        switch try scalar(name) {
        case nil, "false"?: return false
        case "true"?: return true
        case let other?: throw .badRequest("'\(name)' must be true or false, not \(TypedValue.quoted(other))")
        }
    }

    // MARK: Ranges

    /// The keys that `key`, `prefix`, or `from` and `to` name; nil if none of them is given.
    func range() throws(HTTPProblem) -> KeyRange? {
        switch (try bytes("key"), try bytes("prefix"), try bytes("from"), try bytes("to")) {
        case (nil, nil, nil, nil): return nil
        case (let key?, nil, nil, nil): return .key(key)
        case (nil, let prefix?, nil, nil): return .prefix(prefix)
        case (nil, nil, let from, let to):
            if let to, to.isEmpty || to.lexicographicallyPrecedes(from ?? []) {
                throw .badRequest("'to' is empty or before 'from'; give the first key that is not in the range")
            }
            return .span(from: from ?? [], to: to)
        default: throw .badRequest("give one of 'key', 'prefix', and 'from' with 'to'")
        }
    }

    /// As ``range()``, but both ends must be given.
    func rangeToDelete() throws(HTTPProblem) -> KeyRange {
        let isOpen: Bool = try (bytes("from") != nil, bytes("to") != nil) == (true, false)
        switch try range() {
        case .key(let key)?: return .key(key)
        case .span(let from, let to)? where !from.isEmpty && !isOpen: return .span(from: from, to: to)
        case .span?, nil:
            throw .badRequest(
                "a deletion needs a key, a 'prefix', or both 'from' and 'to', and none may be empty; "
                    + "DELETE /v1/kv?all=true deletes all keys")
        }
    }

    /// The page of `range` that the fields ask for.
    /// - Parameter isWhole: whether fields without a limit ask for all records.
    func page(of range: KeyRange, isWhole: Bool = false) throws(HTTPProblem) -> RangeQuery {
        var query = RangeQuery(range, limit: try integer("limit", from: 1) ?? (isWhole ? 0 : Self.pageRecords))
        query.revision = try integer("revision") ?? 0
        if try flag("keysOnly") { query.content = .keys }
        if try flag("countOnly") { query.content = .count }
        guard let cursor = try scalar("cursor"), !cursor.isEmpty else { return query }
        guard let start = Base64.decoded(Array(cursor.utf8)), case .span(_, let to) = range,
            range.contains(start)
        else { throw .badRequest("'cursor' is not in this range; give the field 'next' of the previous page") }
        query.range = .span(from: start, to: to)
        return query
    }

    // MARK: Writes

    /// The time to live in whole `unit`s, rounded up. A bare number counts seconds.
    func timeToLive(in unit: Duration) throws(HTTPProblem) -> Int64? {
        guard let text = try scalar("ttl") else { return nil }
        let time: Duration
        do throws(InputError) {
            time = try TypedValue.duration(text, bare: .seconds(1))
        } catch {
            throw .badRequest("'ttl': \(error)")
        }
        guard time > .zero else { throw .badRequest("'ttl' must be more than 0, such as 30s") }
        return Int64(clamping: (time.attoseconds - 1) / unit.attoseconds + 1)
    }

    /// A put with the fields' `ttl` and `lease`. Either may be `keep`.
    func put(key: [UInt8], value: [UInt8]) throws(HTTPProblem) -> KeyPut {
        var put = KeyPut(key: key, value: value)
        if try scalar("ttl") == "keep" {
            put.expiry = .unchanged
        } else if let milliseconds = try timeToLive(in: .milliseconds(1)) {
            put.expiry = .after(milliseconds: milliseconds)
        }
        if try scalar("lease") == "keep" {
            put.lease = nil
        } else {
            put.lease = try integer("lease", from: Int64.min) ?? 0
        }
        return put
    }
}
