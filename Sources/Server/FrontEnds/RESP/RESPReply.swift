// The answers of the RESP front end and their bytes (RESP2, and RESP3 where a client asked for it with HELLO 3). It
// must never let a line break into an error or a simple string: that would put the client out of step.
import Cluster
import KeyValue
import NIOCore

/// One answer.
enum RESPReply: Sendable {
    case ok
    case pong
    case null
    case bulk([UInt8])
    /// Text for people, in RESP2 a bulk string.
    case verbatim([UInt8])
    case integer(Int)
    /// A simple string.
    case status(String)
    case array([RESPReply])
    /// An array of the records' keys.
    case keys([KeyRecord])
    /// In RESP2 an array.
    case set([RESPReply])
    case nullArray
    /// A map, in RESP2 a flat array of names and values.
    case map([(String, RESPReply)])
    /// A code word and a message, without the dash.
    case error(String)
    /// An error after which the connection closes.
    case fatal(String)
    /// `+OK`, after which the connection closes.
    case goodbye
    /// A whole reply in the connection's version, as a script gives it.
    case encoded([UInt8])

    init(text: String) { self = .bulk(Array(text.utf8)) }

    static func wrongArity(_ name: String) -> RESPReply {
        .error("ERR wrong number of arguments for '\(name)' command")
    }

    /// Whether this is the connection's last answer.
    var endsConnection: Bool {
        switch self {
        case .fatal, .goodbye: true
        default: false
        }
    }

    var isError: Bool {
        switch self {
        case .error, .fatal: true
        default: false
        }
    }

    /// Bytes on the wire, roughly.
    var size: Int {
        switch self {
        case .bulk(let bytes), .verbatim(let bytes), .encoded(let bytes): bytes.count + 16
        case .array(let elements), .set(let elements): elements.reduce(16) { $0 + $1.size }
        case .keys(let records): 16 * (records.count + 1) + valueBytes
        case .map(let pairs): pairs.reduce(16) { $0 + $1.0.utf8.count + 16 + $1.1.size }
        case .status(let text), .error(let text), .fatal(let text): text.utf8.count + 3
        default: 8
        }
    }

    /// The bytes of the keys and values in it.
    var valueBytes: Int {
        switch self {
        case .bulk(let bytes), .verbatim(let bytes), .encoded(let bytes): bytes.count
        case .array(let elements): elements.reduce(0) { $0 + $1.valueBytes }
        case .keys(let records): records.indices.reduce(0) { $0 + records[$1].key.count }
        default: 0
        }
    }

    /// Converts a failure. `TRYAGAIN` means not applied, `UNKNOWN` means possibly applied, and `ERR` means an invalid
    /// request or a storage failure. `request` is the request's ID in the node's log.
    init(failure: RequestError, request: String? = nil) {
        let message = "\(failure)" + (request.map { " (request \($0))" } ?? "")
        switch failure {
        case .notLeader, .unavailable: self = .error("TRYAGAIN \(message)")
        // The connection stays open. Clients take its end for a reason to send the whole pipeline again.
        case .unknown: self = .error("UNKNOWN \(message)")
        // In Redis's words, which client libraries know.
        case .invalid(.notAnInteger, IncrementRefusal.outOfRange): self.init(StepFailure.outOfRange)
        case .invalid(.notAnInteger, _): self.init(StepFailure.notAnInteger)
        case .invalid, .storage: self = .error("ERR \(message)")
        }
    }

    /// A failure of a script that is not part of a pipeline. django-redis takes an error for "no scripts here", and
    /// goes on with commands that are not atomic, except after `LOADING`. After that, redis-py repeats a pipeline.
    var ofLoneScript: RESPReply {
        guard case .error(let text) = self, text.hasPrefix("TRYAGAIN ") else { return self }
        return .error("LOADING " + text.dropFirst("TRYAGAIN ".count))
    }

    /// The bytes of an answer that is alike in both versions.
    var bytes: [UInt8] {
        var buffer = ByteBuffer()
        write(to: &buffer, version: 2)
        return Array(buffer.readableBytesView)
    }

    /// Appends the answer as protocol version 2 or 3 has it.
    func write(to buffer: inout ByteBuffer, version: Int) {
        switch self {
        case .ok, .goodbye: buffer.writeStaticString("+OK\r\n")
        case .encoded(let bytes): buffer.writeBytes(bytes)
        case .pong: buffer.writeStaticString("+PONG\r\n")
        case .null: buffer.writeStaticString(version == 3 ? "_\r\n" : "$-1\r\n")
        case .bulk(let bytes): bytes.withUnsafeBytes { Self.writeBulk($0, to: &buffer) }
        case .integer(let value): Self.writeHeader(UInt8(ascii: ":"), value, to: &buffer)
        case .array(let elements):
            Self.writeHeader(UInt8(ascii: "*"), elements.count, to: &buffer)
            for element in elements { element.write(to: &buffer, version: version) }
        case .keys(let records):
            Self.writeHeader(UInt8(ascii: "*"), records.count, to: &buffer)
            for place in records.indices { records[place].key.withUnsafeBytes { Self.writeBulk($0, to: &buffer) } }
        case .set(let elements):
            Self.writeHeader(UInt8(ascii: version == 3 ? "~" : "*"), elements.count, to: &buffer)
            for element in elements { element.write(to: &buffer, version: version) }
        case .verbatim(let bytes):
            guard version == 3 else { return RESPReply.bulk(bytes).write(to: &buffer, version: version) }
            Self.writeHeader(UInt8(ascii: "="), bytes.count + 4, to: &buffer)
            buffer.writeStaticString("txt:")
            buffer.writeBytes(bytes)
            buffer.writeStaticString("\r\n")
        case .nullArray: buffer.writeStaticString(version == 3 ? "_\r\n" : "*-1\r\n")
        case .map(let pairs):
            if version == 3 {
                Self.writeHeader(UInt8(ascii: "%"), pairs.count, to: &buffer)
            } else {
                Self.writeHeader(UInt8(ascii: "*"), pairs.count * 2, to: &buffer)
            }
            for (name, value) in pairs {
                RESPReply.bulk(Array(name.utf8)).write(to: &buffer, version: version)
                value.write(to: &buffer, version: version)
            }
        case .status(let text): Self.writeLine(UInt8(ascii: "+"), text, to: &buffer)
        case .error(let text), .fatal(let text): Self.writeLine(UInt8(ascii: "-"), text, to: &buffer)
        }
    }

    /// Writes one line of text, replacing control characters with spaces.
    private static func writeLine(_ type: UInt8, _ text: String, to buffer: inout ByteBuffer) {
        buffer.writeInteger(type)
        for byte in text.utf8 { buffer.writeInteger(byte < 0x20 ? UInt8(ascii: " ") : byte) }
        buffer.writeStaticString("\r\n")
    }

    /// `$length\r\n bytes \r\n`
    static func writeBulk(_ bytes: UnsafeRawBufferPointer, to buffer: inout ByteBuffer) {
        // The space asked for holds the longest header, the bytes and the line break.
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: headerBytesMax + bytes.count + 2) { space in
            let start = storeHeader(UInt8(ascii: "$"), bytes.count, in: space)
            UnsafeMutableRawBufferPointer(rebasing: space[start...]).copyMemory(from: bytes)
            space[start + bytes.count] = UInt8(ascii: "\r")
            space[start + bytes.count + 1] = UInt8(ascii: "\n")
            return start + bytes.count + 2
        }
    }

    /// A type byte, a number and a line break, without making a String of the number.
    static func writeHeader(_ type: UInt8, _ number: Int, to buffer: inout ByteBuffer) {
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: headerBytesMax) { storeHeader(type, number, in: $0) }
    }

    /// A type byte, a sign, 19 digits and a line break.
    private static var headerBytesMax: Int { 23 }

    /// Returns the bytes used.
    private static func storeHeader(_ type: UInt8, _ number: Int, in space: UnsafeMutableRawBufferPointer) -> Int {
        space[0] = type
        space[1] = UInt8(ascii: "-")
        let first = number < 0 ? 2 : 1
        var (end, rest) = (first + 1, number.magnitude)
        while rest >= 10 { (end, rest) = (end + 1, rest / 10) }
        rest = number.magnitude
        for place in (first..<end).reversed() {
            space[place] = UInt8(ascii: "0") + UInt8(rest % 10)
            rest /= 10
        }
        space[end] = UInt8(ascii: "\r")
        space[end + 1] = UInt8(ascii: "\n")
        return end + 2
    }
}
