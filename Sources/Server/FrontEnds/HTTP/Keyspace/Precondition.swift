// `If-Match` and `If-None-Match` (RFC 9110 §13.1). A key's entity tag is the revision of its last change. A field that
// can't be read must never let a write through without its condition.
import HTTPTypes
import KeyValue
import UserInput

/// The condition that a request sets on a key's revision.
struct Precondition: Hashable {
    /// Whether the key must have one of the revisions, or none of them.
    let mustMatch: Bool
    /// Nil for `*`, which every existing key matches.
    let revisions: [UInt64]?

    /// Returns nil if the request has no condition.
    static func of(_ fields: HTTPFields) throws(HTTPProblem) -> Precondition? {
        switch (fields[.ifMatch], fields[.ifNoneMatch]) {
        case (nil, nil): return nil
        case (let tags?, nil): return try Precondition(tags, mustMatch: true)
        case (nil, let tags?): return try Precondition(tags, mustMatch: false)
        case (_?, _?): throw .badRequest("give If-Match or If-None-Match, not both")
        }
    }

    static func entityTag(_ revision: UInt64) -> String { "\"\(revision)\"" }

    /// A bare number counts as a tag, because a shell removes quotes.
    private init(_ text: String, mustMatch: Bool) throws(HTTPProblem) {
        self.mustMatch = mustMatch
        guard text != "*" else {
            revisions = nil
            return
        }
        var found: [UInt64] = []
        for element in text.split(separator: ",", omittingEmptySubsequences: false) {
            var tag = String(element.filter { !$0.isWhitespace })
            let isWeak = tag.hasPrefix("W/")
            if isWeak { tag.removeFirst(2) }
            let isQuoted = tag.count >= 2 && tag.first == "\"" && tag.last == "\""
            let revision = UInt64(isQuoted ? String(tag.dropFirst().dropLast()) : tag)
            guard isQuoted || revision != nil else {
                throw .badRequest(
                    "\(TypedValue.quoted(text)) is not an entity tag; give * or the key's ETag, such as \"7\"")
            }
            // No key has another tag, and If-Match compares strongly.
            if let revision, revision > 0, !(isWeak && mustMatch) { found.append(revision) }
        }
        revisions = found
    }

    /// Whether a key that exists meets the condition.
    func holds(for revision: UInt64) -> Bool { (revisions?.contains(revision) ?? true) == mustMatch }

    /// A transaction that runs `step` if the condition holds, and otherwise reads the key's revision.
    func transaction(guarding step: TransactionStep, on key: [UInt8]) -> KeyTransaction {
        let read: TransactionStep = .range(RangeQuery(.key(key), content: .keys))
        // All comparisons hold if the key does not match.
        let differs =
            revisions?.map { KeyComparison(.key(key), .notEqual, .modRevision($0)) }
            ?? [KeyComparison(.key(key), .equal, .modRevision(0))]
        guard mustMatch else { return KeyTransaction(if: differs, then: [step], else: [read]) }
        if let revisions, revisions.count == 1 {
            let matches = KeyComparison(.key(key), .equal, .modRevision(revisions[0]))
            return KeyTransaction(if: [matches], then: [step], else: [read])
        }
        return KeyTransaction(if: differs, then: [read], else: [step])
    }
}
