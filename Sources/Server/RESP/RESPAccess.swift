// Who a RESP connection belongs to, and which of its commands may run. Commands are screened in the order of arrival.
// A user's write is checked again when it starts, and a read when it ends. A stranger can only sign in (AUTH, HELLO
// with AUTH) or QUIT. It lives on its connection's event loop.
import AccessControl
import Cluster
import FrontEndKit
import KeyValue
import NIOCore
import ServerConfig

/// The access control of one connection.
struct RESPAccess {
    private static let wrongPassword = RESPReply.error("WRONGPASS invalid username-password pair or user is disabled.")

    private let authenticator: Authenticator
    /// Nil until the connection has authenticated.
    private(set) var caller: Caller?
    /// The credentials of an AUTH are being checked, or the node confirms its users. The next commands wait.
    private(set) var isWaiting = false
    /// The outcome of that confirmation, for the commands that waited for it.
    private var confirmation: Result<Void, AccessRefusal>?
    private var hasTriedCertificate = false

    init(_ authenticator: Authenticator) { self.authenticator = authenticator }

    private func origin(_ channel: any Channel) -> RequestOrigin {
        RequestOrigin(authenticator.connections.connection(of: channel), on: .resp)
    }

    /// Signs in by the client's certificate before the first command is whole: it may be larger than a stranger's.
    mutating func tryCertificate(of channel: any Channel) {
        guard caller == nil, !hasTriedCertificate, authenticator.mode == .require else { return }
        let origin = origin(channel)
        guard origin.certificate != nil, authenticator.table() != nil else { return }
        hasTriedCertificate = true
        caller = try? authenticator.authenticate(from: origin)
    }

    /// The request itself if it may run, and else the reply that refuses it.
    mutating func screen(_ request: RESPRequest, bytes: Int, on channel: any Channel) -> RESPRequest {
        if case .signIn(let credentials, let hello) = request {
            return authenticator.mode == .off ? Self.withoutUsers(credentials, hello) : request
        }
        guard authenticator.isActive else { return request }
        switch request {
        case .crossProtocol, .endTransaction: return request
        case .reply(let reply) where reply.endsConnection: return request
        default: break
        }
        do throws(AccessRefusal) {
            let caller = try identify(channel)
            let session = try Self.check(request, caller)
            try caller.admit(bytes: bytes)
            if let failure = caller.failure(usingSession: session) { return .reply(RESPReply(failure: failure)) }
            return request
        } catch {
            // Let MULTI pass a temporary refusal, such as a rate limit. Otherwise the connection would not know that
            // a transaction has begun, and would run the commands that follow one by one.
            if case .multi = request, error.reason != .unauthenticated { return request }
            return .reply(RESPReply(error))
        }
    }

    /// The caller, if it is a user. Only a user's rights can end.
    var user: Caller? { caller?.user == nil ? nil : caller }

    /// Checks a write by users that are up to date.
    /// - Returns: the request, or the reply that refuses it; nil if ``beginConfirming(on:done:)`` must come first.
    func recheck(_ request: RESPRequest) -> RESPRequest? {
        guard let user else { return request }
        switch request {
        case .write, .openSession, .closeSession: break
        default: return request
        }
        guard confirmation != nil || user.isConfirmed else { return nil }
        do throws(AccessRefusal) {
            try confirmation?.get()
            _ = try Self.check(request, user)
            return request
        } catch {
            return .reply(RESPReply(error))
        }
    }

    /// Waits until the users are up to date, and calls `done` on the event loop.
    mutating func beginConfirming(on loop: any EventLoop, done: @escaping @Sendable (AccessRefusal?) -> Void) {
        isWaiting = true
        caller?.whenConfirmed { refusal in loop.execute { done(refusal) } }
    }

    /// The outcome holds until ``forgetConfirmation()``, so that a pipeline waits once and not for each command.
    mutating func endConfirming(_ refusal: AccessRefusal?) {
        isWaiting = false
        confirmation = refusal.map { .failure($0) } ?? .success(())
    }

    mutating func forgetConfirmation() { confirmation = nil }

    private mutating func identify(_ channel: any Channel) throws(AccessRefusal) -> Caller {
        if let caller { return caller }
        let found = try authenticator.authenticate(from: origin(channel))
        caller = found
        return found
    }

    /// Has no default, so that a new kind of request needs a decision here.
    /// - Returns: the session that the request names.
    private static func check(_ request: RESPRequest, _ caller: Caller) throws(AccessRefusal) -> UInt64? {
        switch request {
        case .get(let key): try caller.require(.read, .key(key))
        case .write(let write, let session):
            try caller.require(write)
            return session?.client
        case .openSession: try caller.require(.write, some: .key)
        case .closeSession(let client):
            try caller.require(.write, some: .key)
            return client
        case .info: try caller.require(.read, .cluster)
        case .reply, .hello, .client, .multi, .endTransaction, .crossProtocol, .signIn:
            try caller.requireAuthenticated()
        }
        return nil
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
    mutating func beginSignIn(
        _ credentials: Credentials, on channel: any Channel,
        done: @escaping @Sendable (Result<Caller, AccessRefusal>) -> Void
    ) {
        isWaiting = true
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

    /// Adopts the outcome. After a failure the connection stays whose it was, as in Redis.
    /// - Returns: what runs in the place of the AUTH or HELLO.
    mutating func endSignIn(_ result: Result<Caller, AccessRefusal>, _ hello: RESPHello?) -> RESPRequest {
        isWaiting = false
        switch result {
        case .success(let found):
            caller = found
            return hello.map { .hello($0) } ?? .reply(.ok)
        case .failure(let refusal):
            return .reply(refusal.reason == .unauthenticated ? Self.wrongPassword : RESPReply(refusal))
        }
    }
}

extension Caller {
    /// Passes on what was read from a key if the caller may still read it. Any thread.
    func release(
        _ result: Result<[UInt8]?, RequestError>, of key: [UInt8], to answer: @escaping @Sendable (RESPOutcome) -> Void
    ) {
        guard case .success = result else { return answer(.read(result)) }
        whenConfirmed { [self] refusal in
            do throws(AccessRefusal) {
                if let refusal { throw refusal }
                try require(.read, .key(key))
                answer(.read(result))
            } catch {
                answer(.refused(error))
            }
        }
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
