// Reads the JSON of `POST /v1/txn`. Docs/Use/HTTP.md describes it.
import DocumentInput
import KeyValue
import UserInput

/// The body of a transaction.
enum TransactionBody {
    static let names: [String] = ["if", "then", "else"]
    static let example: String =
        #"{"if":[{"key":"a","modRevision":7}],"then":[{"op":"put","key":"a","value":"x"}],"#
        + #""else":[{"op":"get","key":"a"}]}"#
    /// JSON values of the longest transaction: the body, its lists, and for each step an object with eight fields. A
    /// body with more gets 413.
    static let valuesMax: Int = 4 + KeyspaceLimits.stepsMax * 9

    private static let valueNames: [String] = ["value", "valueBase64"]
    private static let targetNames: [String] =
        valueNames + ["modRevision", "createRevision", "version", "lease", "exists"]
    private static let relations: [String: KeyComparison.Relation] = [
        "equal": .equal, "notEqual": .notEqual, "less": .less, "greater": .greater,
    ]
    private static let stepNames: [String: [String]] = [
        "get": FieldNames.range + FieldNames.page, "put": FieldNames.key + valueNames + FieldNames.lifetime,
        "delete": FieldNames.range, "increment": FieldNames.key + ["by"],
    ]

    /// A transaction that can write is whole, because the next page of a range may be gone after it. One that only
    /// reads gets pages.
    static func transaction(_ body: HTTPBody) throws(HTTPProblem) -> KeyTransaction {
        let comparisons = try body.elements("if").map(comparison)
        let (success, failure) = (try body.elements("then"), try body.elements("else"))
        let canWrite = [success, failure].joined().contains { operation(of: $0) != "get" }
        func read(_ json: JSONValue) throws(HTTPProblem) -> TransactionStep { try step(json, isWhole: canWrite) }
        let transaction = try KeyTransaction(if: comparisons, then: success.map(read), else: failure.map(read))
        return canWrite ? transaction.whole : transaction
    }

    private static func comparison(_ json: JSONValue) throws(HTTPProblem) -> KeyComparison {
        let fields = try HTTPBody(
            json, named: "a comparison", known: FieldNames.range + targetNames + ["is"], example: example)
        guard let range = try fields.range() else { throw fields.missing("key") }
        let word = try fields.word("is")
        guard let relation = relations[word ?? "equal"] else {
            throw .badRequest("'is' must be equal, notEqual, less or greater, not \(TypedValue.quoted(word ?? ""))")
        }
        var found: [KeyComparison] = []
        func add(_ target: KeyComparison.Target) { found.append(KeyComparison(range, relation, target)) }
        if let value: [UInt8] = try fields.bytes("value") { add(.value(value)) }
        if let revision: UInt64 = try fields.integer("modRevision") { add(.modRevision(revision)) }
        if let revision: UInt64 = try fields.integer("createRevision") { add(.createRevision(revision)) }
        if let version: UInt64 = try fields.integer("version") { add(.version(version)) }
        if let lease: Int64 = try fields.integer("lease", from: Int64.min) { add(.lease(lease)) }
        if let exists: Bool = try fields.boolean("exists") {
            guard word == nil else { throw .badRequest("'exists' takes no 'is'; give true or false") }
            found.append(KeyComparison(range, exists ? .greater : .equal, .modRevision(0)))
        }
        guard found.count == 1 else {
            throw .badRequest("a comparison has one of value, modRevision, createRevision, version, lease and exists")
        }
        return found[0]
    }

    private static func step(_ json: JSONValue, isWhole: Bool) throws(HTTPProblem) -> TransactionStep {
        let operation = operation(of: json)
        guard let names = stepNames[operation] else {
            throw .badRequest("a step is an object whose 'op' is get, put, delete or increment; send \(example)")
        }
        let fields = try HTTPBody(json, named: "a step", known: names + ["op"], example: example)
        if operation == "delete" { return .delete(try fields.rangeToDelete()) }
        if operation == "get" {
            guard let range = try fields.range() else { throw fields.missing("key") }
            return .range(try fields.page(of: range, isWhole: isWhole))
        }
        guard let key = try fields.bytes("key") else { throw fields.missing("key") }
        if operation == "increment" { return .increment(key: key, by: try fields.integer("by", from: Int64.min) ?? 1) }
        guard let value = try fields.bytes("value") else { throw fields.missing("value") }
        return .put(try fields.put(key: key, value: value))
    }

    /// Empty if the step names none.
    private static func operation(of json: JSONValue) -> String {
        guard case .object(let fields) = json, case .string(let word)? = fields.first(where: { $0.name == "op" })?.value
        else { return "" }
        return String(decoding: word, as: UTF8.self)
    }
}
