// The parameters of a URL's query, as bytes, because a key may hold any byte (`%FF`). Percent escapes are decoded and
// `+` is a space, as in HTML forms and Go servers (the WHATWG URL standard's urlencoded parser). A broken escape is an
// error.
import DocumentInput
import FrontEndKit

/// The decoded query of one request.
package struct QueryParameters {
    /// In the order of the query; few, so that a scan is faster than a dictionary.
    private var pairs: [(name: [UInt8], value: [UInt8])] = []

    /// Parses the text after the `?`. Fails if an escape is broken.
    /// - Complexity: O(n) in the bytes of the query.
    package init?(_ query: String?) {
        guard let query else { return }
        for pair in query.utf8.split(separator: UInt8(ascii: "&")) {
            let equals = pair.firstIndex(of: UInt8(ascii: "="))
            guard let name = Self.decoded(pair[..<(equals ?? pair.endIndex)]),
                let value = Self.decoded(equals.map { pair[pair.index(after: $0)...] } ?? pair[pair.endIndex...])
            else { return nil }
            pairs.append((name, value))
        }
    }

    /// Parses a route's query. Refuses a parameter that is repeated or not in `known`.
    package init(_ query: String?, known: [String]) throws(HTTPProblem) {
        guard let parameters = QueryParameters(query) else {
            throw .badRequest("the query has a broken percent escape; write % as %25")
        }
        let names = parameters.names
        for (place, name) in names.enumerated() {
            guard known.contains(name) else {
                throw .badRequest("the parameter '\(name)' is not known here; \(NearestName.hint(name, in: known))")
            }
            guard !names[..<place].contains(name) else {
                throw .badRequest("the parameter '\(name)' appears twice; give it once")
            }
        }
        self = parameters
    }

    /// Returns a parameter as a string; nil if it is absent.
    func word(_ name: String) -> String? { first(name).map { String(decoding: $0, as: UTF8.self) } }

    /// Returns the bytes of the parameter `name`, or of the base64 parameter `name` + `Base64`.
    func bytes(_ name: String) throws(HTTPProblem) -> [UInt8]? {
        switch (first(name), first(name + "Base64")) {
        case (_?, _?): throw .badRequest("give '\(name)' or '\(name)Base64', not both")
        case (let bytes?, nil): return bytes
        case (nil, let text?):
            // An unescaped `+` in a query decodes to a space. Base64 has no spaces, so restore the `+`.
            guard let bytes = Base64.decoded(text.map { $0 == UInt8(ascii: " ") ? UInt8(ascii: "+") : $0 }) else {
                throw .badRequest("'\(name)Base64' is not base64")
            }
            return bytes
        case (nil, nil): return nil
        }
    }

    /// A parameter that is a number; nil when it isn't there.
    func number(_ name: String) throws(HTTPProblem) -> UInt64? {
        guard let text = word(name) else { return nil }
        guard let number = UInt64(text) else {
            throw .badRequest("the parameter '\(name)' must be a number, not '\(text)'")
        }
        return number
    }

    /// The first parameter of that name.
    package func first(_ name: String) -> [UInt8]? {
        pairs.first { $0.name.elementsEqual(name.utf8) }?.value
    }

    /// The names, in the order of the query.
    package var names: [String] { pairs.map { String(decoding: $0.name, as: UTF8.self) } }

    /// Decodes percent escapes; nil if one is broken. In a path, `+` stands for itself.
    static func decoded(_ text: Substring.UTF8View, isPath: Bool = false) -> [UInt8]? {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(text.count)
        var iterator = text.makeIterator()
        while let byte = iterator.next() {
            switch byte {
            case UInt8(ascii: "+") where !isPath: bytes.append(UInt8(ascii: " "))
            case UInt8(ascii: "%"):
                guard let high = iterator.next().flatMap(nibble), let low = iterator.next().flatMap(nibble) else {
                    return nil
                }
                bytes.append(high << 4 | low)
            default: bytes.append(byte)
            }
        }
        return bytes
    }

    private static func nibble(_ byte: UInt8) -> UInt8? {
        Character(UnicodeScalar(byte)).hexDigitValue.map { UInt8($0) }
    }
}
