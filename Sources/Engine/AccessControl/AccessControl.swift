// Users, roles and permissions as plain values. The controller keeps an ``AccessTable``, and the front ends ask it what
// a caller may do. The module does no I/O, reads no clock, and never sees a password or the secret of a token.

/// Gives the front ends the users of the cluster, and changes them.
package protocol AccessService: Sendable {
    /// The table as this node has applied it. The call takes a lock or two and copies nothing.
    /// - Returns: nil until this node knows the table. The caller must then refuse the request.
    func accessTable() -> AccessTable?

    /// Commits a change. After a success, ``accessTable()`` of this node shows the change.
    func change(_ change: AccessChange, completion: @escaping @Sendable (Result<Void, AccessError>) -> Void)

    /// Commits a change unless `objection` returns an error for the very table to which the change would be applied.
    func change(
        _ change: AccessChange, unless objection: @escaping @Sendable (AccessTable) -> AccessError?,
        completion: @escaping @Sendable (Result<Void, AccessError>) -> Void)
}

/// Why a change of users or roles failed.
package struct AccessError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The kinds of failure.
    package enum Code: Hashable, Sendable {
        /// A name, a permission or a hash is malformed.
        case invalid
        /// The user, role or token does not exist.
        case notFound
        /// The table does not allow the change: a name is taken, a limit is reached, or no administrator would be left.
        case conflict
        /// The change was not applied. It is safe to try again.
        case unavailable
        /// The change may still be applied.
        case unknown
    }

    /// The kind of failure.
    package let code: Code
    /// Says what happened and what to do.
    package let description: String

    /// Creates an error from a code and a message.
    package init(_ code: Code, _ description: String) {
        self.code = code
        self.description = description
    }
}

/// The bounds of the table. Replicas check them when they apply a change, so other values need a new feature level.
package enum AccessLimits {
    /// Users of a cluster.
    package static let usersMax = 1_000
    /// Roles of a cluster, without the built-in ones.
    package static let rolesMax = 256
    /// Roles of one user.
    package static let rolesPerUserMax = 16
    /// Tokens of one user that have not expired.
    package static let tokensPerUserMax = 16
    /// Permissions of one role.
    package static let permissionsPerRoleMax = 64
    /// Bytes of a user's name, a role's name and a token's id. A certificate's common name has the same bound.
    package static let nameBytesMax = 64
    /// Bytes of the name or prefix in a permission.
    package static let patternBytesMax = 256

    /// Whether a user or a role can have this name. Names are ASCII, which rules out Unicode look-alikes.
    package static func isName(_ name: String) -> Bool {
        func isAlphanumeric(_ byte: UInt8) -> Bool {
            (0x30...0x39).contains(byte) || (0x61...0x7a).contains(byte | 0x20)
        }
        guard let first = name.utf8.first, isAlphanumeric(first), name.utf8.count <= nameBytesMax else { return false }
        return name.utf8.allSatisfy { isAlphanumeric($0) || "._-@".utf8.contains($0) }
    }
}
