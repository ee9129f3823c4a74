// Shortens outside text for messages. A name may be as long as the request that carries it, and a refusal must not be.
import Base

extension String {
    /// The longest text that ``excerpt`` keeps whole. Every valid name of a topic or a group is shorter.
    private static let wholeNameBytesMax: Int = 300
    /// The longest message that ``withoutLongMiddle`` keeps whole.
    private static let wholeMessageBytesMax: Int = 1024

    /// A name or a value as a message repeats it: printable, and only its start and its size if it is long.
    package var excerpt: String {
        guard utf8.count > Self.wholeNameBytesMax else { return printable }
        // Decoding replaces a character that is cut.
        return String(decoding: utf8.prefix(64), as: UTF8.self).printable + "... (\(utf8.count) bytes)"
    }

    /// A message of bounded size. A long one keeps its start, which names the cause, and its end, which has the advice.
    var withoutLongMiddle: String {
        guard utf8.count > Self.wholeMessageBytesMax else { return self }
        let start = String(decoding: utf8.prefix(160), as: UTF8.self).printable
        let end = String(decoding: utf8.suffix(160), as: UTF8.self).printable
        return "\(start)... (\(utf8.count - 320) more bytes) ...\(end)"
    }
}
