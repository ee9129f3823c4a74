// Keys and values as one field of a line. The escapes lose nothing, so a printed key can be typed again.
import ServerConfig
import UserInput

/// Converts between any bytes and text without control characters.
enum EscapedText {
    private static let named: [(letter: Unicode.Scalar, byte: UInt8)] = [("\\", 0x5c), ("t", 9), ("n", 10), ("r", 13)]

    /// Escapes control characters. If the bytes are not UTF-8, it also escapes all non-ASCII bytes.
    static func text(of bytes: [UInt8]) -> String {
        var text = ""
        func escape(_ byte: UInt8) { text += (byte < 16 ? "\\x0" : "\\x") + String(byte, radix: 16, uppercase: true) }
        func append(_ scalar: Unicode.Scalar) {
            if let name = named.first(where: { $0.byte == scalar.value }) { return text += "\\\(name.letter)" }
            if (0x20..<0x7f).contains(scalar.value) { return text.unicodeScalars.append(scalar) }
            switch scalar.properties.generalCategory {
            case .control, .format, .lineSeparator, .paragraphSeparator: scalar.utf8.forEach(escape)
            default: text.unicodeScalars.append(scalar)
            }
        }
        if let valid = String(validating: bytes, as: UTF8.self) {
            valid.unicodeScalars.forEach(append)
        } else {
            for byte in bytes { if byte < 0x80 { append(Unicode.Scalar(byte)) } else { escape(byte) } }
        }
        return text
    }

    static func bytes(of text: String) throws(CommandError) -> [UInt8] {
        var bytes: [UInt8] = []
        var rest: ArraySlice<UInt8> = Array(text.utf8)[...]
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "\\") else {
                bytes.append(byte)
                continue
            }
            let letter = Unicode.Scalar(rest.popFirst() ?? 0)
            let digits = rest.prefix(2).compactMap { Character(Unicode.Scalar($0)).hexDigitValue }
            if let name = named.first(where: { $0.letter == letter }) {
                bytes.append(name.byte)
            } else if letter == "x", digits.count == 2 {
                bytes.append(UInt8(digits[0] * 16 + digits[1]))
                rest.removeFirst(2)
            } else {
                throw .usage(#"\#(TypedValue.quoted(text)) has a broken escape; write \\, \t, \n, \r or \xFF"#)
            }
        }
        return bytes
    }
}
