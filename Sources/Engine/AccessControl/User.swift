// The rows of the access table: users, their credentials, and roles. A credential is only ever held as a hash.

/// The scrypt hash of a password (RFC 7914), with the parameters that made it.
package struct PasswordHash: Hashable, Sendable {
    /// Bounds 128 * N * r * p, the bytes that a check of one password works through. The controller refuses a hash that
    /// asks for more.
    package static let workBytesMax = 256 << 20

    /// The cost N, a power of two.
    package let rounds: Int
    /// The block size r, 1 to 32.
    package let blockSize: Int
    /// The parallelism p, 1 to 16.
    package let parallelism: Int
    /// 8 to 64 random bytes.
    package let salt: [UInt8]
    /// 16 to 64 bytes. Compare them in constant time, not with `==`.
    package let digest: [UInt8]
    /// The same password for SCRAM; nil if it was set while a member could not read such credentials.
    package var scram: ScramCredentials?

    /// Holds the values as they are; ``AccessChange/validate()`` checks their ranges.
    package init(rounds: Int, blockSize: Int, parallelism: Int, salt: [UInt8], digest: [UInt8]) {
        self.rounds = rounds
        self.blockSize = blockSize
        self.parallelism = parallelism
        self.salt = salt
        self.digest = digest
    }

    var isValid: Bool {
        guard (1...32).contains(blockSize), (1...16).contains(parallelism), (8...64).contains(salt.count),
            (16...64).contains(digest.count), rounds > 1, rounds.nonzeroBitCount == 1, scram?.isValid != false
        else { return false }
        return rounds <= Self.workBytesMax / (128 * blockSize * parallelism)
    }
}

/// A person or a program that may call the cluster.
package struct User: Hashable, Sendable {
    /// What the cluster keeps of a bearer token.
    package struct Token: Hashable, Sendable {
        /// The public part of the token, unique in the cluster. It has the form of a name.
        package let id: String
        /// The 32 bytes of SHA-256. Compare them in constant time, not with `==`.
        package let digest: [UInt8]
        /// The first second since 1970 in which the token is refused; nil if it never expires.
        package let expirySeconds: UInt64?

        /// Holds the values as they are; ``AccessChange/validate()`` checks them.
        package init(id: String, digest: [UInt8], expirySeconds: UInt64? = nil) {
            self.id = id
            self.digest = digest
            self.expirySeconds = expirySeconds
        }

        /// Whether the token is refused at this time, in seconds since 1970.
        package func isExpired(atSeconds now: UInt64) -> Bool { expirySeconds.map { $0 <= now } ?? false }

        var isValid: Bool { AccessLimits.isName(id) && digest.count == 32 && expirySeconds != 0 }
    }

    /// The index of the entry that added the user. A later user of the same name has another id.
    package let id: UInt64
    /// The name to sign in with, and the common name of the user's certificates.
    package let name: String
    /// The password's hash; nil if the user signs in only with tokens or certificates.
    package internal(set) var password: PasswordHash?
    /// Names of roles that exist, sorted.
    package internal(set) var roles: [String]
    /// The tokens, oldest first. Some may have expired.
    package internal(set) var tokens: [Token]
}

/// A named set of permissions.
package struct Role: Hashable, Sendable {
    /// May do everything.
    package static let admin = Role(
        name: "admin",
        permissions: Permission.Kind.allCases.flatMap { kind in Action.allCases.map { Permission($0, every: kind) } })
    /// May read status and metrics.
    package static let monitor = Role(name: "monitor", permissions: [Permission(.read, .cluster)])
    /// The roles that every cluster has. Nobody can change them.
    package static let builtIn = [admin, monitor]

    /// The name by which users refer to the role.
    package let name: String
    /// What the role allows.
    package let permissions: [Permission]

    /// Holds the values as they are; ``AccessChange/validate()`` checks them.
    package init(name: String, permissions: [Permission]) {
        self.name = name
        self.permissions = permissions
    }

    /// Whether the name is that of a built-in role.
    package var isBuiltIn: Bool { Self.builtIn.contains { $0.name == name } }
}
