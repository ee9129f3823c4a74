// Splits the value of an option that holds further options. It knows a shell's quotes, and expands nothing.
import LabKit
import UserInput

package enum ShellWords {
    /// - Parameter option: the option that has this text, for the error.
    package static func split(_ text: String, of option: String) throws(LoadGenError) -> [String] {
        var words: [String] = []
        var word: String?
        var quote: Character?
        var rest = text[...]
        while let character = rest.popFirst() {
            if character == quote {
                quote = nil
            } else if character == "\\", quote != "'", let next = rest.popFirst() {
                word = (word ?? "") + String(next)
            } else if quote == nil, character == "'" || character == "\"" {
                (quote, word) = (character, word ?? "")
            } else if quote == nil, character.isWhitespace {
                if let word { words.append(word) }
                word = nil
            } else {
                word = (word ?? "") + String(character)
            }
        }
        if let quote {
            throw .usage(
                "\(option) \(TypedValue.quoted(Secrets.hidden(in: [option, text])[1])) lacks a closing \(quote)")
        }
        return words + (word.map { [$0] } ?? [])
    }
}
