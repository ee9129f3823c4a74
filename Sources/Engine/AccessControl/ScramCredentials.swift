// What the cluster keeps of a password so that a client can sign in by SCRAM (RFC 5802). The keys check a client's
// proof and prove the server. They are not enough to sign in.

/// The hash function of a SCRAM mechanism.
package enum ScramHash: CaseIterable, Sendable {
    case sha256, sha512

    /// The length of a digest, and so of each key and proof.
    package var digestBytes: Int { self == .sha256 ? 32 : 64 }
}

/// The keys of one password for SCRAM-SHA-256 and SCRAM-SHA-512.
package struct ScramCredentials: Hashable, Sendable {
    /// The keys of one mechanism. Compare them in constant time, not with `==`.
    package struct Keys: Hashable, Sendable {
        /// `StoredKey` of the RFC.
        package let stored: [UInt8]
        /// `ServerKey` of the RFC.
        package let server: [UInt8]

        package init(stored: [UInt8], server: [UInt8]) { (self.stored, self.server) = (stored, server) }
    }

    /// The most iterations that Kafka allows. The controller refuses keys that ask for more.
    package static let iterationsMax: Int = 16_384

    /// The iterations of PBKDF2.
    package let iterations: Int
    /// 8 to 64 random bytes. Any client can ask for them.
    package let salt: [UInt8]
    private let sha256: Keys
    private let sha512: Keys

    /// Holds the values as they are; ``AccessChange/validate()`` checks their ranges.
    package init(iterations: Int, salt: [UInt8], sha256: Keys, sha512: Keys) {
        (self.iterations, self.salt, self.sha256, self.sha512) = (iterations, salt, sha256, sha512)
    }

    package subscript(hash: ScramHash) -> Keys { hash == .sha256 ? sha256 : sha512 }

    var isValid: Bool {
        (1...Self.iterationsMax).contains(iterations) && (8...64).contains(salt.count)
            && ScramHash.allCases.allSatisfy {
                self[$0].stored.count == $0.digestBytes && self[$0].server.count == $0.digestBytes
            }
    }
}

extension AccessChange {
    /// Whether the change sets a password with credentials for SCRAM.
    package var hasScram: Bool { password?.scram != nil }

    private var password: PasswordHash? {
        switch self {
        case .bootstrap(_, let password): password
        case .addUser(_, let password, _), .changeUser(_, let password, _): password
        case .removeUser, .addToken, .revokeToken, .setRole, .removeRole: nil
        }
    }
}
