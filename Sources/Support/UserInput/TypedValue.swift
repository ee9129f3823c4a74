// One parser for each kind of value that people type. Flags, variables and files of Server and LoadGen share them.
import Foundation

/// Parses values as people type them. Blanks around a value and letter case do not matter. Text that is negative, too
/// large or ambiguous is refused with its cause.
package enum TypedValue {
    /// The most characters of a text that a message repeats.
    private static let quotedCharactersMax: Int = 64

    private static let trueWords: [String] = ["true", "yes", "on", "1"]
    private static let falseWords: [String] = ["false", "no", "off", "0"]
    /// Each row holds the names of one choice.
    private static let synonyms: [[String]] = [
        trueWords, falseWords + ["none"], ["uring", "io-uring"], ["warning", "warn"],
    ]
    /// Whether each scheme asks for TLS.
    private static let schemes: [String: Bool] = [
        "http": false, "https": true, "grpc": false, "grpcs": true, "redis": false, "rediss": true, "valkey": false,
        "valkeys": true,
    ]

    /// Parses a truth value: `true`, `yes`, `on` or `1`; `false`, `no`, `off` or `0`.
    package static func flag(_ text: String) throws(InputError) -> Bool {
        let typed = word(text)
        if trueWords.contains(typed) { return true }
        if falseWords.contains(typed) { return false }
        throw InputError("\(quoted(text)) is neither true nor false")
    }

    /// Returns the form in which choices are compared: trimmed, in lower case, with `-` for `_`.
    package static func word(_ text: String) -> String {
        String(decoding: trimmed(text).lowercased().utf8.map { $0 == 0x5f ? 0x2d : $0 }, as: UTF8.self)
    }

    /// Returns the case that `text` names, also by a usual other name such as `warn` or `io_uring`.
    package static func choice<T: CaseIterable & RawRepresentable<String>>(
        _ text: String, _ type: T.Type = T.self
    ) -> T? {
        choice(text, among: type.allCases.map(\.rawValue)).flatMap { T(rawValue: $0) }
    }

    /// Returns the one of `names` that `text` means.
    package static func choice(_ text: String, among names: [String]) -> String? {
        if names.contains(text) { return text }
        let typed = word(text)
        let others = synonyms.first { $0.contains(typed) } ?? []
        return names.first { word($0) == typed } ?? names.first { others.contains(word($0)) }
    }

    /// Splits a text at commas. The items are trimmed, and empty ones are left out.
    package static func list(_ text: String) -> [String] {
        text.split(separator: ",").map { trimmed(String($0)) }.filter { !$0.isEmpty }
    }

    /// Returns the host and port of a URL such as `http://host:8080/`, and whether its scheme asks for TLS.
    ///
    /// Any other text is only trimmed, and `isTLS` is nil. This includes a URL with a user, a path or a query, which
    /// the caller must refuse.
    package static func endpoint(_ text: String) -> (address: String, isTLS: Bool?) {
        let typed = trimmed(text)
        guard let url = URLComponents(string: typed), let isTLS = schemes[url.scheme?.lowercased() ?? ""],
            let host = url.host, url.user == nil, url.path.count <= 1, url.query == nil, url.fragment == nil
        else { return (typed, nil) }
        return (host + (url.port.map { ":\($0)" } ?? ""), isTLS)
    }

    /// Replaces a leading `~` with the home folder.
    ///
    /// A path that exists exactly as typed keeps its meaning, so that nobody loses the data in a folder called `~`.
    package static func path(_ text: String) throws(InputError) -> String {
        guard !text.utf8.contains(0) else { throw InputError("the path \(quoted(text)) holds a zero byte") }
        let path = trimmed(text)
        if path == text, !path.hasPrefix("~") { return path }
        if access(text, F_OK) == 0 { return text.hasPrefix("~") ? "./" + text : text }
        guard path == "~" || path.hasPrefix("~/") else {
            if path.hasPrefix("~"), path.contains("/") {
                throw InputError("\(quoted(text)) begins with ~ and a name; only ~/ is known, so write the whole path")
            }
            return path
        }
        let home = ProcessInfo.processInfo.environment["HOME"] ?? ""
        guard home.hasPrefix("/") else {
            throw InputError("\(quoted(text)) begins with ~, but HOME names no folder; write the whole path")
        }
        return home + path.dropFirst()
    }

    /// Quotes a text for a message. Invisible characters are escaped, and a long text is cut after 64 characters.
    package static func quoted(_ text: String) -> String {
        var result = "'"
        for (index, scalar) in text.unicodeScalars.enumerated() {
            if index == quotedCharactersMax { return result + "…'" }
            switch scalar.properties.generalCategory {
            case .control, .format, .lineSeparator, .paragraphSeparator: result += scalar.escaped(asASCII: true)
            default: result.unicodeScalars.append(scalar)
            }
        }
        return result + "'"
    }

    /// Removes spaces, tabs and line ends from both ends of a text.
    package static func trimmed(_ text: String) -> String {
        var rest = text[...].unicodeScalars
        while rest.first?.properties.isWhitespace == true { rest = rest.dropFirst() }
        while rest.last?.properties.isWhitespace == true { rest = rest.dropLast() }
        return String(rest)
    }
}
