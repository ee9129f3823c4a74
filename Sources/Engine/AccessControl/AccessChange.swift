// The commands that change users and roles. The proposer supplies all random values and times, so that every replica
// computes the same table.

/// One change of the ``AccessTable``.
package enum AccessChange: Hashable, Sendable {
    /// Adds the first administrator. It succeeds once in the life of a cluster, and before any other change.
    case bootstrap(name: String, password: PasswordHash)
    /// Adds a user with existing roles. Without a password, the user needs a token or a certificate.
    case addUser(name: String, password: PasswordHash?, roles: [String])
    /// Replaces the password, the roles or both; nil leaves a part as it is.
    case changeUser(name: String, password: PasswordHash?, roles: [String]?)
    /// Removes a user and the user's tokens. The last administrator can't be removed.
    case removeUser(name: String)
    /// Adds a token, and drops the user's tokens that have expired by the proposer's clock.
    case addToken(user: String, token: User.Token, nowSeconds: UInt64)
    /// Removes one token of a user.
    case revokeToken(user: String, id: String)
    /// Adds a role, or replaces its permissions.
    case setRole(Role)
    /// Removes a role that no user has.
    case removeRole(name: String)

    /// Checks everything that does not depend on the table.
    /// - Throws: an error with the code ``AccessError/Code/invalid``.
    package func validate() throws(AccessError) {
        switch self {
        case .bootstrap(let name, let password): try Self.check(user: name, password, roles: [])
        case .addUser(let name, let password, let roles): try Self.check(user: name, password, roles: roles)
        case .changeUser(let name, let password, let roles): try Self.check(user: name, password, roles: roles ?? [])
        case .removeUser(let name): try Self.check(name, as: "user's name")
        case .addToken(let user, let token, _):
            try Self.check(user, as: "user's name")
            guard token.isValid else {
                throw AccessError(.invalid, "the token is malformed; use a token that a node has generated")
            }
        case .revokeToken(let user, let id):
            try Self.check(user, as: "user's name")
            try Self.check(id, as: "token's id")
        case .setRole(let role): try Self.check(role)
        case .removeRole(let name): try Self.check(Role(name: name, permissions: []))
        }
    }

    /// The error does not repeat the name: it may be a secret that was typed in the wrong place.
    private static func check(_ name: String, as what: String) throws(AccessError) {
        guard !AccessLimits.isName(name) else { return }
        throw AccessError(
            .invalid,
            "the \(what) is not usable; use 1 to \(AccessLimits.nameBytesMax) letters, digits, '.', '_', '-' or '@', "
                + "and begin with a letter or a digit")
    }

    private static func check(user: String, _ password: PasswordHash?, roles: [String]) throws(AccessError) {
        try check(user, as: "user's name")
        guard password?.isValid != false else {
            throw AccessError(.invalid, "the password's hash has parameters out of range; let a node hash the password")
        }
        guard roles.count <= AccessLimits.rolesPerUserMax else {
            throw AccessError(.invalid, "a user has at most \(AccessLimits.rolesPerUserMax) roles; merge some")
        }
        for role in roles { try check(role, as: "role's name") }
    }

    private static func check(_ role: Role) throws(AccessError) {
        try check(role.name, as: "role's name")
        guard !role.isBuiltIn else {
            throw AccessError(.invalid, "role \(role.name) is built in and can't be changed; make another role")
        }
        guard role.permissions.count <= AccessLimits.permissionsPerRoleMax, role.permissions.allSatisfy(\.isValid)
        else {
            throw AccessError(
                .invalid,
                "a role has at most \(AccessLimits.permissionsPerRoleMax) permissions, with patterns of 1 to "
                    + "\(AccessLimits.patternBytesMax) bytes; use prefixes, or several roles")
        }
    }
}
