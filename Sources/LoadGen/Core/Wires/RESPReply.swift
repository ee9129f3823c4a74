// Parses a reply of the Redis protocol (RESP2) without copying. Supports the four reply types of a key-value workload,
// and Strata's error prefixes for "not applied" and "outcome unknown".

/// A reply inside a receive buffer; `payload` is valid until the buffer is read into again.
package struct RESPReply {
    package enum Kind: Hashable {
        /// `+OK`
        case status
        /// `-TRYAGAIN …` or `-LOADING …`: certainly not applied, ask again.
        case tryAgain
        /// `-UNKNOWN …`: the write may have been applied.
        case unknown
        /// Any other `-…`: refused.
        case error
        /// `:1`
        case integer
        /// `$3 …`
        case bulk
        /// `$-1`: no such key.
        case null
    }

    package var kind: Kind
    /// The text after the type byte, or the bytes of a bulk string; without line ends.
    package var payload: UnsafeRawBufferPointer
    /// Bytes of the whole reply.
    var byteCount: Int
}

/// The result of parsing the start of a receive buffer.
enum RESPParse {
    case reply(RESPReply)
    /// More bytes are needed.
    case incomplete
    /// Not a reply: the connection is of no more use.
    case malformed(String)
}

enum RESPParser {
    static let lineBytesMax = 64 * 1024
    /// The size limit of a bulk string or an array. A larger reply counts as malformed.
    static let bulkBytesMax = 64 * 1024 * 1024
    /// The deepest nesting of arrays. A deeper reply counts as malformed.
    static let depthMax: Int = 8

    /// Parses the first reply in `bytes`.
    /// - Complexity: O(length of the line, plus 1 for a bulk string); allocates nothing unless malformed.
    static func parse(_ bytes: UnsafeRawBufferPointer) -> RESPParse {
        guard bytes.count >= 3 else { return .incomplete }
        guard let end = lineEnd(bytes) else {
            return bytes.count > lineBytesMax ? .malformed("a line longer than 64 KiB") : .incomplete
        }
        let line = UnsafeRawBufferPointer(rebasing: bytes[1..<end])
        switch bytes[0] {
        case UInt8(ascii: "+"):
            return .reply(RESPReply(kind: .status, payload: line, byteCount: end + 2))
        case UInt8(ascii: "-"):
            return .reply(RESPReply(kind: errorKind(line), payload: line, byteCount: end + 2))
        case UInt8(ascii: ":"):
            return .reply(RESPReply(kind: .integer, payload: line, byteCount: end + 2))
        case UInt8(ascii: "$"):
            return bulk(bytes, line: line, lineEnd: end)
        default:
            return .malformed("a reply that begins with byte \(bytes[0])")
        }
    }

    /// Parses an array of other replies, as CONFIG GET sends it, as one bulk string of their bytes.
    static func array(_ bytes: UnsafeRawBufferPointer, depth: Int = 1) -> RESPParse {
        guard depth <= depthMax else { return .malformed("arrays nested more than \(depthMax) deep") }
        guard let end = lineEnd(bytes) else { return bytes.count > lineBytesMax ? parse(bytes) : .incomplete }
        guard let count = integer(UnsafeRawBufferPointer(rebasing: bytes[1..<end])) else { return parse(bytes) }
        var size = end + 2
        for _ in 0..<max(0, count) {
            let rest = UnsafeRawBufferPointer(rebasing: bytes[size...])
            let element = rest.first == UInt8(ascii: "*") ? array(rest, depth: depth + 1) : parse(rest)
            guard case .reply(let reply) = element else { return element }
            size += reply.byteCount
            guard size <= bulkBytesMax else { return .malformed("an array of more than 64 MiB") }
        }
        let payload = UnsafeRawBufferPointer(rebasing: bytes[(end + 2)..<size])
        return .reply(RESPReply(kind: .bulk, payload: payload, byteCount: size))
    }

    private static func bulk(_ bytes: UnsafeRawBufferPointer, line: UnsafeRawBufferPointer, lineEnd: Int) -> RESPParse {
        guard let count = integer(line) else { return .malformed("a bulk string whose length is not a number") }
        if count == -1 {
            let nothing = UnsafeRawBufferPointer(rebasing: bytes[0..<0])
            return .reply(RESPReply(kind: .null, payload: nothing, byteCount: lineEnd + 2))
        }
        guard (0...bulkBytesMax).contains(count) else { return .malformed("a bulk string of \(count) bytes") }
        let start = lineEnd + 2
        guard bytes.count >= start + count + 2 else { return .incomplete }
        guard bytes[start + count] == 13, bytes[start + count + 1] == 10 else {
            return .malformed("a bulk string that does not end where it should")
        }
        let payload = UnsafeRawBufferPointer(rebasing: bytes[start..<start + count])
        return .reply(RESPReply(kind: .bulk, payload: payload, byteCount: start + count + 2))
    }

    /// Index of the first CR that is followed by LF.
    private static func lineEnd(_ bytes: UnsafeRawBufferPointer) -> Int? {
        var index = 1
        let last = min(bytes.count - 1, lineBytesMax)
        while index < last {
            if bytes[index] == 13, bytes[index + 1] == 10 { return index }
            index += 1
        }
        return nil
    }

    private static func integer(_ text: UnsafeRawBufferPointer) -> Int? {
        var index = 0
        let isNegative = text.count > 1 && text[0] == UInt8(ascii: "-")
        if isNegative { index = 1 }
        guard index < text.count, text.count - index <= 18 else { return nil }
        var value = 0
        while index < text.count {
            let digit = Int(text[index]) - 48
            guard (0...9).contains(digit) else { return nil }
            value = value * 10 + digit
            index += 1
        }
        return isNegative ? -value : value
    }

    private static func errorKind(_ line: UnsafeRawBufferPointer) -> RESPReply.Kind {
        if line.starts(with: "TRYAGAIN".utf8) || line.starts(with: "LOADING".utf8) { return .tryAgain }
        if line.starts(with: "UNKNOWN".utf8) { return .unknown }
        return .error
    }
}
