// The header fields and the trailers of a gRPC answer, as "gRPC over HTTP2" (PROTOCOL-HTTP2.md) defines them.
import CNghttp2
import GRPCCore

/// The fields of one HEADERS frame that the server sends.
struct ResponseFields {
    /// The start of every answer.
    static let response: ResponseFields = ResponseFields([(":status", "200"), ("content-type", "application/grpc")])
    /// The trailers of a call that has succeeded.
    static let success: ResponseFields = ResponseFields([("grpc-status", "0")])

    private(set) var fields: [(name: String, value: String)]

    init(_ fields: [(name: String, value: String)] = []) { self.fields = fields }

    /// The fields that must precede a status: the start of the answer, if that was not sent.
    static func beforeStatus(on stream: HTTP2Stream) -> ResponseFields {
        stream.hasSentHeaders ? ResponseFields() : .response
    }

    func adding(_ error: RPCError) -> ResponseFields {
        adding(Status(code: Status.Code(error.code), message: error.message)).adding(error.metadata)
    }

    func adding(_ metadata: Metadata) -> ResponseFields {
        var result = self
        for (key, value) in metadata { result.fields.append((key, value.encoded())) }
        return result
    }

    func adding(_ status: Status) -> ResponseFields {
        var result = self
        result.fields.append(("grpc-status", String(status.code.rawValue)))
        if !status.message.isEmpty { result.fields.append(("grpc-message", Self.percentEncoded(status.message))) }
        return result
    }

    /// The bytes of a status message that are sent. Clients refuse headers beyond 8 KiB, and escapes take three bytes.
    private static let messageBytesMax = 2048

    private static func percentEncoded(_ message: String) -> String {
        var text: [UInt8] = []
        // Decoding replaces a character that the limit has cut.
        let bytes = Array(String(decoding: message.utf8.prefix(messageBytesMax), as: UTF8.self).utf8)
        for (place, byte) in bytes.enumerated() {
            // A field's value must not begin or end with a space (RFC 9113 §8.2.1).
            let lowest: UInt8 = place == 0 || place == bytes.count - 1 ? 0x21 : 0x20
            if byte >= lowest, byte <= 0x7e, byte != UInt8(ascii: "%") {
                text.append(byte)
            } else {
                text += ((byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)).utf8
            }
        }
        return String(decoding: text, as: UTF8.self)
    }
}

// MARK: - For libnghttp2

extension ResponseFields {
    // These are never changed and never freed, so all threads may read them.
    nonisolated(unsafe) static let responsePairs: UnsafeBufferPointer<nghttp2_nv> = response.lastingPairs()
    nonisolated(unsafe) static let successPairs: UnsafeBufferPointer<nghttp2_nv> = success.lastingPairs()

    /// The pairs are valid only during `body`. The library copies them.
    func withPairs(_ body: (UnsafePointer<nghttp2_nv>?, _ count: Int) -> Void) {
        var text = self.text
        text.withUnsafeMutableBufferPointer { text in
            pairs(in: text, flags: NGHTTP2_NV_FLAG_NONE.rawValue).withUnsafeBufferPointer {
                body($0.baseAddress, $0.count)
            }
        }
    }

    /// Pairs that are never freed, so that the library need not copy their text.
    private func lastingPairs() -> UnsafeBufferPointer<nghttp2_nv> {
        let lastingText: UnsafeMutableBufferPointer<UInt8> = .allocate(capacity: text.count)
        _ = lastingText.initialize(fromContentsOf: text)
        let flags = NGHTTP2_NV_FLAG_NO_COPY_NAME.rawValue | NGHTTP2_NV_FLAG_NO_COPY_VALUE.rawValue
        let lasting: UnsafeMutableBufferPointer<nghttp2_nv> = .allocate(capacity: fields.count)
        _ = lasting.initialize(fromContentsOf: pairs(in: lastingText, flags: flags))
        return UnsafeBufferPointer(lasting)
    }

    /// All names and values, one after another.
    private var text: [UInt8] {
        var text: [UInt8] = []
        for (name, value) in fields {
            text.append(contentsOf: name.utf8)
            text.append(contentsOf: value.utf8)
        }
        return text
    }

    private func pairs(in text: UnsafeMutableBufferPointer<UInt8>, flags: UInt32) -> [nghttp2_nv] {
        guard var next = text.baseAddress else { return [] }
        return fields.map { field in
            let (name, value): (Int, Int) = (field.name.utf8.count, field.value.utf8.count)
            defer { next += name + value }
            return nghttp2_nv(name: next, value: next + name, namelen: name, valuelen: value, flags: UInt8(flags))
        }
    }
}
