// The server's side of the four messages of SCRAM (RFC 5802, section 7), without channel binding:
//
//   client: n,,n=user,r=nonce            server: r=nonce+more,s=salt,i=iterations
//   client: c=biws,r=nonce+more,p=proof  server: v=signature
//
// This file knows no users. A message may hold a password in the place of a name, so none must reach a log.
import AccessControl
import Foundation

/// One sign-in by SCRAM, between the server's challenge and the client's proof.
package struct ScramExchange: Sendable {
    /// The client's first message.
    struct Greeting: Sendable {
        /// The user's name, without escapes.
        let user: String
        fileprivate let header: [UInt8]
        fileprivate let bare: [UInt8]
        fileprivate let nonce: [UInt8]

        /// Nil if the message is malformed, needs channel binding or an extension, or names another user to act as.
        init?(_ message: [UInt8]) {
            guard message.count <= Credentials.fieldBytesMax else { return nil }
            let parts = ScramExchange.attributes(of: message)
            guard parts.count >= 4, parts[0].elementsEqual("n".utf8) || parts[0].elementsEqual("y".utf8),
                let name = parts[2].value(of: "n"), let user = Self.unescaped(name),
                parts[1].isEmpty || parts[1].value(of: "a") == name,
                let nonce = parts[3].value(of: "r"), nonce.allSatisfy({ (0x21...0x7e).contains($0) }),
                parts[4...].allSatisfy(\.isOptionalExtension)
            else { return nil }
            self.user = String(decoding: user, as: UTF8.self)
            self.nonce = nonce
            header = Array(message[..<parts[2].startIndex])
            bare = Array(message[parts[2].startIndex...])
        }

        /// `=2C` stands for a comma and `=3D` for an equals sign. Any other equals sign is an error.
        private static func unescaped(_ name: [UInt8]) -> [UInt8]? {
            var (rest, bytes) = (name[...], [UInt8]())
            while let byte = rest.popFirst() {
                guard byte == UInt8(ascii: "=") else {
                    bytes.append(byte)
                    continue
                }
                guard rest.starts(with: "2C".utf8) || rest.starts(with: "3D".utf8) else { return nil }
                bytes.append(rest.starts(with: "2C".utf8) ? UInt8(ascii: ",") : byte)
                rest = rest.dropFirst(2)
            }
            return bytes
        }
    }

    /// The server's first message.
    package let challenge: [UInt8]
    let hash: ScramHash
    let greeting: Greeting
    /// The client's nonce, followed by the server's.
    private let nonce: [UInt8]

    /// - Parameter serverNonce: random printable ASCII without a comma.
    init(_ hash: ScramHash, _ greeting: Greeting, serverNonce: String, salt: [UInt8], iterations: Int) {
        let nonce = greeting.nonce + Array(serverNonce.utf8)
        (self.hash, self.greeting, self.nonce) = (hash, greeting, nonce)
        challenge = Array("r=".utf8) + nonce + Array(",s=\(Data(salt).base64EncodedString()),i=\(iterations)".utf8)
    }

    /// Checks the client's final message.
    /// - Returns: the server's final message; nil if the client's is malformed or its proof is wrong.
    func answer(to message: [UInt8], keys: ScramCredentials.Keys) -> [UInt8]? {
        // It may repeat the client's nonce.
        guard message.count <= 3 * Credentials.fieldBytesMax else { return nil }
        let parts = Self.attributes(of: message)
        guard parts.count >= 3, let last = parts.last,
            parts[0].value(of: "c").flatMap(Base64.decoded) == greeting.header, let echoed = parts[1].value(of: "r"),
            // Before 2.6.1, librdkafka puts its own nonce in front once more (its pull request 4895).
            echoed == nonce || echoed == greeting.nonce + nonce,
            parts[2...].dropLast().allSatisfy(\.isOptionalExtension),
            let proof = last.value(of: "p").flatMap(Base64.decoded)
        else { return nil }
        let signed: [[UInt8]] = [greeting.bare, challenge, Array(message[..<(last.startIndex - 1)])]
        let transcript = Array(signed.joined(separator: [UInt8(ascii: ",")]))
        guard hash.isRight(proof: proof, of: transcript, for: keys) else { return nil }
        return Array("v=\(Data(hash.sign(transcript, with: keys.server)).base64EncodedString())".utf8)
    }

    private static func attributes(of message: [UInt8]) -> [ArraySlice<UInt8>] {
        message.split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false)
    }
}

extension ArraySlice<UInt8> {
    /// The value of the attribute `name=value`; nil if it has another name or no value.
    fileprivate func value(of name: Unicode.Scalar) -> [UInt8]? {
        count > 2 && starts(with: [UInt8(ascii: name), UInt8(ascii: "=")]) ? Array(dropFirst(2)) : nil
    }

    /// Whether a server may ignore the attribute. `m` is mandatory, and `tokenauth` asks for Kafka's delegation tokens.
    fileprivate var isOptionalExtension: Bool {
        dropFirst().contains(UInt8(ascii: "=")) && !starts(with: "m=".utf8) && !elementsEqual("tokenauth=true".utf8)
    }
}
