// A password or a token, and how each call carries it. The secret is never printed, and never leaves the machine
// without TLS.
internal import Foundation
internal import GRPCCore
internal import NIOCore

/// The secret with which a client proves who its user is.
public enum Credentials: Hashable, Sendable, CustomStringConvertible, CustomReflectable {
    /// A user's name and password.
    case password(user: String, password: String)
    /// A token, as `Server users token` prints it.
    case token(String)

    /// The kind of the credentials, without the secret.
    public var description: String {
        if case .password(let user, _) = self { "the password of \(user)" } else { "a token" }
    }

    /// Hides the secret from `dump`.
    public var customMirror: Mirror { Mirror(self, children: [:]) }

    /// The value of the `authorization` header (RFC 7617, RFC 6750).
    /// - Parameter passwordBytes: replaces the password, if given.
    package func authorization(passwordBytes: [UInt8]?) -> String {
        switch self {
        case .password(let user, let password):
            "Basic " + Data(Array("\(user):".utf8) + (passwordBytes ?? Array(password.utf8))).base64EncodedString()
        case .token(let token): "Bearer " + token
        }
    }

    /// Fails if the credentials don't fit into a header, or would cross a network in plain text.
    package func checkSending(to host: String, isEncrypted: Bool) throws(ClientError) {
        if case .token(let token) = self, token.isEmpty || !token.utf8.allSatisfy({ (0x21...0x7E).contains($0) }) {
            throw ClientError(.invalid, "a token is one word of ASCII characters; remove spaces and line breaks")
        }
        if isEncrypted || host == "localhost" { return }
        let address = (try? SocketAddress(ipAddress: host, port: 0))?.ipAddress ?? ""
        guard address == "::1" || address.hasPrefix("127.") else {
            throw ClientError(.invalid, "\(self) is not sent to \(host) in plain text; turn on TLS")
        }
    }
}

/// Adds the credentials to each call.
struct AuthorizationInterceptor: ClientInterceptor {
    let authorization: String

    func intercept<Input: Sendable, Output: Sendable>(
        request: StreamingClientRequest<Input>, context: ClientContext,
        next: (StreamingClientRequest<Input>, ClientContext) async throws -> StreamingClientResponse<Output>
    ) async throws -> StreamingClientResponse<Output> {
        var request = request
        request.metadata.addString(authorization, forKey: "authorization")
        return try await next(request, context)
    }
}
