// Finds the changes after which no administrator could sign in, now or once a token expires. This is advice to the
// proposer. Replicas must never use it when they apply a change: it depends on a clock, and it can be overridden.

extension AccessChange {
    /// Whether the change can take an administrator, or an administrator's token, away.
    package var mayLockOut: Bool {
        switch self {
        case .removeUser, .revokeToken, .changeUser(_, _, _?): true
        case .bootstrap, .addUser, .changeUser, .addToken, .setRole, .removeRole: false
        }
    }
}

extension AccessTable {
    /// Why the change would lock the administrators out; nil if it would not, or if the table refuses it anyway.
    /// - Parameter certified: a user who is known to have a certificate. The table has no record of certificates.
    package func lockout(by change: AccessChange, nowSeconds: UInt64, certified: String?) -> AccessError? {
        var after = self
        guard (try? after.apply(change, at: version + 1)) != nil else { return nil }
        let (old, new) = (administrators, after.administrators)
        guard !new.contains(where: { $0.name == certified }) else { return nil }
        let (before, until) = (Self.signIn(of: old), Self.signIn(of: new))
        let isOneGone = new.count < old.count
        guard max(until, nowSeconds) < before || isOneGone && until <= nowSeconds else { return nil }
        let danger =
            until > nowSeconds
            ? "no administrator could sign in after \(until - nowSeconds) s, when their last token expires"
            : "no administrator with a password or a valid token would be left"
        return AccessError(
            .conflict, "\(danger); give one a password first, or use --force (over HTTP: force=true) if you mean it")
    }

    private var administrators: [User] { users.filter { $0.roles.contains(Role.admin.name) } }

    /// The first second in which none of these users can sign in; `.max` if one of them always can.
    private static func signIn(of users: [User]) -> UInt64 {
        users.flatMap { $0.password == nil ? $0.tokens.map { $0.expirySeconds ?? .max } : [.max] }.max() ?? 0
    }
}
