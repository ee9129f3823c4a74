// Reply parsers for protocols other than RESP: HTTP/1.1 as etcd's gateway and Strata write it, and the text protocol of
// NATS. The first byte identifies the protocol, so a connection needs no setting. These are not general parsers.
import Glibc

extension RESPParse {
    /// Parses the first reply in `bytes`, in any of the three protocols.
    static func first(in bytes: UnsafeRawBufferPointer) -> RESPParse {
        switch bytes.first {
        case UInt8(ascii: "H"): HTTPReplyParser.parse(bytes)
        case UInt8(ascii: "I"), UInt8(ascii: "M"), UInt8(ascii: "P"): NATSReplyParser.parse(bytes)
        case UInt8(ascii: "*"): RESPParser.array(bytes)
        default: RESPParser.parse(bytes)
        }
    }
}

extension UnsafeRawBufferPointer {
    /// Returns the index after the first match of `text`. Cheap enough to run on every reply.
    package func end(of text: StaticString) -> Int? {
        let length = text.utf8CodeUnitCount
        var place = 0
        while place + length <= count, let base = baseAddress {
            let first = Int32(text.utf8Start[0])
            guard let found = memchr(base + place, first, count - place - length + 1) else { return nil }
            place = UnsafeRawPointer(found) - base
            if memcmp(found, text.utf8Start, length) == 0 { return place + length }
            place += 1
        }
        return nil
    }

    /// Parses the decimal number at `start`; nil if there is no digit or the number exceeds 10^9.
    package func number(at start: Int) -> Int? {
        var value = 0
        var place = start
        while place < count, self[place] >= 48, self[place] <= 57 {
            value = value * 10 + Int(self[place]) - 48
            place += 1
            if value > 1_000_000_000 { return nil }
        }
        return place > start ? value : nil
    }
}

/// A response with a `Content-Length`: status 200 is a bulk string with the body, anything else an error.
enum HTTPReplyParser {
    static func parse(_ bytes: UnsafeRawBufferPointer) -> RESPParse {
        guard let start = bytes.end(of: "\r\n\r\n") else {
            return bytes.count > RESPParser.lineBytesMax ? .malformed("a head longer than 64 KiB") : .incomplete
        }
        let head = UnsafeRawBufferPointer(rebasing: bytes[..<start])
        guard let status = head.end(of: " ").flatMap({ head.number(at: $0) }),
            let length = head.end(of: "\r\nContent-Length: ").flatMap({ head.number(at: $0) }),
            length <= RESPParser.bulkBytesMax
        else { return .malformed("an HTTP response without a status or Content-Length") }
        guard bytes.count >= start + length else { return .incomplete }
        return .reply(
            RESPReply(
                kind: status == 200 ? .bulk : .error,
                payload: UnsafeRawBufferPointer(rebasing: bytes[start..<start + length]), byteCount: start + length))
    }
}

/// Parses a `MSG` as a bulk string, or as an error if JetStream reports one. Control lines before it (`INFO`, `PING`,
/// `PONG`) are consumed with the reply.
enum NATSReplyParser {
    static func parse(_ bytes: UnsafeRawBufferPointer) -> RESPParse {
        var start = 0
        while let end = bytes[start...].firstIndex(of: 10) {
            let line = UnsafeRawBufferPointer(rebasing: bytes[start..<max(start, end - 1)])
            start = end + 1
            switch line.first {
            case UInt8(ascii: "I"), UInt8(ascii: "P"), UInt8(ascii: "+"): continue
            case UInt8(ascii: "M"): return message(bytes, line: line, from: start)
            case UInt8(ascii: "-"): return .reply(RESPReply(kind: .error, payload: line, byteCount: start))
            default: return .malformed("a NATS line that begins with byte \(line.first ?? 0)")
            }
        }
        return bytes.count - start > RESPParser.lineBytesMax ? .malformed("a line longer than 64 KiB") : .incomplete
    }

    /// Parses `MSG subject sid [reply-to] size`, followed by `size` bytes and a line end.
    private static func message(_ bytes: UnsafeRawBufferPointer, line: UnsafeRawBufferPointer, from: Int) -> RESPParse {
        guard let space = line.lastIndex(of: UInt8(ascii: " ")), let size = line.number(at: space + 1),
            size <= RESPParser.bulkBytesMax
        else { return .malformed("a NATS message without a size") }
        guard bytes.count >= from + size + 2 else { return .incomplete }
        let payload = UnsafeRawBufferPointer(rebasing: bytes[from..<from + size])
        let isError = payload.end(of: "\"error\":") != nil
        return .reply(RESPReply(kind: isError ? .error : .bulk, payload: payload, byteCount: from + size + 2))
    }
}
