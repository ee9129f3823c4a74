// Who a RESP connection belongs to, and which of its commands may run. Commands are screened in the order of arrival;
// those for keys are checked by the request layer. An unauthenticated caller can only sign in (AUTH, HELLO with AUTH),
// RESET or QUIT. It lives on its connection's event loop.
import AccessControl
import FrontEndKit
import NIOCore
import ServerConfig

/// The access control of one connection.
struct RESPAccess {
    private static let wrongPassword = RESPReply.error("WRONGPASS invalid username-password pair or user is disabled.")

    private let authenticator: Authenticator
    /// An unauthenticated caller until the connection has authenticated.
    private(set) var caller: Caller
    /// Once this holds, ``screen(_:bytes:on:)`` lets GET and SET pass.
    private(set) var isIdentified: Bool
    private var hasTriedCertificate = false

    init(_ authenticator: Authenticator) {
        self.authenticator = authenticator
        caller = authenticator.anonymous(from: RequestOrigin(listener: .resp))
        isIdentified = !authenticator.isActive
    }

    /// Forgets who has signed in.
    mutating func signOut() { self = RESPAccess(authenticator) }

    private func origin(_ channel: (any Channel)?) -> RequestOrigin {
        RequestOrigin(channel.flatMap { authenticator.connections.connection(of: $0) }, on: .resp)
    }

    /// Signs in by the client's certificate before the first command is whole: it may be larger than an unauthenticated
    /// caller's.
    mutating func tryCertificate(of flow: ConnectionFlow) {
        guard !isIdentified, !hasTriedCertificate, authenticator.mode == .require else { return }
        let origin = origin(flow.channel)
        guard origin.certificate != nil, authenticator.table() != nil else { return }
        hasTriedCertificate = true
        try? identify(flow)
    }

    /// The request itself if it may run, and else the reply that refuses it.
    /// - Parameter isAlone: whether the request is not part of a pipeline.
    mutating func screen(
        _ request: RESPRequest, bytes: Int, on flow: ConnectionFlow, isAlone: @autoclosure () -> Bool
    ) -> RESPRequest {
        if case .signIn(let credentials, let hello) = request {
            return authenticator.mode == .off ? Self.withoutUsers(credentials, hello) : request
        }
        guard authenticator.isActive else { return request }
        switch request {
        case .crossProtocol, .reset: return request
        case .reply(let reply) where reply.endsConnection: return request
        default: break
        }
        do throws(AccessRefusal) {
            try identify(flow)
            try check(request, bytes: bytes)
            return request
        } catch {
            // The connection must know where a transaction begins and ends, whatever the rates are. Otherwise it would
            // run the commands of a transaction one by one, or without the comparisons of WATCH.
            switch request {
            case .transaction(.exec) where isIdentified, .transaction(.abort) where isIdentified:
                return .transaction(.abort(reason: error.respText))
            case .transaction where isIdentified || error.reason != .unauthenticated: return request
            case .script where isAlone(): return .refusal(RESPReply(error).ofLoneScript)
            default: return .refusal(RESPReply(error))
            }
        }
    }

    private mutating func identify(_ flow: ConnectionFlow) throws(AccessRefusal) {
        guard !isIdentified else { return }
        caller = try authenticator.authenticate(from: origin(flow.channel))
        isIdentified = true
    }

    /// Has no default, so that a new kind of request needs a decision here.
    private func check(_ request: RESPRequest, bytes: Int) throws(AccessRefusal) {
        switch request {
        case .get, .read, .put, .steps, .change: return
        // The request layer counts the plans that reach the store.
        case .plan(let plan) where plan.needsStore: return
        case .scan, .between, .transaction(.exec), .transaction(.watch): return try caller.requireAuthenticated()
        case .info, .node(.slowLog(.count)): try caller.require(.read, .cluster)
        // They concern the scripts of all users.
        case .scriptControl(.flush), .scriptControl(.kill): try caller.requireAdministrator()
        // They show or end the work of all users.
        case .node(.listClients), .node(.killClients), .node(.slowLog): try caller.requireAdministrator()
        // Every user must be able to find a node.
        case .node(.role), .node(.sentinel), .node(.subscribe), .node(.unsubscribe), .node(.settings):
            try caller.requireAuthenticated()
        case .plan, .reply, .refusal, .hello, .client, .transaction, .reset, .crossProtocol, .signIn, .script,
            .scriptControl:
            try caller.requireAuthenticated()
        }
        try caller.charge(bytes: bytes)
    }

    /// As in Redis without a password: there is the user `default`, and any password is right.
    private static func withoutUsers(_ credentials: Credentials, _ hello: RESPHello?) -> RESPRequest {
        guard case .password(let user, _) = credentials else {
            return .reply(
                .error(
                    "ERR AUTH <password> called without any password configured for the default user. "
                        + "Are you sure your configuration is correct?"))
        }
        return user == "default" ? hello.map { .hello($0) } ?? .reply(.ok) : .reply(wrongPassword)
    }

    /// Checks credentials beside the event loop, and calls `done` on it.
    func beginSignIn(
        _ credentials: Credentials, on channel: any Channel,
        done: @escaping @Sendable (Result<Caller, AccessRefusal>) -> Void
    ) {
        var credentials = credentials
        // HELLO always names a user, and libraries write `default` when they were given a secret only.
        if case .password("default", let secret) = credentials,
            let token = AccessToken(parsing: String(decoding: secret, as: UTF8.self))
        {
            credentials = .token(token.text)
        }
        Task { [authenticator, credentials, origin = origin(channel), loop = channel.eventLoop] in
            let result = await authenticator.attempt(credentials, from: origin)
            loop.execute { done(result) }
        }
    }

    /// Adopts the outcome. After a failure the connection keeps its previous user, as in Redis.
    /// - Returns: the request that runs instead of the AUTH or HELLO.
    mutating func endSignIn(_ result: Result<Caller, AccessRefusal>, _ hello: RESPHello?) -> RESPRequest {
        switch result {
        case .success(let found):
            (caller, isIdentified) = (found, true)
            return hello.map { .hello($0) } ?? .reply(.ok)
        case .failure(let refusal):
            return .reply(refusal.reason == .unauthenticated ? Self.wrongPassword : RESPReply(refusal))
        }
    }
}

extension RESPReply {
    init(_ refusal: AccessRefusal) { self = .error(refusal.respText) }
}

extension AccessRefusal {
    /// A refusal with the code words of Redis, which client libraries know.
    fileprivate var respText: String {
        switch reason {
        case .unauthenticated: "NOAUTH Authentication required."
        case .denied: "NOPERM \(message)"
        case .unavailable where self == .usersUnknown: "LOADING \(message)"
        case .limited, .unavailable: "TRYAGAIN \(message)"
        }
    }
}
