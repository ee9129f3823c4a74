// The JSON that a node answers about users and roles, and that `Server users` reads. No document has a field for a
// hash, a salt or a digest.
import AccessControl

/// The answer to `GET /users`.
struct UsersDocument: Codable, Sendable {
    struct Entry: Codable, Sendable {
        var name: String
        var roles: [String]
        var hasPassword: Bool
        var tokens: [TokenDocument]
    }

    var users: [Entry]

    init(_ table: AccessTable) {
        users = table.users.map { user in
            Entry(
                name: user.name, roles: user.roles, hasPassword: user.password != nil,
                tokens: user.tokens.map { TokenDocument(id: $0.id, expires: $0.expirySeconds) })
        }
    }
}

/// A token in a list, or a new one.
struct TokenDocument: Codable, Sendable {
    var id: String
    /// Seconds since 1970; nil if the token never expires.
    var expires: UInt64?
    /// The secret text. Only the answer that makes the token has it.
    var token: String?
}

/// The answer to `GET /roles`.
struct RolesDocument: Codable, Sendable {
    struct Entry: Codable, Sendable {
        var name: String
        var isBuiltIn: Bool
        var permissions: [String]
    }

    var roles: [Entry]

    init(_ table: AccessTable) {
        roles = table.roles.map {
            Entry(name: $0.name, isBuiltIn: $0.isBuiltIn, permissions: $0.permissions.map(\.description))
        }
    }
}

/// The answer to `GET /whoami`.
struct CallerDocument: Encodable, Sendable {
    /// Empty if authentication is off, or if it is optional and the caller gave no credentials.
    var user: String
    var roles: [String]
    var permissions: [String]
}
