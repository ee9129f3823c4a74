// The header fields of a gRPC call and of its answer, as "gRPC over HTTP2" (PROTOCOL-HTTP2.md) defines them.
import FrontEndKit
import GRPCCore
import NIOHPACK

/// What the transport itself needs from a call's headers.
struct CallHeaders {
    private(set) var path = ""
    private(set) var authorization: String?
    private(set) var requestID: String?
    /// Nanoseconds; nil if the client has set no deadline.
    private(set) var timeout: UInt64?
    /// The whole answer, if the request is no call that this server can serve.
    private(set) var rejection: HPACKHeaders?

    init(_ headers: HPACKHeaders) {
        var (isGRPC, isPost) = (false, false)
        var encoding: String?
        for (name, value, _) in headers {
            switch name {
            case ":path": path = value
            case ":method": isPost = value == "POST"
            case "content-type": isGRPC = Self.isGRPC(value)
            case "authorization": authorization = authorization ?? value
            case "grpc-timeout": timeout = Self.nanoseconds(value)
            case "grpc-encoding": if value != "identity" { encoding = value }
            case FailedRequests.header: requestID = requestID ?? value
            default: break
            }
        }
        if !isGRPC {
            rejection = [":status": "415"]
        } else if !isPost {
            rejection = .only(RPCError(code: .invalidArgument, message: "a gRPC call must use the method POST"))
        } else if let encoding {
            let sentence = "\(encoding.prefix(64)) compression is not supported; send messages without compression"
            rejection = .only(
                RPCError(code: .unimplemented, message: sentence, metadata: ["grpc-accept-encoding": "identity"]))
        }
    }

    private static func isGRPC(_ type: String) -> Bool {
        type == "application/grpc" || type.hasPrefix("application/grpc+proto") || type.hasPrefix("application/grpc;")
    }

    /// Parses up to eight digits and a unit; nil for anything else.
    private static func nanoseconds(_ text: String) -> UInt64? {
        guard text.utf8.count <= 9, let amount = UInt64(text.dropLast()) else { return nil }
        let unit: UInt64
        switch text.last {
        case "H": unit = 3_600_000_000_000
        case "M": unit = 60_000_000_000
        case "S": unit = 1_000_000_000
        case "m": unit = 1_000_000
        case "u": unit = 1_000
        case "n": unit = 1
        default: return nil
        }
        let (product, overflow) = amount.multipliedReportingOverflow(by: unit)
        return overflow ? .max : product
    }
}

extension HPACKHeaders {
    /// The start of every answer.
    static let response: HPACKHeaders = [":status": "200", "content-type": "application/grpc"]
    /// The trailers of a call that has succeeded.
    static let success: HPACKHeaders = ["grpc-status": "0"]

    /// The answer of a call that fails before it has sent anything.
    static func only(_ error: RPCError) -> HPACKHeaders {
        response.adding(Status(code: Status.Code(error.code), message: error.message)).adding(error.metadata)
    }

    func adding(_ metadata: Metadata) -> HPACKHeaders {
        var headers = self
        for (key, value) in metadata { headers.add(name: key, value: value.encoded()) }
        return headers
    }

    func adding(_ status: Status) -> HPACKHeaders {
        var headers = self
        headers.add(name: "grpc-status", value: String(status.code.rawValue))
        if !status.message.isEmpty { headers.add(name: "grpc-message", value: Self.percentEncoded(status.message)) }
        return headers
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

extension Metadata {
    /// The value of a `-bin` field stays in Base64; `Metadata` decodes it on request.
    init(_ headers: HPACKHeaders) {
        self.init()
        reserveCapacity(headers.count)
        for (name, value, _) in headers { addString(value, forKey: name) }
    }
}
