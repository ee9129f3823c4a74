// Turns the compiler's symbol graph of a module into lines. A line holds what a caller depends on, and must not change
// when only a comment, an attribute, a parameter's inner name or the place of a declaration does.
import Foundation

struct SymbolGraph: Decodable {
    private struct Symbol: Decodable {
        struct Identifier: Decodable {
            var precise: String
        }

        struct Fragment: Decodable {
            var kind: String
            var spelling: String
        }

        var identifier: Identifier
        var pathComponents: [String]
        var declarationFragments: [Fragment]
    }

    private struct Relationship: Decodable {
        var kind: String
        var source: String
        var target: String
        var targetFallback: String?
    }

    private var symbols: [Symbol] = []
    private var relationships: [Relationship] = []

    /// Conformances that the compiler infers, and whose set depends on its version.
    private static let inferred: Set = ["Copyable", "Escapable", "BitwiseCopyable", "SendableMetatype"]
    /// Attributes and modifiers that no caller notices.
    private static let unnoticed: Set = ["@inlinable", "@frozen", "@discardableResult", "convenience"]

    init() {}

    mutating func merge(_ other: SymbolGraph) {
        symbols += other.symbols
        relationships += other.relationships
    }

    /// Lines such as `Store.get(_:): func get(_: Key) -> Value?`, `Options.size: settable` and `Key: is Hashable`.
    var lines: Set<String> {
        var lines: Set<String> = []
        var paths: [String: String] = [:]
        for symbol in symbols {
            let path = symbol.pathComponents.joined(separator: ".")
            paths[symbol.identifier.precise] = path
            lines.formUnion(Self.facts(of: symbol).map { "\(path): \($0)" })
        }
        for relation in relationships where ["conformsTo", "inheritsFrom"].contains(relation.kind) {
            let target = paths[relation.target] ?? relation.targetFallback ?? relation.target
            let name = target.components(separatedBy: ".").last ?? target
            if !Self.inferred.contains(name) {
                lines.insert("\(paths[relation.source] ?? relation.source): is \(name)")
            }
        }
        return lines
    }

    /// A property's setter is a fact of its own, so that adding one removes no line.
    private static func facts(of symbol: Symbol) -> [String] {
        let fragments = symbol.declarationFragments.filter {
            $0.kind != "internalParam" && !unnoticed.contains($0.spelling)
        }
        let keywords = fragments.filter { $0.kind == "keyword" }.map(\.spelling)
        let spellings = fragments.map { $0.kind == "keyword" && $0.spelling == "let" ? "var" : $0.spelling }
        var text = spellings.joined().split(whereSeparator: \.isWhitespace).joined(separator: " ")
        for (long, short) in [(" :", ":"), ("( ", "("), (" )", ")"), (" { get }", ""), (" { get set }", "")] {
            text = text.replacingOccurrences(of: long, with: short)
        }
        let isSettable = keywords.contains("set") || keywords.contains("var") && !keywords.contains("get")
        return isSettable ? [text, "settable"] : [text]
    }
}
