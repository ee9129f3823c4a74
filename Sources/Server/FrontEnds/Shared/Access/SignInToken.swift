// What a client presents after it has signed in with a password: `strata-signin_<sealed>_<user>`. The password and an
// expiry are encrypted under a key that is derived from the user's stored hash. So every member can open the token, no
// member stores it, and a new password ends it. The opened password is checked like any other: a copy of the hashes,
// as a backup holds it, must not be enough to make a token. A token's text must never be logged.
import AccessControl
import Crypto
import Foundation

/// A short-lived stand-in for a password.
struct SignInToken {
    /// For how long a token can identify a new connection. After that, etcd's clients get "invalid auth token".
    static let lifeSeconds: UInt64 = 12 * 3600

    private static let mark: String = "strata-signin"
    /// The content is padded to a multiple of this, so that a token does not tell the length of its password.
    private static let blockBytes: Int = 64

    let user: String
    private let sealed: [UInt8]

    /// Nil if the cipher fails.
    init?(user: String, password: [UInt8], hash: PasswordHash, atSeconds now: UInt64) {
        let expiry = now &+ Self.lifeSeconds
        var content: [UInt8] = (0..<8).map { UInt8(truncatingIfNeeded: expiry >> (56 - 8 * $0)) }
        content += password
        content.append(1)
        content += [UInt8](repeating: 0, count: (Self.blockBytes - content.count % Self.blockBytes) % Self.blockBytes)
        guard let box = try? ChaChaPoly.seal(content, using: Self.key(hash)) else { return nil }
        (self.user, sealed) = (user, Array(box.combined))
    }

    /// Nil unless the text has the form of such a token.
    init?(parsing text: String) {
        let parts: [ArraySlice<UInt8>] = Array(text.utf8).split(separator: UInt8(ascii: "_"), maxSplits: 2)
        guard parts.count == 3, parts[0].elementsEqual(Self.mark.utf8), let sealed = Base64.decoded(Array(parts[1]))
        else { return nil }
        (user, self.sealed) = (String(decoding: parts[2], as: UTF8.self), sealed)
    }

    var text: String { "\(Self.mark)_\(Data(sealed).base64EncodedString())_\(user)" }

    /// Nil if the token was made for another hash, was changed, or has expired.
    func password(for hash: PasswordHash, atSeconds now: UInt64) -> [UInt8]? {
        guard let box = try? ChaChaPoly.SealedBox(combined: sealed),
            let opened = try? ChaChaPoly.open(box, using: Self.key(hash))
        else { return nil }
        let content = Array(opened)
        let expiry = content.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
        guard now < expiry, let end = content.lastIndex(of: 1), end >= 8 else { return nil }
        return Array(content[8..<end])
    }

    private static func key(_ hash: PasswordHash) -> SymmetricKey {
        HKDF<SHA256>.deriveKey(
            inputKeyMaterial: SymmetricKey(data: hash.digest), salt: hash.salt, info: Array(mark.utf8),
            outputByteCount: 32)
    }
}

extension Authenticator {
    /// Checks a password, and returns a token that stands for it on every member. Authentication must not be off.
    package func signIn(_ user: String, password: [UInt8], from origin: RequestOrigin) async -> Result<
        String, AccessRefusal
    > {
        let result = await attempt(.password(user: user, password), from: origin)
        do throws(AccessRefusal) {
            let caller = try result.get()
            // etcd's clients sign in for each new stream, and give up their watches if that is refused.
            _ = caller.admitIfWithinRates(bytes: .exempt, isUrgent: false)
            guard case .user(_, _, .password(let hash)) = caller.identity,
                let token = SignInToken(user: user, password: password, hash: hash, atSeconds: clock.seconds())
            else { return .failure(.wrongCredentials) }
            return .success(token.text)
        } catch {
            return .failure(error)
        }
    }

    /// The password for which a ``SignInToken`` stands. Other credentials stay as they are.
    func opening(_ credentials: Credentials, with table: AccessTable) -> Credentials {
        guard case .token(let text) = credentials, let token = SignInToken(parsing: text) else { return credentials }
        let hash = table.user(named: token.user)?.password ?? hasher.decoy
        guard let password = token.password(for: hash, atSeconds: clock.seconds()) else { return .malformed }
        return .password(user: token.user, password)
    }
}
