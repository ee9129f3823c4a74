// Finds where the key of a message ends, for `Server produce --key-separator`.
import UserInput

/// A separator, and whether any message had it.
struct KeySeparator {
    private let text: String
    /// The byte sequences that the separator can mean. A message is split at the first of them that it contains.
    private let forms: [[UInt8]]
    private var wasSought: Bool = false
    private var wasFound: Bool = false

    /// `\t` stands for a tab. In a message without a tab it stands for its own two characters.
    init(_ text: String) {
        self.text = text
        let tabbed = text.replacing("\\t", with: "\t")
        forms = tabbed == text ? [Array(text.utf8)] : [Array(tabbed.utf8), Array(text.utf8)]
    }

    /// Returns the place of the separator in a message.
    mutating func find(in message: [UInt8]) -> Range<Int>? {
        wasSought = true
        for form in forms {
            guard let place = message.firstRange(of: form) else { continue }
            wasFound = true
            return place
        }
        return nil
    }

    /// Nil unless there were messages, and none had the separator.
    var warning: String? {
        guard wasSought, !wasFound else { return nil }
        return "\(ProgramName.server): warning: no line has the separator "
            + "\(TypedValue.quoted(text)), so no message has a key"
    }
}
