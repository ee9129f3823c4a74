// Fits prose into the width of a terminal. A continued line is indented, so that no line begins with a word from the
// middle of a sentence: scripts look for a scenario's row by its name at the start of a line.
import Base

package enum Terminal {
    /// The most characters of a line that LoadGen prints.
    package static let width: Int = 100

    /// Returns each paragraph as lines that fit, with control characters escaped. Every line ends with a line feed.
    package static func wrapped(_ paragraphs: [String]) -> String {
        paragraphs.map { paragraph in
            let indent = String(repeating: " ", count: min(paragraph.prefix { $0 == " " }.count, 8) + 2)
            let trimmed = String(paragraph.printable.reversed().drop { $0 == " " }.reversed())
            return lines(of: trimmed, width: width, indent: indent).map { $0 + "\n" }.joined()
        }.joined()
    }

    /// Breaks a text after a late clause, else between words, else anywhere. `12 100 ms` stays together.
    static func lines(of text: String, width: Int, indent: String = "") -> [String] {
        var (lines, rest, prefix) = ([String](), Array(text)[...], "")
        while case let room = max(1, width - prefix.count), rest.count > room {
            let spaces = rest.indices.prefix(room + 1).dropFirst().filter { place in
                let isInNumber = String(rest[(place - 1)...].prefix(5)).starts(with: /\d (\d|%|m?s\b)/)
                return rest[place] == " " && rest[place - 1] != " " && !isInNumber
            }
            let clause = spaces.last { ",;:.·".contains(rest[$0 - 1]) && $0 - rest.startIndex > room * 3 / 4 }
            let end = clause ?? spaces.last ?? rest.startIndex + room
            lines.append(prefix + String(rest[..<end]))
            (rest, prefix) = (rest[end...].drop { $0 == " " }, indent)
        }
        return rest.isEmpty && !lines.isEmpty ? lines : lines + [prefix + String(rest)]
    }
}
