// Reads a file of settings as YAML and finds the line of each key. Almost all JSON is YAML, so this serves both
// formats. Values get JSON's types only: unlike in YAML 1.1, `on` and `0640` stay as they were written.
import Yams

/// A file with the places of its keys.
package struct YAMLDocument {
    private let root: Node?

    /// - Throws: `JSONFailure` with the position of the syntax error, or of the value that exceeds ``YAMLSize``.
    package init(_ text: String) throws(JSONFailure) {
        try Self.refuseNoBreakSpace(in: text)
        try YAMLSize.check(text)
        do {
            root = try Yams.compose(yaml: text, .basic)
        } catch let error as YamlError {
            throw Self.failure(error, in: text)
        } catch {
            throw JSONFailure(what: "\(error)", line: 1, column: 1)
        }
    }

    /// The document in the types of JSON; null when it is empty.
    package func value() throws(JSONFailure) -> JSONValue {
        try root.map { node throws(JSONFailure) in try Self.value(of: node, depth: 0) } ?? .null
    }

    /// Returns the 1-based line of a key, or of its nearest existing parent. In a list, a name is an item's index.
    package func line(of path: [String]) -> Int? {
        var (node, line) = (root, root?.mark?.line)
        for name in path {
            if case .sequence(let items) = node, let index = Int(name), items.indices.contains(index) {
                (node, line) = (items[index], items[index].mark?.line ?? line)
                continue
            }
            guard case .mapping(let mapping) = node,
                let entry = mapping.first(where: { $0.key.scalar?.string == name })
            else { break }
            (node, line) = (entry.value, entry.key.mark?.line ?? line)
        }
        return line
    }

    private static func value(of node: Node, depth: Int) throws(JSONFailure) -> JSONValue {
        // Aliases can nest deeper than the text does.
        guard depth <= YAMLSize.depthMax else {
            throw failure("it has more than \(YAMLSize.depthMax) levels", node.mark)
        }
        switch node {
        case .scalar(let scalar): return value(of: scalar)
        case .sequence(let sequence):
            var items: [JSONValue] = []
            for item in sequence { items.append(try value(of: item, depth: depth + 1)) }
            return .array(items)
        case .mapping(let mapping):
            var fields: [JSONValue.Field] = []
            for (key, item) in mapping {
                guard let name = key.scalar?.string else { throw failure("a key must be a word", key.mark) }
                fields.append(JSONValue.Field(name: name, value: try value(of: item, depth: depth + 1)))
            }
            return .object(fields)
        case .alias: throw failure("an alias refers to no anchor", node.mark)
        }
    }

    /// Reads an unquoted null, truth value or number as JSON spells it. `~` and an empty value are null too.
    private static func value(of scalar: Node.Scalar) -> JSONValue {
        let text = scalar.string
        guard scalar.style == .plain else { return .string(Array(text.utf8)) }
        switch text {
        case "", "~", "null": return .null
        case "true": return .bool(true)
        case "false": return .bool(false)
        default:
            if case .number(let digits)? = try? JSONReader.read(Array(text.utf8)) { return .number(digits) }
            return .string(Array(text.utf8))
        }
    }

    private static func failure(_ what: String, _ mark: Mark?) -> JSONFailure {
        JSONFailure(what: what, line: mark?.line ?? 1, column: mark?.column ?? 1)
    }

    /// A no-break space looks like an indentation, but YAML would read it as a part of the key.
    private static func refuseNoBreakSpace(in text: String) throws(JSONFailure) {
        for (index, line) in lines(of: text).enumerated() {
            let key = line.prefix { $0.isLetter || " -_.:".contains($0) }
            guard line[key.endIndex...].first == "\u{a0}", key.last == ":" || key.allSatisfy({ $0 == " " })
            else { continue }
            throw JSONFailure(
                what: "this is a no-break space; type a plain one", line: index + 1, column: key.count + 1)
        }
    }

    /// Names what libyaml only calls a character "that cannot start any token".
    private static func cause(at mark: Mark, in text: String) -> String? {
        switch lines(of: text).dropFirst(mark.line - 1).first?.dropFirst(mark.column - 1).first {
        case "\t": "YAML does not allow a tab here; indent with spaces"
        case "`": "YAML does not allow a backtick here; remove the code fence"
        default: nil
        }
    }

    private static func lines(of text: String) -> [Substring] {
        text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
    }

    private static func failure(_ error: YamlError, in text: String) -> JSONFailure {
        switch error {
        // libyaml looks ahead, and may reach its own limit before it reports the first level.
        case .parser(_, let problem, let mark, _) where problem.hasPrefix("Maximum nesting level"):
            failure("it has more than \(YAMLSize.depthMax) levels", mark)
        case .scanner(_, let problem, let mark, _): failure(cause(at: mark, in: text) ?? problem, mark)
        case .parser(_, let problem, let mark, _), .composer(_, let problem, let mark, _):
            failure(problem, mark)
        case .reader(let problem, _, _, _): failure(problem, nil)
        case .duplicatedKeysInMapping(let names, let context):
            failure("the name \"\(JSONValue.shortened(names.first ?? ""))\" appears twice", context.mark)
        default: failure("it can't be read", nil)
        }
    }
}
