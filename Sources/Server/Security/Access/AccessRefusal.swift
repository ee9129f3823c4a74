// Why a request was refused before it reached a service, and how each front end says so. A refused request has changed
// nothing. The sentence must never tell a stranger whether a user, a topic or a key exists.
import GRPCCore
import HTTPTypes
import Hummingbird
import StrataProtocol

/// A request that its caller may not make, or may not make now.
struct AccessRefusal: Error, Hashable, Sendable {
    /// The raw values stand in the audit log and in metrics.
    enum Reason: String, CaseIterable, Sendable {
        case unauthenticated, denied, limited, unavailable
    }

    let reason: Reason
    let sentence: String

    init(_ reason: Reason, _ sentence: String) {
        self.reason = reason
        self.sentence = sentence
    }

    static let noCredentials = AccessRefusal(
        .unauthenticated, "authentication is required; give a user and a password, a token, or a client certificate")
    static let wrongCredentials = AccessRefusal(
        .unauthenticated, "the credentials are wrong or no longer valid; check them, or ask an administrator")
    static let tooManyAttempts = AccessRefusal(
        .limited, "there are too many attempts to sign in; nothing was stored; try again in a few seconds")
    static let usersUnknown = AccessRefusal(
        .unavailable, "this node can't check credentials yet; nothing was stored; try again, or ask another node")
}

extension AccessRefusal: HTTPResponseError {
    var status: HTTPResponse.Status {
        switch reason {
        case .unauthenticated: .unauthorized
        case .denied: .forbidden
        case .limited: .tooManyRequests
        case .unavailable: .serviceUnavailable
        }
    }

    func response(from request: Request, context: some RequestContext) -> Response {
        let headers: HTTPFields =
            switch reason {
            // After a Basic challenge a browser would keep the password and send it along with any page's requests.
            case .unauthenticated: [.wwwAuthenticate: "Bearer"]
            case .denied: [:]
            case .limited, .unavailable: [.retryAfter: "1"]
            }
        return HTTPProblem(status: status, sentence: sentence, headers: headers)
            .response(from: request, context: context)
    }
}

extension AccessRefusal: RPCErrorConvertible {
    var rpcErrorCode: RPCError.Code {
        switch reason {
        case .unauthenticated: .unauthenticated
        case .denied: .permissionDenied
        case .limited: .resourceExhausted
        case .unavailable: .unavailable
        }
    }

    var rpcErrorMessage: String { sentence }

    /// For a temporary refusal, a code that tells clients that nothing was stored and that they may try again.
    var rpcErrorMetadata: Metadata {
        guard reason == .limited || reason == .unavailable else { return [:] }
        return [StatusMetadata.errorCode: "\(Strata_V1_ErrorCode.errorNotEnoughReplicas.rawValue)"]
    }
}

extension RESPReply {
    /// A refusal with the code words of Redis, which client libraries know.
    init(_ refusal: AccessRefusal) {
        switch refusal.reason {
        case .unauthenticated: self = .error("NOAUTH Authentication required.")
        case .denied: self = .error("NOPERM \(refusal.sentence)")
        case .limited, .unavailable: self = .error("TRYAGAIN \(refusal.sentence)")
        }
    }
}
