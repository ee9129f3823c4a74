// Reads a text as java.util.Properties does, which is the format of YCSB's files.

enum JavaProperties {
    /// Returns each key once, with its last value, in the order of the lines. Any text is valid.
    static func settings(in text: String) -> [WorkloadFile.Entry] {
        var settings: [String: WorkloadFile.Entry] = [:]
        var lines = text.split(omittingEmptySubsequences: false) { $0 == "\n" || $0 == "\r\n" || $0 == "\r" }
            .enumerated().makeIterator()
        while let (index, first) = lines.next() {
            var part = first.drop(while: \.isWhitespace)
            guard let start = part.first, start != "#", start != "!" else { continue }
            var line = ""
            // An odd number of backslashes continues a line.
            while !part.reversed().prefix(while: { $0 == "\\" }).count.isMultiple(of: 2) {
                line += part.dropLast()
                part = lines.next()?.element.drop(while: \.isWhitespace) ?? ""
            }
            var rest = (line + part)[...]
            let key = unescape(&rest) { $0 == "=" || $0 == ":" || $0.isWhitespace }
            rest = rest.drop(while: \.isWhitespace)
            if rest.first == "=" || rest.first == ":" { rest = rest.dropFirst().drop(while: \.isWhitespace) }
            while rest.last?.isWhitespace == true { rest.removeLast() }
            settings[key] = WorkloadFile.Entry(key: key, value: unescape(&rest) { _ in false }, line: index + 1)
        }
        return settings.values.sorted { $0.line < $1.line }
    }

    /// Removes the text before the first unescaped end from `rest`, and returns it.
    private static func unescape(_ rest: inout Substring, until isEnd: (Character) -> Bool) -> String {
        let controls: [Character: Character] = ["t": "\t", "n": "\n", "r": "\r", "f": "\u{c}"]
        var text = ""
        while let character = rest.first, !isEnd(character) {
            rest.removeFirst()
            guard character == "\\", let escaped = rest.popFirst() else {
                text.append(character)
                continue
            }
            if escaped == "u", let scalar = UInt32(rest.prefix(4), radix: 16).flatMap({ Unicode.Scalar($0) }) {
                text.unicodeScalars.append(scalar)
                rest = rest.dropFirst(4)
            } else {
                text.append(controls[escaped] ?? escaped)
            }
        }
        return text
    }
}
