// The header fields of a gRPC call, as "gRPC over HTTP2" (PROTOCOL-HTTP2.md) defines them. They are compared as bytes:
// the usual fields of a call on keys make no string.
import EtcdFrontEnd
import GRPCCore

/// Who serves a call.
enum CallRoute {
    case key(KeyMethod)
    case etcd(EtcdMethod)
    case produce(ProduceMethod)
    /// grpc-swift, by the call's path.
    case service
    /// The service that the other nodes call. It has bounds of its own, so the limits for clients don't apply.
    case peer

    var isPeer: Bool { if case .peer = self { true } else { false } }

    /// Whether a large request of this call is a write of keys, as a rule.
    var writesKeys: Bool {
        switch self {
        case .key, .etcd(.put), .etcd(.txn): true
        default: false
        }
    }

    private typealias Entry = (path: UnsafeBufferPointer<UInt8>, route: CallRoute)

    /// The paths that are served on the event loop. Unsafe: the memory is never changed or freed, so that a search
    /// retains nothing.
    nonisolated(unsafe) private static let table: UnsafeBufferPointer<Entry> = {
        func kept<Element>(_ elements: [Element]) -> UnsafeBufferPointer<Element> {
            let memory = UnsafeMutableBufferPointer<Element>.allocate(capacity: elements.count)
            _ = memory.initialize(fromContentsOf: elements)
            return UnsafeBufferPointer(memory)
        }
        let routes: [(String, CallRoute)] =
            KeyMethod.byPath.map { ($0.key, .key($0.value)) } + ProduceMethod.allCases.map { ($0.path, .produce($0)) }
            + EtcdMethod.byPath.map { ($0.key, .etcd($0.value)) }
        return kept(routes.map { (kept(Array($0.utf8)), $1) })
    }()

    init(path: FieldBytes) { self = Self.table.first { path.equals($0.path) }?.route ?? .service }
}

/// The headers of a call that the transport itself needs.
struct CallHeaders {
    private(set) var route: CallRoute = .service
    private(set) var authorization: String?
    private(set) var requestID: String?
    /// Nanoseconds; nil if the client has set no deadline.
    private(set) var timeout: UInt64?
    /// The fields of the answer, if the request is no call that this server can serve.
    private(set) var rejection: ResponseFields?
    /// Whether ``notGRPC`` follows those fields as a body.
    private(set) var needsExplanation: Bool = false

    static let notGRPC: String =
        "over HTTP/2 this port serves only gRPC; use HTTP/1.1 (curl --http1.1), or the node's --http port\n"

    init(_ headers: HeaderBlock) {
        var (isGRPC, isPost, isHead) = (false, false, false)
        var encoding: String?
        headers.forEach { name, value in
            if name.equals(":path") {
                route = CallRoute(path: value)
            } else if name.equals(":method") {
                isPost = value.equals("POST")
                isHead = !isPost && value.equals("HEAD")
            } else if name.equals("content-type") {
                isGRPC = Self.isGRPC(value)
            } else if name.equals("authorization") {
                if authorization == nil { authorization = value.text }
            } else if name.equals("grpc-timeout") {
                timeout = EtcdHeaders.nanoseconds(ofTimeout: value.text)
            } else if name.equals("grpc-encoding") {
                if !value.equals("identity") { encoding = value.text }
            } else if name.equals("x-request-id") {
                if requestID == nil { requestID = value.text }
            }
        }
        if !isGRPC {
            rejection = ResponseFields([(":status", "415"), ("content-type", "text/plain")])
            needsExplanation = !isHead
        } else if !isPost {
            rejection = .response.adding(
                RPCError(code: .invalidArgument, message: "a gRPC call must use the method POST"))
        } else if let encoding {
            let message = "\(encoding.prefix(64)) compression is not supported; send messages without compression"
            rejection = .response.adding(
                RPCError(code: .unimplemented, message: message, metadata: ["grpc-accept-encoding": "identity"]))
        }
    }

    private static func isGRPC(_ type: FieldBytes) -> Bool {
        type.equals("application/grpc") || type.starts(with: "application/grpc+proto")
            || type.starts(with: "application/grpc;")
    }
}

extension HeaderBlock {
    var path: String {
        var path = ""
        forEach { name, value in if name.equals(":path") { path = value.text } }
        return path
    }
}

extension Metadata {
    /// The value of a `-bin` field stays in Base64; `Metadata` decodes it on request. The deadline is left out, because
    /// ``CallState`` keeps it.
    init(_ headers: HeaderBlock) {
        self.init()
        headers.forEach { name, value in if !name.equals("grpc-timeout") { addString(value.text, forKey: name.text) } }
    }
}

extension EtcdHeaders {
    init(_ headers: HeaderBlock, _ call: CallHeaders) {
        self.init()
        (timeout, requestID) = (call.timeout, call.requestID)
        headers.forEach { name, value in
            let isUsual =
                name.bytes.first == UInt8(ascii: ":") || name.starts(with: "grpc-") || name.equals("te")
                || name.equals("content-type") || name.equals("user-agent") || name.equals("client-api-version")
            if !isUsual { note(name.text, value.text) }
        }
    }
}
