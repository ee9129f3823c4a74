// How the JSON gateway reports a failed call. Builds of etcd differ in the fields that they write, and clients read
// either kind, so both are written.
import FrontEndKit
import GRPCCore
import HTTPTypes
import NIOCore
import ServerConfig

extension RPCError {
    init(_ failure: JSONSplitter.Failure, bytesMax: Int) {
        self =
            switch failure {
            case .notAnObject: RPCError(code: .invalidArgument, message: "the body must consist of JSON objects")
            case .tooLong: EtcdMethod.tooLarge(bytesMax: bytesMax)
            case .tooComplex: EtcdError.tooManyOperations
            }
    }

    /// Converts a refusal and keeps Strata's own message. It is for a request that is not a call of etcd's API.
    init(refusing refusal: AccessRefusal) {
        let code: Code =
            switch refusal.reason {
            case .unauthenticated: .unauthenticated
            case .denied: .permissionDenied
            case .limited: .resourceExhausted
            case .unavailable: .unavailable
            }
        self.init(code: code, message: refusal.message)
    }

    /// The status that `google/rpc/code.proto` gives to the code.
    var httpStatus: HTTPResponse.Status {
        switch code {
        case .invalidArgument, .failedPrecondition, .outOfRange: .badRequest
        case .unauthenticated: .unauthorized
        case .permissionDenied: .forbidden
        case .notFound: .notFound
        case .alreadyExists, .aborted: .conflict
        case .resourceExhausted: .tooManyRequests
        case .cancelled: HTTPResponse.Status(code: 499, reasonPhrase: "Client Closed Request")
        case .unimplemented: .notImplemented
        case .unavailable: .serviceUnavailable
        case .deadlineExceeded: .gatewayTimeout
        default: .internalServerError
        }
    }

    /// The body of a unary call's answer.
    var gatewayBody: ByteBuffer {
        var text = JSONText()
        text.write("error", message)
        text.write("code", Int64(code.rawValue))
        text.write("message", message)
        return text.finished()
    }

    /// The last line of a stream.
    var gatewayLine: ByteBuffer {
        var error = JSONText()
        error.write("code", Int64(code.rawValue))
        error.write("grpc_code", Int64(code.rawValue))
        error.write("http_code", Int64(httpStatus.code))
        error.write("message", message)
        var text = JSONText()
        text.write("error", object: error)
        var line = text.finished()
        line.writeString("\n")
        return line
    }
}
