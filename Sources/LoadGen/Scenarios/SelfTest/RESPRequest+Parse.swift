// Requests of the Redis protocol as a server reads them; for the servers that LoadGen tests itself against.
import LoadCore

extension RESPRequest {
    /// The first complete array of bulk strings in `bytes`.
    /// - Returns: its words and its length in bytes; nil when it is incomplete or a length is invalid.
    static func parse(_ bytes: [UInt8]) -> (words: [[UInt8]], byteCount: Int)? {
        var position = 0
        func number() -> Int? {
            guard let end = bytes[position...].firstIndex(of: 10), end > position else { return nil }
            defer { position = end + 1 }
            return Int(String(decoding: bytes[(position + 1)..<(end - 1)], as: UTF8.self))
        }
        guard let count = number(), count > 0 else { return nil }
        var words: [[UInt8]] = []
        for _ in 0..<count {
            guard let length = number(), length >= 0, position + length + 2 <= bytes.count else { return nil }
            words.append(Array(bytes[position..<position + length]))
            position += length + 2
        }
        return (words, position)
    }
}
