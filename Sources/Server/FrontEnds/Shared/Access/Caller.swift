// Who makes a request, and what they may do. Each question is answered from the table as it is now, so a removed user,
// a changed password or a revoked token ends the rights of open connections and running streams too. A caller must
// never keep a right that the table has taken away.
package import AccessControl
import Cluster
import ServerConfig
import Synchronization

/// The sender of a request, or of all requests of a connection or a stream.
package final class Caller: Sendable {
    /// What a user has signed in with.
    package enum Proof: Sendable {
        case password(PasswordHash)
        case token(User.Token)
        case certificate
    }

    /// The kinds of callers.
    package enum Identity: Sendable {
        /// Has no permissions, and may use public routes only.
        case unauthenticated
        /// May do everything, because the node does not require authentication.
        case anyone
        /// Another member of the cluster. It has no permissions, but may call `DescribeNode`.
        case node
        case user(name: String, id: UInt64, Proof)
    }

    /// Stands for a caller of a node whose authenticator is not active.
    package static let unchecked = Caller(.anyone, RequestOrigin(listener: .grpc), .off)
    /// Stands for a caller who has not been identified.
    package static let unauthenticated = Caller(.unauthenticated, RequestOrigin(listener: .http), .off)

    package let identity: Identity
    package let origin: RequestOrigin
    package let authenticator: Authenticator
    /// False if the node checks neither permissions nor rates of this caller.
    package let isChecked: Bool
    /// Valid while the table has this version. The grants are nil if the proof no longer holds.
    private let cached = Mutex<(version: UInt64, grants: Grants?)>((0, nil))

    package init(_ identity: Identity, _ origin: RequestOrigin, _ authenticator: Authenticator) {
        self.identity = identity
        self.origin = origin
        self.authenticator = authenticator
        isChecked = if case .anyone = identity { authenticator.limits.hasRates } else { true }
    }

    /// Only a user's rights can end.
    var isUser: Bool { if case .user = identity { true } else { false } }

    /// The user's name; nil if the caller is no user.
    package var user: String? { if case .user(let name, _, _) = identity { name } else { nil } }
    /// The client's IP address and port.
    package var address: String { origin.address }
    /// What the caller may do now.
    package var grants: Grants { (try? currentGrants()) ?? .nothing }

    private var title: String { user.map { "user " + $0 } ?? "a node" }

    /// As ``grants``, for answers that must fail rather than look empty.
    package func currentGrants() throws(AccessRefusal) -> Grants {
        switch identity {
        case .unauthenticated: throw .noCredentials
        case .anyone: return .all
        case .node: return .nothing
        case .user(let name, let id, let proof):
            guard let table = authenticator.table() else { throw .usersUnknown }
            if case .token(let token) = proof, token.isExpired(atSeconds: authenticator.clock.seconds()) {
                throw .wrongCredentials
            }
            let grants = cached.withLock { cached in
                if cached.version != table.version {
                    let holds = table.user(named: name).map { $0.id == id && Self.holds(proof, for: $0) } ?? false
                    cached = (table.version, holds ? table.grants(of: name) : nil)
                }
                return cached.grants
            }
            guard let grants else { throw .wrongCredentials }
            return grants
        }
    }

    /// Both sides come from the table, so the time that `==` takes tells a client nothing.
    private static func holds(_ proof: Proof, for user: User) -> Bool {
        switch proof {
        case .password(let hash): user.password == hash
        case .token(let token): user.tokens.contains(token)
        case .certificate: true
        }
    }

    // MARK: Permissions

    /// Whether the caller may do this now. Nothing is recorded.
    package func allows(_ action: Action, _ resource: Resource) -> Bool { grants.allows(action, resource) }

    /// Throws, and records the attempt, unless the caller may do this.
    package func require(_ action: Action, _ resource: Resource) throws(AccessRefusal) {
        try require(action, resource.auditName) { $0.allows(action, resource) }
    }

    /// Throws unless the caller may do this with at least one resource of a kind.
    package func require(_ action: Action, some kind: Permission.Kind) throws(AccessRefusal) {
        try require(action, kind.name) { $0.allowsSome(action, kind) }
    }

    /// Throws unless the caller may do something with the resource.
    package func requireAnyAction(on resource: Resource) throws(AccessRefusal) {
        try requireAuthenticated()
        guard !grants.allowsAnyAction(on: resource) else { return }
        let message = "\(title) has no permission for \(resource.auditName); ask an administrator for one"
        throw refuse(AccessRefusal(.denied, message), "describe", resource.auditName)
    }

    /// Throws unless the caller has the role `admin`.
    package func requireAdministrator() throws(AccessRefusal) {
        try require(.manage, "* (the role admin)") { $0.isAdministrator }
    }

    /// Throws unless the caller's credentials still hold.
    package func requireAuthenticated() throws(AccessRefusal) {
        // A node's certificate is for its peers only.
        if case .node = identity { try require(.read, .cluster) }
        try require(.read, "") { _ in true }
    }

    /// Throws, and records the attempt under the name of a resource, unless the caller's grants pass a test.
    func require(
        _ action: Action, _ resource: @autoclosure () -> String, where isAllowed: (Grants) -> Bool
    ) throws(AccessRefusal) {
        if case .anyone = identity { return }
        let grants: Grants
        do {
            grants = try currentGrants()
        } catch {
            throw refuse(error, "authenticate", resource())
        }
        if isAllowed(grants) { return }
        let message =
            "\(title) lacks the permission \(action.name):\(resource().excerpt); "
            + "ask an administrator for it"
        throw refuse(AccessRefusal(.denied, message), action.name, resource())
    }

    // MARK: Rates

    /// How long the caller must pause until it is within the rates; 0 if it is already.
    package func pauseNanoseconds(withBytes: Bool = true) -> UInt64 {
        authenticator.limits.timeUntilWithinRates(host: origin.host, user: user, withBytes: withBytes)
    }

    /// The lowest rate of bytes that applies to the caller; `Int.max` without one.
    package var bytesPerSecond: Int {
        isUser ? authenticator.limits.bytesPerSecond.user : authenticator.limits.bytesPerSecond.other
    }

    /// Counts more bytes of an admitted request, or those of its answer. Later requests pay for them.
    package func count(bytes: Int) {
        guard authenticator.limits.countsBytes else { return }
        if case .unauthenticated = identity { return }
        authenticator.limits.count(bytes: bytes, host: origin.host, user: user)
    }

    // MARK: The audit log

    /// Counts and records a refused attempt, and returns the refusal.
    package func refuse(_ refusal: AccessRefusal, _ action: String, _ resource: String) -> AccessRefusal {
        authenticator.refuse(refusal, origin, user: user, action: action, resource: resource)
    }

    /// Records an administrative change. No argument may hold a secret.
    /// - Parameters:
    ///   - action: such as `user.add`.
    ///   - resource: such as `user:ada`.
    func record(_ action: String, _ resource: String, _ outcome: AuditEvent.Outcome, detail: String = "") {
        guard let audit = authenticator.audit else { return }
        let event = AuditEvent(origin, user: user, action: action, resource: resource, outcome.rawValue, detail: detail)
        // Failures are cheap to cause, so they must not rotate real changes out of the log.
        if outcome == .failed { audit.record(refusal: event, from: origin.host) } else { audit.record(change: event) }
    }
}
