// Requests of the Redis protocol, written straight into a connection's buffer.

/// Writes commands as RESP arrays.
package struct RESPRequest {
    private let buffer: UnsafeMutableRawBufferPointer
    private var byteCount = 0

    /// The most bytes of framing that a command of five arguments needs, in addition to the arguments.
    package static let overheadBytes = 96

    /// `SET key value [EX seconds]`
    static func set(
        _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, expirySeconds: Int = 0,
        into buffer: UnsafeMutableRawBufferPointer
    ) -> Int {
        var request = RESPRequest(buffer: buffer)
        request.text(expirySeconds > 0 ? "*5\r\n$3\r\nSET\r\n" : "*3\r\n$3\r\nSET\r\n")
        request.bulk(key)
        request.bulk(value)
        if expirySeconds > 0 {
            request.text("$2\r\nEX\r\n")
            var digits = String(expirySeconds)
            digits.withUTF8 { request.bulk(UnsafeRawBufferPointer($0)) }
        }
        return request.byteCount
    }

    /// `GET key`
    static func get(_ key: UnsafeRawBufferPointer, into buffer: UnsafeMutableRawBufferPointer) -> Int {
        var request = RESPRequest(buffer: buffer)
        request.text("*2\r\n$3\r\nGET\r\n")
        request.bulk(key)
        return request.byteCount
    }

    /// `DEL key …`
    /// - Parameter keys: the keys back to back, each `keyBytes` long.
    static func delete(
        _ keys: UnsafeRawBufferPointer, of keyBytes: Int, into buffer: UnsafeMutableRawBufferPointer
    ) -> Int {
        var request = RESPRequest(buffer: buffer)
        request.text("*")
        request.number(keys.count / keyBytes + 1)
        request.text("\r\n$3\r\nDEL\r\n")
        for start in stride(from: 0, to: keys.count, by: keyBytes) {
            request.bulk(UnsafeRawBufferPointer(rebasing: keys[start..<start + keyBytes]))
        }
        return request.byteCount
    }

    /// `XADD stream * v record`
    static func append(
        _ record: UnsafeRawBufferPointer, to stream: UnsafeRawBufferPointer, into buffer: UnsafeMutableRawBufferPointer
    ) -> Int {
        var request = RESPRequest(buffer: buffer)
        request.text("*5\r\n$4\r\nXADD\r\n")
        request.bulk(stream)
        request.text("$1\r\n*\r\n$1\r\nv\r\n")
        request.bulk(record)
        return request.byteCount
    }

    private mutating func text(_ text: StaticString) {
        let count = text.utf8CodeUnitCount
        precondition(byteCount + count <= buffer.count, "the connection's buffer is too small for the request")
        buffer.baseAddress!.advanced(by: byteCount).copyMemory(from: text.utf8Start, byteCount: count)
        byteCount += count
    }

    private mutating func bulk(_ bytes: UnsafeRawBufferPointer) {
        let count = bytes.count
        text("$")
        number(count)
        text("\r\n")
        precondition(byteCount + count <= buffer.count, "the connection's buffer is too small for the request")
        UnsafeMutableRawBufferPointer(rebasing: buffer[byteCount..<byteCount + count]).copyMemory(from: bytes)
        byteCount += count
        text("\r\n")
    }

    private mutating func number(_ value: Int) {
        var divisor = 1
        while value / divisor >= 10 { divisor *= 10 }
        while divisor > 0 {
            buffer[byteCount] = UInt8(48 + value / divisor % 10)
            byteCount += 1
            divisor /= 10
        }
    }
}
