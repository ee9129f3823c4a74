// What a request says about who sends it: the connection that it came by, and its credentials. Nothing here is verified
// but the certificate's chain. Credentials must never reach a log.
package import ServerConfig

/// Where a request comes from.
package struct RequestOrigin: Sendable {
    package var listener: Advertised.Listener
    /// Set for a protocol that shares its listener with another.
    package var frontEnd: FrontEnd?
    /// The client's IP address; for IPv6 its /64 network.
    package var host: String
    /// The full IP address with the port.
    package var address: String
    package var certificate: CertificateIdentity?
    /// Nil if the connection had closed before the request was seen. A later close does not clear it.
    package var connection: AcceptedConnection?

    package init(
        listener: Advertised.Listener, host: String = "", address: String = "", certificate: CertificateIdentity? = nil,
        connection: AcceptedConnection? = nil
    ) {
        self.listener = listener
        self.host = host
        self.address = address
        self.certificate = certificate
        self.connection = connection
    }
}

extension RequestOrigin {
    package init(_ connection: AcceptedConnection?, on listener: Advertised.Listener) {
        self.init(
            listener: listener, host: connection?.host ?? "", address: connection?.address ?? "",
            certificate: connection?.certificate, connection: connection)
    }
}

/// A secret that a client presents.
package enum Credentials: Sendable {
    case password(user: String, [UInt8])
    case token(String)
    /// Refused as wrong, not treated as absent, unless authentication is off.
    case malformed

    /// The longest `authorization` field. A longer one counts as malformed credentials.
    /// It also bounds the first message of SCRAM. The final message may be three times as long.
    package static let fieldBytesMax = 2048

    /// Reads `Basic …` (RFC 7617) or `Bearer …` (RFC 6750).
    package init(authorization field: String) {
        self = .malformed
        guard field.utf8.count <= Self.fieldBytesMax else { return }
        let parts = Array(field.utf8).split(separator: UInt8(ascii: " "))
        guard parts.count == 2 else { return }
        let scheme = String(decoding: parts[0], as: UTF8.self).lowercased()
        if scheme == "bearer" {
            self = .token(String(decoding: parts[1], as: UTF8.self))
        } else if scheme == "basic", let pair = Base64.decoded(Array(parts[1])),
            let colon = pair.firstIndex(of: UInt8(ascii: ":"))
        {
            self = .password(user: String(decoding: pair[..<colon], as: UTF8.self), Array(pair[(colon + 1)...]))
        }
    }
}
