// The identity that a certificate names. This reads the subject and verifies nothing, so trust the result only if a
// handshake has verified the certificate.
package import NIOSSL
import SwiftASN1
package import X509

/// The node or the user in a certificate's common name (CN).
package enum CertificateIdentity: Hashable, Sendable {
    case node(String)
    case user(String)

    /// The organizational unit (OU) that marks a node's certificate.
    static let nodeUnit = "strata-node"

    /// Nil unless the subject has exactly one common name.
    package init?(_ certificate: NIOSSLCertificate) {
        guard let parsed = try? Certificate(derEncoded: certificate.toDERBytes()) else { return nil }
        self.init(subject: parsed.subject)
    }

    /// Nil unless the subject has exactly one common name.
    package init?(subject: DistinguishedName) {
        let attributes = subject.flatMap { $0 }
        let names = attributes.filter { $0.type == .RDNAttributeType.commonName }
        guard names.count == 1, let name = String(names[0].value), !name.isEmpty else { return nil }
        let isNode = attributes.contains {
            $0.type == .RDNAttributeType.organizationalUnitName && String($0.value) == Self.nodeUnit
        }
        // Members' names are ASCII, and are compared as strings, for which the Kelvin sign is a K.
        guard !isNode || name.utf8.allSatisfy({ $0 < 0x80 }) else { return nil }
        self = isNode ? .node(name) : .user(name)
    }
}
