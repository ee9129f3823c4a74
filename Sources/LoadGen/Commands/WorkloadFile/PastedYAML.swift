// Undoes what web pages, chats and editors do to a short YAML text. Every line keeps its number.
import Foundation

enum PastedYAML {
    /// Returns the text with plain spaces and letters, and without a code fence. A line that is indented with a tab
    /// gets the indentation of the other lines below its key, which is enough for a file of two levels.
    static func cleaned(_ text: String) -> String {
        var lines = text.precomposedStringWithCanonicalMapping
            .split(omittingEmptySubsequences: false, whereSeparator: { $0 == "\n" || $0 == "\r\n" || $0 == "\r" })
            .map { String(String.UnicodeScalarView($0.unicodeScalars.compactMap(plain))) }
            .map { $0.drop(while: \.isWhitespace).hasPrefix("```") || $0.allSatisfy(\.isWhitespace) ? "" : $0 }
        var start = 0
        for end in 0...lines.count where end == lines.count || lines[end].first?.isLetter == true {
            let block = lines[start..<end]
            let spaces = block.lazy.compactMap { $0.prefixMatch(of: /( +)[^\s#]/)?.1 }.first ?? "  "
            for index in block.indices where block[index].prefix(while: \.isWhitespace).contains("\t") {
                lines[index] = String(spaces + block[index].drop(while: \.isWhitespace))
            }
            start = end
        }
        return lines.joined(separator: "\n")
    }

    private static func plain(_ scalar: Unicode.Scalar) -> Unicode.Scalar? {
        switch scalar.value {
        case 0x200b, 0xfeff: nil  // Spaces without width.
        case 0xff01...0xff5e: Unicode.Scalar(scalar.value - 0xfee0)  // ASCII in full width.
        default: scalar.properties.generalCategory == .spaceSeparator ? " " : scalar
        }
    }
}
