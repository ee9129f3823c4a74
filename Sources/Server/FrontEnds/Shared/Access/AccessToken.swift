// Bearer tokens, `strata_<id>_<secret>`. The id finds the token in the table, which holds only a digest. The secret has
// 256 random bits, so a fast hash is enough. A token's text must never be logged or stored.
import Crypto
import Foundation

/// A token as its owner presents it.
package struct AccessToken: Sendable {
    private static let idBytes = 8
    private static let secretBytes = 32

    /// The public part, by which the token is listed and revoked.
    package let id: String
    /// The whole token.
    package let text: String

    /// Makes a new token.
    package init() {
        id = Secret.hexadecimal(randomBytes: Self.idBytes)
        text = "strata_\(id)_\(Secret.hexadecimal(randomBytes: Self.secretBytes))"
    }

    /// Nil unless the text has the form of a token.
    package init?(parsing text: String) {
        let parts = text.utf8.split(separator: UInt8(ascii: "_"), maxSplits: 2, omittingEmptySubsequences: false)
        guard parts.count == 3, parts[0].elementsEqual("strata".utf8), parts[1].count == 2 * Self.idBytes,
            parts[2].count == 2 * Self.secretBytes
        else { return nil }
        id = String(decoding: parts[1], as: UTF8.self)
        self.text = text
    }

    /// SHA-256 of the whole token.
    package var digest: [UInt8] { Array(SHA256.hash(data: Array(text.utf8))) }
}

/// Makes and compares bytes that nobody may guess.
enum Secret {
    /// Bytes from the kernel's generator.
    static func random(bytes count: Int) -> [UInt8] { (0..<count).map { _ in .random(in: 0...255) } }

    /// Random bytes as two digits each.
    static func hexadecimal(randomBytes count: Int) -> String {
        random(bytes: count).map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }

    /// Takes a time that depends on the lengths only: swift-crypto compares keys in constant time.
    static func areEqual(_ first: [UInt8], _ second: [UInt8]) -> Bool {
        !first.isEmpty && first.count == second.count && SymmetricKey(data: first) == SymmetricKey(data: second)
    }
}
