// Admits an HTTP request by its head alone: its site, its credentials, the route's permission, and the rates. No body
// is read for a request that is refused. Unauthenticated callers must never use up the rates of users.
import AccessControl
import FrontEndKit
import HTTPTypes
import Hummingbird
import NIOCore
import ServerConfig

extension Authenticator {
    /// The caller of a request that may go on to its handler.
    func admit(
        _ request: Request, _ context: HTTPRequestContext, to access: HTTPAccess
    ) async throws(AccessRefusal) -> Caller {
        if case .page = access { return .unauthenticated }
        if let refusal = CrossSite.refusal(of: request.head, hostNames: settings.hostNames) {
            throw refuse(refusal, origin(context), action: "cross-site", resource: request.uri.path)
        }
        guard isActive else { return .unchecked }
        if case .anybody = access { return anonymous(from: origin(context)) }
        // A client that hangs up at once would have no address, for the rates and for the audit log.
        guard let connection = connections.connection(of: context.channel) else {
            throw AccessRefusal(.denied, "the connection is closed; open a new one")
        }
        let caller = try await identify(request.headers[.authorization], on: connection).get()
        let bytes = request.head.path?.utf8.count ?? 0
        switch access {
        case .page, .anybody, .authenticated: try caller.requireAuthenticated()
        case .someOf(let action, let kind): try caller.require(action, some: kind)
        case .leaseHolder:
            try caller.require(.write, some: .key)
            return caller
        case .operation(let operation):
            try ServiceAdmission().admit(operation, from: caller, rates: .request(bytes: bytes))
            return caller
        }
        try caller.charge(bytes: bytes)
        return caller
    }

    /// Whether the caller of a public route may be told about the cluster.
    func mayReadCluster(_ request: Request, _ context: HTTPRequestContext) async -> Bool {
        guard mode == .require else { return true }
        let (credentials, origin) = (request.credentials, context.caller.origin)
        guard credentials != nil || origin.certificate != nil else { return false }
        return (try? await authenticate(credentials, from: origin))?.allows(.read, .cluster) ?? false
    }

    private func origin(_ context: HTTPRequestContext) -> RequestOrigin {
        RequestOrigin(connections.connection(of: context.channel), on: .http)
    }
}

extension HTTPAccess {
    /// Whether the route counts towards the rates. A probe must get its answer during an overload too.
    var isLimited: Bool {
        switch self {
        case .page, .anybody: false
        default: true
        }
    }
}

extension Request {
    fileprivate var credentials: Credentials? { headers[.authorization].map { Credentials(authorization: $0) } }
}
