// The JSON that a node answers about users and roles, and that `Server users` reads. No document has a field for a
// hash, a salt or a digest.
package import AccessControl

/// The answer to `GET /users`.
package struct UsersDocument: Codable, Sendable {
    package struct Entry: Codable, Sendable {
        package var name: String
        package var roles: [String]
        package var hasPassword: Bool
        package var tokens: [TokenDocument]
    }

    package var users: [Entry]

    package init(_ table: AccessTable) {
        users = table.users.map { user in
            Entry(
                name: user.name, roles: user.roles, hasPassword: user.password != nil,
                tokens: user.tokens.map { TokenDocument(id: $0.id, expires: $0.expirySeconds) })
        }
    }
}

/// A token in a list, or a new one.
package struct TokenDocument: Codable, Sendable {
    package var id: String
    /// Seconds since 1970; nil if the token never expires.
    package var expires: UInt64?
    /// The secret text. Only the answer that makes the token has it.
    package var token: String?

    package init(id: String, expires: UInt64? = nil, token: String? = nil) {
        self.id = id
        self.expires = expires
        self.token = token
    }
}

/// The answer to `GET /roles`.
package struct RolesDocument: Codable, Sendable {
    package struct Entry: Codable, Sendable {
        package var name: String
        package var isBuiltIn: Bool
        package var permissions: [String]
    }

    package var roles: [Entry]

    package init(_ table: AccessTable) {
        roles = table.roles.map {
            Entry(name: $0.name, isBuiltIn: $0.isBuiltIn, permissions: $0.permissions.map(\.description))
        }
    }
}

/// The answer to `GET /whoami`.
package struct CallerDocument: Encodable, Sendable {
    /// Empty if authentication is off, or if it is optional and the caller gave no credentials.
    package var user: String
    package var roles: [String]
    package var permissions: [String]

    package init(user: String, roles: [String], permissions: [String]) {
        self.user = user
        self.roles = roles
        self.permissions = permissions
    }
}
