// The arithmetic of SCRAM (RFC 5802, section 3). As in Kafka, a password is used byte for byte, without SASLprep.
import AccessControl
import Crypto
import CryptoExtras
import Foundation

extension ScramHash {
    /// `H` of the RFC.
    func digest(_ bytes: [UInt8]) -> [UInt8] {
        switch self {
        case .sha256: Array(SHA256.hash(data: bytes))
        case .sha512: Array(SHA512.hash(data: bytes))
        }
    }

    /// `HMAC` of the RFC.
    func sign(_ message: [UInt8], with key: [UInt8]) -> [UInt8] {
        switch self {
        case .sha256: Array(HMAC<SHA256>.authenticationCode(for: message, using: SymmetricKey(data: key)))
        case .sha512: Array(HMAC<SHA512>.authenticationCode(for: message, using: SymmetricKey(data: key)))
        }
    }

    /// `SaltedPassword` of the RFC; nil if the library fails. It is slow.
    func salted(_ password: [UInt8], salt: [UInt8], iterations: Int) -> [UInt8]? {
        // Unsafe: the library's checked form wants 210,000 iterations, and Kafka allows at most 16,384.
        let key = try? KDF.Insecure.PBKDF2.deriveKey(
            from: password, salt: salt, using: self == .sha256 ? .sha256 : .sha512, outputByteCount: digestBytes,
            unsafeUncheckedRounds: iterations)
        // Unsafe: a key shows its bytes in no other way, and they are copied at once.
        return key?.withUnsafeBytes { Array($0) }
    }

    /// Whether a client's proof shows that it knows the password of these keys. The time does not depend on the keys.
    func isRight(proof: [UInt8], of transcript: [UInt8], for keys: ScramCredentials.Keys) -> Bool {
        guard proof.count == digestBytes else { return false }
        let clientKey = zip(proof, sign(transcript, with: keys.stored)).map { $0 ^ $1 }
        return Secret.areEqual(digest(clientKey), keys.stored)
    }
}

extension ScramCredentials {
    /// Derives the keys of both mechanisms; nil if the library fails. It is slow.
    init?(password: [UInt8], salt: [UInt8], iterations: Int) {
        func keys(_ hash: ScramHash) -> Keys? {
            guard let salted = hash.salted(password, salt: salt, iterations: iterations) else { return nil }
            return Keys(
                stored: hash.digest(hash.sign(Array("Client Key".utf8), with: salted)),
                server: hash.sign(Array("Server Key".utf8), with: salted))
        }
        guard let sha256 = keys(.sha256), let sha512 = keys(.sha512) else { return nil }
        self.init(iterations: iterations, salt: salt, sha256: sha256, sha512: sha512)
    }
}
