// Makes text from users and other nodes safe to print. It must never move a terminal's cursor, begin a line of its own,
// change the direction of writing, or be more than one word of a suggested command.

extension String {
    /// The text with each control or invisible formatting character written as an escape, such as `\n` or `\u{1b}`.
    /// Backslashes stay as they are, so escaping twice changes nothing.
    package var printable: String {
        escapingControls { scalar in
            switch scalar {
            case "\n": "\\n"
            case "\r": "\\r"
            case "\t": "\\t"
            default: "\\u{\(String(scalar.value, radix: 16))}"
            }
        }
    }

    /// A line of JSON with the same characters escaped in JSON's way. It decodes to the same value.
    package var printableJSON: String {
        escapingControls { scalar in scalar.utf16.map { "\\u" + Self.hex($0, digits: 4) }.joined() }
    }

    /// The text as one word of a shell's command line, quoted only if it has to be.
    package var shellWord: String {
        let isPlain = unicodeScalars.allSatisfy {
            $0.isASCII && ($0.properties.isAlphabetic || "0123456789_-./:,@%+=".unicodeScalars.contains($0))
        }
        if isPlain, !isEmpty { return self }
        let quoted = "'" + unicodeScalars.map { $0 == "'" ? #"'\''"# : String($0) }.joined() + "'"
        return quoted.escapingControls { scalar in
            "'$'" + scalar.utf8.map { "\\x" + Self.hex($0, digits: 2) }.joined() + "''"
        }
    }

    private func escapingControls(_ escape: (Unicode.Scalar) -> String) -> String {
        if utf8.allSatisfy({ (0x20..<0x7f).contains($0) }) { return self }
        var text = ""
        for scalar in unicodeScalars {
            switch scalar.properties.generalCategory {
            case .control, .format, .lineSeparator, .paragraphSeparator: text += escape(scalar)
            default: text.unicodeScalars.append(scalar)
            }
        }
        return text
    }

    /// A number in lower-case hexadecimal, with zeros in front up to `digits`.
    package static func hex(_ number: some BinaryInteger, digits: Int) -> String {
        let text = String(number, radix: 16)
        return String(repeating: "0", count: Swift.max(0, digits - text.count)) + text
    }
}
