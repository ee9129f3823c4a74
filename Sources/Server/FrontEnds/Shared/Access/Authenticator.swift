// Turns the credentials of a request into a ``Caller``, in the same way for every front end. It fails closed: while the
// node does not know the users, no credentials are right. An answer must never tell whether a user exists.
package import AccessControl
import Base
import Foundation
package import ServerConfig
import Telemetry

/// The time as access control sees it; tests give their own.
package struct AccessClock: Sendable {
    /// Nanoseconds of the monotonic clock.
    package var now: @Sendable () -> UInt64 = { MonotonicClock.now() }
    /// Seconds since 1970, by which tokens expire.
    package var seconds: @Sendable () -> UInt64 = { UInt64(clamping: time(nil)) }
    package var sleep: @Sendable (Duration) async -> Void = { try? await Task.sleep(for: $0) }
}

/// Finds out who calls. A node has one, which its gRPC, HTTP and RESP listeners share.
package final class Authenticator: Sendable {
    /// Checks no credentials, limits no rates and keeps no audit log.
    package static let off = Authenticator(AccessSettings())

    package let settings: AccessSettings
    /// False without authentication, rate limits and an audit log. Front ends then skip identifying callers.
    package let isActive: Bool
    package let connections: ConnectionGate
    package let hasher: PasswordHasher
    package let limits: RequestLimits
    package let audit: AuditLog?
    package let clock: AccessClock
    /// The users as this node knows them now.
    package let table: @Sendable () -> AccessTable?
    /// Says whether ``table`` is up to date; nil if it always is.
    package let lease: UsersLease?

    private let isMember: @Sendable (String) -> Bool
    private let passwords: PasswordChecks
    private let refusals = Dictionary(uniqueKeysWithValues: AccessRefusal.Reason.allCases.map { ($0, Counter()) })

    /// - Parameter isMember: whether the node of this name belongs to the cluster now.
    package init(
        _ settings: AccessSettings, connections: ConnectionGate = ConnectionGate(), audit: AuditLog? = nil,
        hasher: PasswordHasher = PasswordHasher(), clock: AccessClock = AccessClock(),
        table: @escaping @Sendable () -> AccessTable? = { nil }, lease: UsersLease? = nil,
        isMember: @escaping @Sendable (String) -> Bool = { _ in false }
    ) {
        let limits = RequestLimits(settings, now: clock.now)
        self.settings = settings
        self.connections = connections
        self.audit = audit
        self.hasher = hasher
        self.clock = clock
        self.table = table
        self.lease = lease
        self.isMember = isMember
        self.limits = limits
        passwords = PasswordChecks(hasher: hasher, now: clock.now)
        isActive = settings.mode != .off || limits.hasRates || audit != nil
        connections.observeHandshakes { [weak self] in self?.admitByCertificate($0) }
    }

    package var mode: AuthMode { settings.mode }

    /// The caller who has shown no credentials: unauthenticated if authentication is required, and otherwise
    /// unrestricted.
    package func anonymous(from origin: RequestOrigin) -> Caller {
        Caller(mode == .require ? .unauthenticated : .anyone, origin, self)
    }

    /// Identifies a caller without credentials, by the connection's certificate if it has one.
    package func authenticate(from origin: RequestOrigin) throws(AccessRefusal) -> Caller {
        guard mode != .off else { return anonymous(from: origin) }
        switch origin.certificate {
        case nil:
            guard mode == .optional else { throw refuse(.noCredentials, origin) }
            return anonymous(from: origin)
        case .node(let name)?:
            guard origin.listener == .grpc, isMember(name) else {
                throw refuse(.wrongCredentials, origin, user: "node:" + name)
            }
            origin.connection?.markAuthenticated()
            return Caller(.node, origin, self)
        case .user(let name)?:
            guard let table = table() else { throw refuse(.usersUnknown, origin) }
            guard let user = table.user(named: name) else { throw refuse(.wrongCredentials, origin, user: name) }
            return try admit(user, by: .certificate, origin)
        }
    }

    /// Identifies a caller. Credentials take precedence over the connection's certificate. The answer to wrong
    /// credentials is delayed.
    package func authenticate(_ credentials: Credentials?, from origin: RequestOrigin) async throws(AccessRefusal)
        -> Caller
    {
        guard let credentials, mode != .off else { return try authenticate(from: origin) }
        guard let table = table() else { throw refuse(.usersUnknown, origin) }
        var refusal = AccessRefusal.wrongCredentials
        var given: String?
        // Only the name of a user who exists is recorded: any other may be a password in the wrong field.
        var known: String?
        switch opening(credentials, with: table) {
        case .password(let name, let password):
            let user = table.user(named: name)
            let verdict = await passwords.check(password, of: name, stored: user?.password, from: origin.host)
            if verdict == .right, let user, let hash = user.password {
                return try admit(user, by: .password(hash), origin)
            }
            if verdict == .throttled { refusal = .tooManyAttempts }
            (given, known) = (name, user?.name)
        case .token(let text):
            guard let token = AccessToken(parsing: text) else { break }
            let found = table.token(id: token.id)
            let isRight = Secret.areEqual(token.digest, found?.token.digest ?? hasher.decoy.digest)
            if isRight, let found, !found.token.isExpired(atSeconds: clock.seconds()) {
                return try admit(found.user, by: .token(found.token), origin)
            }
            known = found?.user.name
        case .malformed: break
        }
        refusal = refuse(refusal, origin, user: known)
        await clock.sleep(passwords.delay(for: given, from: origin.host))
        throw refusal
    }

    /// Identifies a caller like `authenticate`, but returns a `Result`.
    package func attempt(_ credentials: Credentials?, from origin: RequestOrigin) async -> Result<Caller, AccessRefusal>
    {
        do {
            return .success(try await authenticate(credentials, from: origin))
        } catch {
            return .failure(error)
        }
    }

    /// Identifies the sender of a gRPC or HTTP request by its `authorization` field, and remembers the caller.
    package func identify(_ field: String?, on connection: AcceptedConnection) async -> Result<Caller, AccessRefusal> {
        let origin = RequestOrigin(connection, on: connection.listener)
        let result = await attempt(field.map { Credentials(authorization: $0) }, from: origin)
        if case .success(let caller) = result { connection.remember(caller, identifiedBy: field) }
        return result
    }

    /// The caller, if ``identify(_:on:)`` has found it for the same field and its credentials still hold.
    package func knownCaller(_ field: String?, on connection: AcceptedConnection) -> Caller? {
        guard isActive else { return .unchecked }
        guard let caller = connection.caller(identifiedBy: field), (try? caller.currentGrants()) != nil else {
            return nil
        }
        // Membership is checked for each call.
        if case .node = caller.identity { return nil }
        return caller
    }

    /// Lifts the limits of an unauthenticated caller if the connection's certificate names a user, before any request.
    /// Clients and their pools connect ahead of their calls, and connect again whenever they are closed.
    private func admitByCertificate(_ connection: AcceptedConnection) {
        guard mode != .off, connection.listener != .peers, case .user(let name)? = connection.certificate,
            table()?.user(named: name) != nil, limits.admit(connection, of: name)
        else { return }
        connection.markAuthenticated()
    }

    private func admit(_ user: User, by proof: Caller.Proof, _ origin: RequestOrigin) throws(AccessRefusal) -> Caller {
        if let connection = origin.connection {
            guard limits.admit(connection, of: user.name) else {
                let message = "--limit-user-connections is reached; nothing was stored; close a connection first"
                throw refuse(AccessRefusal(.limited, message), origin, user: user.name)
            }
            connection.markAuthenticated()
        }
        return Caller(.user(name: user.name, id: user.id, proof), origin, self)
    }

    /// Counts a refusal, writes it to the audit log, and returns it.
    package func refuse(
        _ refusal: AccessRefusal, _ origin: RequestOrigin, user: String? = nil, action: String = "authenticate",
        resource: String = ""
    ) -> AccessRefusal {
        refusals[refusal.reason]?.increment()
        if refusal.reason != .unavailable {
            audit?.record(
                refusal: AuditEvent(origin, user: user, action: action, resource: resource, refusal.reason.rawValue),
                from: origin.host)
        }
        return refusal
    }

    /// The metrics of access control in the Prometheus text format.
    package func exposition() -> String {
        var text = PrometheusText()
        text.family("strata_access_refused_total", .counter, "Requests refused for credentials, permissions or rates.")
        for reason in AccessRefusal.Reason.allCases {
            text.sample(
                "strata_access_refused_total", [("reason", reason.rawValue)], Double(refusals[reason]?.value ?? 0))
        }
        text.family("strata_password_hashes_total", .counter, "Slow password hashes that this node has computed.")
        text.sample("strata_password_hashes_total", [], Double(hasher.count))
        audit?.write(to: &text)
        return text.text
    }
}

// MARK: - SCRAM

extension Authenticator {
    /// Answers the first message of SCRAM. Authentication must not be off.
    ///
    /// A name without credentials gets a salt that is the same on every node and at every time, like a real one.
    package func beginScram(_ hash: ScramHash, _ message: [UInt8], from origin: RequestOrigin)
        async throws(AccessRefusal) -> ScramExchange
    {
        guard let table = table() else { throw refuse(.usersUnknown, origin) }
        guard let greeting = ScramExchange.Greeting(message) else {
            let refusal = refuse(.malformedGreeting, origin)
            await clock.sleep(passwords.delay(for: nil, from: origin.host))
            throw refusal
        }
        // Without a seed no name has credentials, so there is nothing to hide.
        let decoy = ScramHash.sha256.sign(Array(greeting.user.utf8), with: table.decoySeed ?? hasher.decoy.salt)
        let stored = table.user(named: greeting.user)?.password?.scram
        return ScramExchange(
            hash, greeting, serverNonce: Secret.hexadecimal(randomBytes: 16),
            salt: stored?.salt ?? Array(decoy.prefix(PasswordHasher.saltBytes)),
            iterations: stored?.iterations ?? hasher.scramIterations)
    }

    /// Checks the client's proof against the password that the user has now. The answer to a wrong proof is delayed.
    /// - Returns: the caller, and the server's final message. Use an exchange only once.
    package func finishScram(_ exchange: ScramExchange, _ message: [UInt8], from origin: RequestOrigin)
        async throws(AccessRefusal) -> (caller: Caller, answer: [UInt8])
    {
        guard let table = table() else { throw refuse(.usersUnknown, origin) }
        let name = exchange.greeting.user
        let user = table.user(named: name)
        // No digest is all zeros, as far as anybody can find.
        let zeros = [UInt8](repeating: 0, count: exchange.hash.digestBytes)
        let keys = user?.password?.scram?[exchange.hash] ?? ScramCredentials.Keys(stored: zeros, server: zeros)
        let answer = exchange.answer(to: message, keys: keys)
        let verdict = passwords.count(isRight: answer != nil, of: name, from: origin.host)
        if verdict == .right, let answer, let user, let password = user.password, password.scram != nil {
            return (try admit(user, by: .password(password), origin), answer)
        }
        let refusal = refuse(verdict == .throttled ? .tooManyAttempts : .wrongProof, origin, user: user?.name)
        await clock.sleep(passwords.delay(for: name, from: origin.host))
        throw refusal
    }
}
